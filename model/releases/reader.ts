/** Reads configurations, releases and subscribers for rosterctl and the console, and recovers from damaged records. */
import { type ByteText, decodeUtf8 } from '../byte-text.ts';
import { PUBLISHED_PREFIX } from '../renderer-report.ts';
import { listEntries, readIfPermitted, type Store, type StoreEntry } from '../store.ts';
import { ReleaseError } from './errors.ts';
import {
  formatCanaryKey,
  formatConfigurationKey,
  formatReleaseKey,
  listAncestors,
  listPrefixes,
} from './key-layout.ts';
import { CONFIGURATIONS_PREFIX, RELEASES_PREFIX } from './prefixes.ts';
import { type ConfigurationRecord, parseRelease, type Release, type ReleaseRecord } from './release.ts';
import { SUBSCRIBERS_PREFIX } from './report.ts';
import { getCanaryRelease, getNextRelease, parseState, type ReleaseState } from './state.ts';
import { groupReports, type InstanceReport, listSubscribers, parseReport, type Subscriber } from './subscribers.ts';

/** Bounds the memory for one configuration's keys and values. A release has a lower limit. */
const READ_BYTES_MAX = 64 * 1024 * 1024;
/** Releases per request; each can be half a megabyte. */
const RELEASES_PER_PAGE = 8;
const REWRITES_MAX = 10;
const RELEASE_NUMBER = /^[1-9]\d{0,8}$/;

/** A state, plus the revisions that must be unchanged for a publication to commit. */
export type StoredState = ReleaseState & {
  readonly revision: number;
  /** 0 for a missing key. */
  readonly recordRevision: number;
  readonly canaryRevision: number;
  /** A record is invalid or missing. Aborting any canary and publishing a release repairs it. */
  readonly isDamaged: boolean;
  /** Before the first release: the ancestor prefixes whose records the user may read. */
  readonly ancestors?: readonly ByteText[];
};

export type ReleaseStatus = StoredState & {
  /** Undefined if nothing is released, or the record is damaged. */
  readonly stable: ReleaseRecord | undefined;
};

export type Configuration = ReleaseStatus & {
  /** The keys under the prefix at `revision`. */
  readonly entries: ReadonlyMap<ByteText, StoreEntry>;
};

export interface StoredRelease extends Release {
  /** The write that published the release. */
  readonly creation: RecordWrite;
  /** Differs from the creation revision if the record was rewritten, as happens when a canary ends. */
  readonly modRevision: number;
  /** The number of writes; 0 if unknown. */
  readonly version: number;
}

type RecordWrite = Pick<StoreEntry, 'key' | 'modRevision'>;

export interface Rewrites {
  /** Newest first. */
  readonly writes: readonly RecordWrite[];
  /** False if earlier writes may have been compacted or are too numerous to list. */
  readonly isComplete: boolean;
}

export class ReleaseReader {
  readonly #store: Store;
  readonly #onInvalidRecord: (key: ByteText) => void;

  constructor(store: Store, onInvalidRecord: (key: ByteText) => void = () => {}) {
    this.#store = store;
    this.#onInvalidRecord = onInvalidRecord;
  }

  /**
   * Returns sorted prefixes. Includes configurations that have only releases left, unless another configuration has
   * replaced them.
   */
  async listConfigurations(): Promise<ByteText[]> {
    const recorded = listPrefixes(await this.#listKeys(CONFIGURATIONS_PREFIX, 0));
    const keys = (await readIfPermitted(this.#store, this.#listKeys(RELEASES_PREFIX, 0))) ?? [];
    const released = keys.flatMap((key) => {
      const end = key.lastIndexOf('/') + 1;
      return RELEASE_NUMBER.test(key.slice(end)) ? key.slice(RELEASES_PREFIX.length, end) : [];
    });
    const overlaps = (prefix: ByteText) =>
      recorded.some((other) => other.startsWith(prefix) || prefix.startsWith(other));
    return [...recorded, ...[...new Set(released)].filter((prefix) => prefix !== '' && !overlaps(prefix))].sort();
  }

  /** Returns the configuration that `prefix` lies inside, or else `prefix`. Skips those that the user may not read. */
  async resolvePrefix(prefix: ByteText): Promise<ByteText> {
    return (await this.#readAncestors(prefix)).find(({ isReleased }) => isReleased)?.prefix ?? prefix;
  }

  /** Reads the state as instances see it, in a single request. */
  async readState(prefix: ByteText): Promise<StoredState> {
    const { entries, revision } = await this.#store.get([formatConfigurationKey(prefix), formatCanaryKey(prefix)]);
    const [record, canary] = entries;
    const { state, invalidKeys } = parseState(prefix, record?.value, canary?.value);
    for (const key of invalidKeys) this.#onInvalidRecord(key);
    const revisions = { revision, recordRevision: record?.modRevision ?? 0, canaryRevision: canary?.modRevision ?? 0 };
    return { ...state, ...revisions, isDamaged: invalidKeys.length > 0 };
  }

  /** Reads the state and checks it against the stored releases, rebuilding a damaged configuration record from them. */
  async readStatus(prefix: ByteText): Promise<ReleaseStatus> {
    let state = await this.readState(prefix);
    const [last = 0] = await this.#listReleaseNumbers(prefix, state.revision);
    // If the record was deleted or reset, the next release would overwrite a stored release.
    if (last >= getNextRelease(state) || (state.kind === 'unreleased' && state.isDamaged)) {
      const rebuilt = { record: await this.#rebuildRecord(prefix, last, state.revision), isDamaged: true };
      state = state.kind === 'unreleased' ? { ...state, ...rebuilt, kind: 'stable' } : { ...state, ...rebuilt };
    }
    if (state.kind === 'unreleased') return { ...state, stable: undefined };
    const stable = await this.readRelease(prefix, state.record.release, state.revision);
    const canary = getCanaryRelease(state);
    const isCanaryLost = canary !== undefined && (await this.readRelease(prefix, canary, state.revision)) === undefined;
    return { ...state, stable, isDamaged: state.isDamaged || stable === undefined || isCanaryLost };
  }

  /** Reads everything needed to plan a publication. Throws a ReleaseError if the prefix cannot have releases. */
  async readConfiguration(prefix: ByteText): Promise<Configuration> {
    const status = await this.readStatus(prefix);
    const ancestors = status.recordRevision === 0 ? await this.#checkNesting(prefix) : [];
    return { ...status, ancestors, entries: await this.readEntries(prefix, status.revision) };
  }

  async readEntries(prefix: ByteText, revision = 0): Promise<Map<ByteText, StoreEntry>> {
    const entries = new Map<ByteText, StoreEntry>();
    let bytes = 0;
    for await (const page of this.#store.list(prefix, { revision })) {
      for (const entry of page) {
        entries.set(entry.key, entry);
        bytes += entry.key.length + entry.value.length;
      }
      if (bytes > READ_BYTES_MAX) throw new ReleaseError(prefix, { kind: 'too-large-to-read', max: READ_BYTES_MAX });
    }
    return entries;
  }

  /** Undefined if the release is missing or damaged. */
  async readRelease(prefix: ByteText, number: number, revision = 0): Promise<ReleaseRecord | undefined> {
    const [release] = await this.#readReleases(prefix, [number], revision);
    return release?.record;
  }

  /** The valid releases, newest first. */
  async readHistory(prefix: ByteText, revision = 0): Promise<StoredRelease[]> {
    const releases: StoredRelease[] = [];
    for await (const page of this.readHistoryPages(prefix, revision)) releases.push(...page);
    return releases;
  }

  async *readHistoryPages(prefix: ByteText, revision = 0): AsyncGenerator<StoredRelease[], void> {
    const numbers = await this.#listReleaseNumbers(prefix, revision);
    for (let at = 0; at < numbers.length; at += RELEASES_PER_PAGE) {
      yield await this.#readReleases(prefix, numbers.slice(at, at + RELEASES_PER_PAGE), revision);
    }
  }

  /** The writes to a release record after its creation. */
  async listRewrites({ creation, modRevision, version }: StoredRelease): Promise<Rewrites> {
    const { key } = creation;
    const writes: RecordWrite[] = [];
    for (let revision = modRevision; revision !== creation.modRevision;) {
      writes.push({ key, modRevision: revision });
      if (writes.length === version - 1) break;
      const earlier =
        writes.length < REWRITES_MAX ? await this.#store.get([key], revision - 1).catch(() => {}) : undefined;
      const entry = earlier?.entries[0];
      if (entry === undefined) return { writes, isComplete: false };
      revision = entry.modRevision;
    }
    return { writes, isComplete: true };
  }

  async readSubscribers(state: ReleaseState, revision?: number): Promise<Subscriber[]> {
    return (await this.readReports(state.prefix, revision))(state);
  }

  /**
   * Reads the reports for all configurations under `prefix` in one pass. Rejects if the user may not read any report
   * keys.
   */
  async readReports(prefix: ByteText, revision?: number): Promise<(state: ReleaseState) => Subscriber[]> {
    const store = this.#store;
    const templates = await readIfPermitted(store, this.#listReports(PUBLISHED_PREFIX, revision));
    const scoped = this.#listReports(SUBSCRIBERS_PREFIX + prefix, revision);
    const own = await (templates === undefined ? scoped : readIfPermitted(store, scoped));
    const groups = groupReports([...(own ?? []), ...(templates ?? [])]);
    return (state) => listSubscribers(state, groups.get(decodeUtf8(state.prefix) ?? '') ?? []);
  }

  async #listReports(prefix: ByteText, revision: number | undefined): Promise<InstanceReport[]> {
    const reports: InstanceReport[] = [];
    for await (const page of this.#store.list(prefix, revision === undefined ? undefined : { revision })) {
      for (const entry of page) {
        const report = parseReport(entry);
        if (report === undefined) this.#onInvalidRecord(entry.key);
        else reports.push(report);
      }
    }
    return reports;
  }

  async #readReleases(prefix: ByteText, numbers: readonly number[], revision: number): Promise<StoredRelease[]> {
    const keys = numbers.map((number) => formatReleaseKey(prefix, number));
    const { entries } = await this.#store.get(keys, revision);
    return numbers.flatMap((number, i) => {
      const entry = entries[i];
      if (entry === undefined) return [];
      const record = parseRelease(entry.value);
      if (record === undefined) this.#onInvalidRecord(entry.key);
      const { key, createRevision, modRevision, version = 0 } = entry;
      return record ? { number, record, creation: { key, modRevision: createRevision }, modRevision, version } : [];
    });
  }

  async #rebuildRecord(prefix: ByteText, last: number, revision: number): Promise<ConfigurationRecord> {
    const [release = 0, previous = 0] = (await this.readHistory(prefix, revision))
      .filter(({ record }) => record.canary === undefined || record.ended === 'everyone')
      .map(({ number }) => number);
    return { release, previous, last };
  }

  /** Newest first, including damaged releases. */
  async #listReleaseNumbers(prefix: ByteText, revision: number): Promise<number[]> {
    const start = RELEASES_PREFIX + prefix;
    return (await this.#listKeys(start, revision))
      .map((key) => key.slice(start.length))
      .filter((name) => RELEASE_NUMBER.test(name))
      .map(Number)
      .sort((a, b) => b - a);
  }

  /** Throws if another configuration contains this one or is nested in it. Returns the ancestors that it could check. */
  async #checkNesting(prefix: ByteText): Promise<ByteText[]> {
    const ancestors = await this.#readAncestors(prefix);
    const own = [formatConfigurationKey(prefix), formatCanaryKey(prefix)];
    const inner = (await this.#listKeys(formatConfigurationKey(prefix), 0)).filter((key) => !own.includes(key));
    const other =
      ancestors.find(({ isReleased }) => isReleased)?.prefix ?? inner[0]?.slice(CONFIGURATIONS_PREFIX.length);
    if (other !== undefined) throw new ReleaseError(prefix, { kind: 'overlap', other });
    return ancestors.map((ancestor) => ancestor.prefix);
  }

  /** Omits the ancestors whose records the user may not read. */
  async #readAncestors(prefix: ByteText): Promise<{ prefix: ByteText; isReleased: boolean }[]> {
    // One request per ancestor: a deep prefix can have more ancestors than a transaction allows operations.
    const lookups = listAncestors(prefix).map(async (other) => {
      const lookup = await readIfPermitted(this.#store, this.#store.get([formatConfigurationKey(other)]));
      return lookup === undefined ? [] : [{ prefix: other, isReleased: lookup.entries[0] !== undefined }];
    });
    return (await Promise.all(lookups)).flat();
  }

  async #listKeys(prefix: ByteText, revision: number): Promise<ByteText[]> {
    return (await listEntries(this.#store, prefix, { revision, keysOnly: true })).map(({ key }) => key);
  }
}

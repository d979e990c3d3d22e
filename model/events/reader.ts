/** Reads as much of the history as its limits allow, and keeps the timeline up to date. */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import { splitIntoChunks } from '../nested-writes.ts';
import { isUserChange } from '../records/authors.ts';
import { PUBLISHED_PREFIX } from '../renderer-report.ts';
import { MARKERS_PREFIX } from '../services/hold-marker.ts';
import type { Store } from '../store.ts';
import { type TimelineChange, type TimelineEvent, toKeyText } from './event.ts';
import { ServiceScope } from './service-scope.ts';
import {
  coversRange,
  intersectRanges,
  type SourceRange,
  listConfigurationSources,
  listFleetSources,
  listScopePrefixes,
  type TimelineSource,
  toPrefixRange,
} from './sources.ts';
import { buildTimeline, selectPeriod } from './timeline.ts';

export interface KeyAtRevision {
  readonly key: ByteText;
  readonly revision: number;
}

/** Implemented by ctl/commands/events/history-store.ts and console/fleet/history-store.ts. */
export interface HistoryStore extends Pick<Store, 'list'> {
  /** The prefixes that the user may read. The empty prefix covers all keys. */
  readonly readable: readonly ByteText[];
  /** Yields the changes from revision `first` to `last` in pages, newest first and without their values. */
  listChanges(range: SourceRange, first: number, last: number): AsyncIterable<readonly TimelineChange[]>;
  /** Resolves with undefined for a key that did not exist. */
  readValues(versions: readonly KeyAtRevision[]): Promise<(string | undefined)[]>;
}

/** Each applies to one key range. */
export interface TimelineLimits {
  /** The changes that one read looks through. */
  readonly scanned: number;
  /** The changes to records that are kept with their values. */
  readonly records: number;
  /** The total length of those values. */
  readonly bytes: number;
}

export interface TimelineQuery {
  readonly service?: string | undefined;
  /** The layout prefixes, with trailing slashes. */
  readonly roots: readonly ByteText[];
  readonly limits: TimelineLimits;
  /** Changes before this revision only complete the events that end at or after it. */
  readonly periodStart?: number;
}

/** A source that had more changes than the limits allow. */
export interface TimelineOmission {
  readonly source: string;
  /** The newest change that was left out. */
  readonly newest: TimelineChange;
}

export interface Timeline {
  /** Oldest first. */
  readonly events: readonly TimelineEvent[];
  /** The sources that the user may not read, or only in part. */
  readonly unreadable: readonly string[];
  readonly omissions: readonly TimelineOmission[];
  /** The service has no record at the end of the period and no change in it, and the user could have read them. */
  readonly isUnknownService?: boolean;
}

/** Changes per request for values. Most need one value, and a release or a report can have 512 KiB. */
const BATCH_CHANGES = 32;
/** Limit on the current keys that are read from each prefix to find a service's nodes, hosts and configuration. */
const SCOPE_KEYS_MAX = 5_000;

const measure = ({ before = '', after = '' }: Pick<TimelineChange, 'before' | 'after'>): number =>
  before.length + after.length;

export class TimelineReader {
  readonly #store: HistoryStore;
  readonly #query: TimelineQuery;
  readonly #scope: ServiceScope | undefined;
  /** By range, newest first. */
  readonly #changes = new Map<string, readonly TimelineChange[]>();
  readonly #omissions = new Map<string, TimelineOmission>();
  #isScopeRead = false;
  #hasServiceKeys = false;

  constructor(store: HistoryStore, query: TimelineQuery) {
    this.#store = store;
    this.#query = query;
    this.#scope = query.service === undefined ? undefined : new ServiceScope(query.service, query.roots);
  }

  /**
   * Adds the changes from revision `first` to `last`, and resolves with the timeline of all changes so far. Revision
   * `first - 1` must not be compacted. A read that has failed can be repeated.
   */
  async read(first: number, last: number): Promise<Timeline> {
    const { roots, service, periodStart = 0 } = this.#query;
    const scope = this.#scope;
    await this.#readScope(last);
    const fleet = listFleetSources(roots, service);
    await this.#readSources(fleet, first, last);
    const configuration = listConfigurationSources(roots, scope);
    await this.#readSources(configuration, first, last);
    const changes = [...this.#changes.values()]
      .flat()
      .filter((change) => scope === undefined || !change.key.startsWith(PUBLISHED_PREFIX) || scope.isOwnFile(change));
    return {
      events: selectPeriod(buildTimeline(changes, roots), periodStart).filter(
        (event) => scope?.includes(event) ?? true,
      ),
      unreadable: [...fleet, ...configuration]
        .filter(({ required }) => !required.every((range) => coversRange(this.#store.readable, range)))
        .map(({ name }) => name),
      omissions: [...this.#omissions.values()].filter(({ newest }) => newest.revision >= periodStart),
      isUnknownService: this.#isUnknownService(changes),
    };
  }

  #isUnknownService(changes: readonly TimelineChange[]): boolean {
    const { roots, service } = this.#query;
    if (service === undefined || this.#hasServiceKeys) return false;
    const prefixes = listScopePrefixes(service, roots);
    return (
      roots.every((root) => this.#mayRead(`${root}${encodeUtf8(service)}/`)) &&
      !changes.some(({ key }) => prefixes.some((prefix) => key.startsWith(prefix)))
    );
  }

  async #readScope(revision: number): Promise<void> {
    const { roots, service } = this.#query;
    if (service === undefined || this.#isScopeRead) return;
    for (const prefix of listScopePrefixes(service, roots).filter((each) => this.#mayRead(each))) {
      let count = 0;
      for await (const page of this.#store.list(prefix, { revision })) {
        for (const { key, value } of page) this.#scope?.learn(key, toKeyText(value));
        count += page.length;
        this.#hasServiceKeys ||= count > 0;
        if (count >= SCOPE_KEYS_MAX) break;
      }
    }
    this.#isScopeRead = true;
  }

  #mayRead(prefix: ByteText): boolean {
    return coversRange(this.#store.readable, toPrefixRange(prefix));
  }

  async #readSources(sources: readonly TimelineSource[], first: number, last: number): Promise<void> {
    const readable = this.#store.readable.map(toPrefixRange);
    const reads = sources.flatMap((source) =>
      intersectRanges(source.ranges, readable).map((range) => this.#readRange(source, range, first, last)),
    );
    // A repeated read must not overlap with the remains of this one.
    await Promise.allSettled(reads);
    await Promise.all(reads);
  }

  async #readRange(source: TimelineSource, range: SourceRange, first: number, last: number): Promise<void> {
    if (first > last) return;
    const listed = await this.#listChanges(source, range, first, last);
    const added = source.needsValues ? await this.#addValues(source, listed) : listed;
    for (const { key, before, after } of added) for (const value of [before, after]) this.#scope?.learn(key, value);
    const id = `${range.from}\n${range.to}`;
    const older = (this.#changes.get(id) ?? []).filter(({ revision }) => revision < first);
    this.#changes.set(id, this.#trim(source, [...added, ...older]));
  }

  async #listChanges(
    source: TimelineSource,
    range: SourceRange,
    first: number,
    last: number,
  ): Promise<TimelineChange[]> {
    const { scanned, records } = this.#query.limits;
    const changes: TimelineChange[] = [];
    let count = 0;
    for await (const page of this.#store.listChanges(range, first, last)) {
      for (const change of page) {
        if (++count > scanned || (source.needsValues && changes.length >= records))
          return this.#omitFrom(source, changes, change);
        if (source.isRelevant?.(change) ?? true) changes.push(change);
      }
    }
    return changes;
  }

  async #addValues(source: TimelineSource, changes: readonly TimelineChange[]): Promise<TimelineChange[]> {
    const done: TimelineChange[] = [];
    let bytes = 0;
    for (const batch of splitIntoChunks(changes, BATCH_CHANGES)) {
      const [next] = batch;
      if (next !== undefined && bytes > this.#query.limits.bytes) return this.#omitFrom(source, done, next);
      const wanted = batch.map((change) => this.#listVersions(change));
      const values = (await this.#store.readValues(wanted.flat().filter((each) => each !== undefined))).values();
      for (const [at, change] of batch.entries()) {
        const [before, after, marker] = (wanted[at] ?? []).map((version) => version && values.next().value);
        done.push({ ...change, before, after, wasMarked: marker !== undefined });
        bytes += measure({ before, after });
      }
    }
    return done;
  }

  /** The values before and after the change and, if the store does not say why an instance was deleted, its marker. */
  #listVersions({ key, revision, type, created, author }: TimelineChange): (KeyAtRevision | undefined)[] {
    const root = this.#query.roots.find((each) => key.startsWith(each));
    const isUnexplained = root !== undefined && type === 'delete' && author.time === undefined;
    const marker = isUnexplained ? MARKERS_PREFIX + key.slice(root.length) : undefined;
    return [
      created ? undefined : { key, revision: revision - 1 },
      type === 'delete' ? undefined : { key, revision },
      marker !== undefined && this.#mayRead(marker) ? { key: marker, revision } : undefined,
    ];
  }

  /** Limits what a reader that follows the history retains. Automated writes do not displace those of users. */
  #trim(source: TimelineSource, changes: readonly TimelineChange[]): TimelineChange[] {
    const { scanned, records, bytes } = this.#query.limits;
    const keepFirst = (some: readonly TimelineChange[], count: number): TimelineChange[] => {
      const omitted = some[count];
      return omitted === undefined ? [...some] : this.#omitFrom(source, some.slice(0, count), omitted);
    };
    if (source.needsValues) {
      let total = 0;
      const end = changes.findIndex((change, at) => {
        total += measure(change);
        return at >= records || total > 2 * bytes;
      });
      return end < 0 ? [...changes] : keepFirst(changes, end);
    }
    const byUser = Object.groupBy(changes, ({ key, author }) => String(isUserChange(key, author)));
    return Object.values(byUser).flatMap((some = []) => keepFirst(some, scanned));
  }

  /** Also drops the rest of the omitted change's transaction, unless nothing would remain. */
  #omitFrom(
    { name }: TimelineSource,
    kept: readonly TimelineChange[],
    { before: _before, after: _after, ...newest }: TimelineChange,
  ): TimelineChange[] {
    if (newest.revision > (this.#omissions.get(name)?.newest.revision ?? 0))
      this.#omissions.set(name, { source: name, newest });
    const whole = kept.filter(({ revision }) => revision > newest.revision);
    return whole.length > 0 ? whole : [...kept];
  }
}

/** Following the history takes at most a fifth of the time, because each read makes the store scan its index. */
export const computeFollowDelayMs = (readMs: number): number => Math.max(1_000, 4 * readMs);

/**
 * Connects `client.config` to model/releases: converts releases into layers and reports which releases the instance is
 * running. A layer belongs to the release on its own prefix or on a prefix that encloses it, so one release can cover
 * several layers. Unless stated otherwise, a prefix here is that of a release.
 */
import { byteStringToUtf8, toByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import { RangeRequest, type ResponseOp } from '../../core/wire/messages.ts';
import { groupBy } from '../../model/grouping.ts';
import { belongsToLayer } from '../../model/config/layers.ts';
import {
  type Assignment,
  assignRelease,
  buildOutcome,
  isSameApplication,
  loadCanaryChanges,
  loadRelease,
  type Outcome,
  REDACTED_REASON,
} from '../../model/releases/assignment.ts';
import type { CanaryCandidate } from '../../model/releases/canary.ts';
import { describeDeletion, isDeleted } from '../../model/releases/deletion.ts';
import { formatCanaryKey, formatConfigurationKey, listAncestors } from '../../model/releases/key-layout.ts';
import { CONFIGURATIONS_PREFIX } from '../../model/releases/prefixes.ts';
import { getStableRelease, parseState, type ReleaseState } from '../../model/releases/state.ts';
import { decodeValues } from '../../model/releases/values.ts';
import { filterReadable, ignoreDenial } from '../kv/denial.ts';
import { keyBytes, prefixRange } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { ClientStore } from '../kv/model-store.ts';
import type { Layer, Snapshot } from '../live/snapshot-file.ts';
import { SkippedKeys, warnAboutSkippedKeys } from '../mirror/skipped-keys.ts';
import { ReleaseReporter, type ReportingInstance, type ReportParts } from './release-reporter.ts';

interface LayerAssignment extends Assignment {
  /** The layer's own prefix if no release covers it. */
  readonly prefix: string;
  /** The prefixes of the layers that the release covers. */
  readonly layers: readonly string[];
  /** The previous stable release, or 0 if there is none. */
  readonly previous: number;
}

/** Released values for an application that cannot start with the current keys. */
export interface FallbackRelease {
  readonly state: Snapshot;
  /** The release number for each prefix. */
  readonly runs: ReadonlyMap<string, number>;
}

/** Which canaries the value includes. */
export interface CanaryUse {
  readonly running: readonly string[];
  /** The running canaries without which the value would be the same. */
  readonly unchanged: readonly string[];
}

export class ReleaseSubscription {
  readonly #client: KeyCalls;
  readonly #prefixes: readonly string[];
  readonly #instance: CanaryCandidate | undefined;
  readonly #reporter: ReleaseReporter | undefined;
  readonly #skippedKeys = new SkippedKeys((first) =>
    warnAboutSkippedKeys({ ...first, key: byteStringToUtf8(first.key) }),
  );
  readonly #service: string | undefined;
  #ranges: readonly RangeRequest[];
  #assignments: readonly LayerAssignment[] = [];
  /** Omits the canaries that change nothing here, because they cannot cause a failure. */
  #runningCanaries: readonly LayerAssignment[] = [];
  /** The last canary that passed validation but failed at run time, by prefix. */
  readonly #failedCanaries = new Map<string, { readonly release: number | undefined; readonly reason: Error }>();
  /** The key counts of enclosing prefixes, at the revision of the last read. */
  readonly #keyCounts = new Map<string, number | undefined>();
  #reported: ReportParts = new Map();
  #closed: Promise<void> | undefined;
  #lastWarning: string | undefined;
  #fallbackRuns: FallbackRelease['runs'] | undefined;

  /** Without an `instance`, this reports nothing and joins no canary. `rangesMax` limits {@link ranges}. */
  constructor(
    client: KeyCalls,
    prefixes: readonly string[],
    instance: ReportingInstance | undefined,
    service: string | undefined,
    rangesMax: number,
  ) {
    this.#service = service;
    // Single keys, because an ancestor's range also holds the records of unrelated configurations.
    const ancestors = [...new Set(prefixes.flatMap(listAncestors))]
      .filter((ancestor) => !prefixes.some((prefix) => ancestor.startsWith(prefix)))
      .slice(0, Math.floor((rangesMax - prefixes.length) / 2))
      .flatMap((ancestor) => [formatConfigurationKey(ancestor), formatCanaryKey(ancestor)]);
    this.#ranges = [
      ...prefixes.map((prefix) => prefixRange(CONFIGURATIONS_PREFIX + prefix)),
      ...ancestors.map((key) => ({ key: keyBytes(key) })),
    ].map((range) => ({ ...createDefaultMessage(RangeRequest), ...range }));
    this.#client = client;
    this.#prefixes = prefixes;
    this.#instance = instance;
    this.#reporter = instance && ReleaseReporter.open(client, instance);
  }

  /** The ranges that hold the release records. They must be read at the same revision as the values. */
  ranges(): readonly RangeRequest[] {
    return this.#ranges;
  }

  /**
   * Drops the releases that the user cannot read, such as those of a shared layer or an ancestor. Returns false if none
   * remain.
   */
  async dropDeniedLayers(signal: AbortSignal): Promise<boolean> {
    this.#ranges = await filterReadable(this.#client, this.#ranges, { signal });
    return this.#ranges.length > 0;
  }

  read(responses: readonly ResponseOp[]): void {
    const pairs = responses.flatMap(({ response_range }) => response_range?.kvs ?? []);
    const records = new Map(pairs.map(({ key, value }) => [key, toByteString(value)]));
    const invalid = new Set<string>();
    const readState = (prefix: string): ReleaseState => {
      const bytes = utf8ToByteString(prefix);
      const { state, invalidKeys } = parseState(
        bytes,
        records.get(formatConfigurationKey(bytes)),
        records.get(formatCanaryKey(bytes)),
      );
      for (const key of invalidKeys) invalid.add(key);
      return state;
    };
    const findRelease = (layer: string): string =>
      [...listAncestors(layer), layer].findLast((prefix) => getStableRelease(readState(prefix)) > 0) ?? layer;
    this.#assignments = Array.from(groupBy(this.#prefixes, findRelease), ([prefix, layers]) => {
      const state = readState(prefix);
      const previous = state.kind === 'unreleased' ? 0 : state.record.previous;
      return { ...assignRelease(state, this.#instance), prefix, layers, previous };
    });
    this.#keyCounts.clear();
    this.#skippedKeys.replace(invalid, 'not a valid release record');
  }

  /** The prefixes for which this instance is a canary. */
  get canaries(): string[] {
    return this.#assignments.filter(({ canary }) => canary !== undefined).map(({ prefix }) => prefix);
  }

  /** Returns an error for the first released prefix that has lost all its keys. */
  async findDeletion({ revision, layers }: Snapshot, signal: AbortSignal): Promise<Error | undefined> {
    for (const { prefix, stable } of this.#assignments) {
      // A layer omits the keys of the layers that are nested in it.
      const nested = layers.filter((layer) => layer.prefix.startsWith(prefix));
      if (stable === 0 || nested.some(({ values }) => Object.keys(values).length > 0)) continue;
      const keyCount = this.#prefixes.includes(prefix) ? 0 : await this.#countKeys(prefix, revision, signal);
      if (keyCount !== 0) continue;
      const record = await loadRelease(new ClientStore(this.#client, { signal }), utf8ToByteString(prefix), stable);
      if (!('why' in record) && isDeleted(keyCount, record))
        return new Error(describeDeletion({ prefix, release: stable }));
    }
    return undefined;
  }

  /** Returns the snapshot with the canaries for `prefixes` applied, or an error if they cannot be loaded. */
  async loadCanary(snapshot: Snapshot, prefixes: readonly string[], signal: AbortSignal): Promise<Snapshot | Error> {
    let result = snapshot;
    for (const assignment of this.#assignments) {
      const { prefix, canary } = assignment;
      if (canary === undefined || !prefixes.includes(prefix)) continue;
      const failed = this.#failedCanaries.get(prefix);
      if (failed?.release === canary) return failed.reason;
      const layers = await this.#applyCanary(snapshot, assignment, canary, signal);
      if (layers instanceof Error) return layers;
      result = replaceLayers(result, layers);
    }
    return result;
  }

  /**
   * Returns fallbacks in order of preference: the stable releases, then each prefix rolled back individually, then all
   * prefixes rolled back.
   */
  async loadFallbacks(snapshot: Snapshot, signal: AbortSignal): Promise<FallbackRelease[]> {
    const load = async (assignment: LayerAssignment, release: number) => {
      const layers = release === 0 ? undefined : await this.#loadLayers(assignment, release, signal);
      return layers && { release, layers };
    };
    const found = await Promise.all(
      this.#assignments.map(async (assignment) => ({
        prefix: assignment.prefix,
        stable: (await load(assignment, assignment.stable)) ?? { release: 0, layers: [] },
        previous: await load(assignment, assignment.previous),
      })),
    );
    if (found.every(({ stable, previous }) => stable.release === 0 && previous === undefined)) return [];
    const build = (isRolledBack: (i: number) => boolean): FallbackRelease => {
      const chosen = found.map(({ stable, previous }, i) => (isRolledBack(i) ? (previous ?? stable) : stable));
      const runs = new Map(chosen.map(({ release }, i) => [found[i]!.prefix, release]));
      return {
        state: replaceLayers(
          snapshot,
          chosen.flatMap(({ layers }) => layers),
        ),
        runs,
      };
    };
    const single = found.flatMap(({ previous }, at) => (previous === undefined ? [] : [build((i) => i === at)]));
    return [build(() => false), ...single, ...(single.length > 1 ? [build(() => true)] : [])];
  }

  /** Must be called before {@link recordOutcome} if the application started with a fallback. */
  recordFallback(runs: FallbackRelease['runs']): void {
    this.#fallbackRuns = runs;
  }

  /** Returns false if no canary has changed the value. */
  rejectRunningCanaries(reason: Error): boolean {
    for (const { prefix, canary } of this.#runningCanaries)
      this.#failedCanaries.set(prefix, { release: canary, reason });
    return this.#runningCanaries.length > 0;
  }

  /**
   * Records the outcome and returns a function that reports it.
   *
   * - `rejection`: why canaries other than the running ones are not in use.
   * - `keysError`: why the current keys cannot be used.
   * - `mayQuote`: whether these errors can contain values.
   */
  recordOutcome(
    { running, unchanged }: CanaryUse,
    rejection: Error | undefined,
    keysError: Error | undefined,
    mayQuote: boolean,
  ): () => void {
    this.#runningCanaries = this.#assignments.filter(
      ({ prefix }) => running.includes(prefix) && !unchanged.includes(prefix),
    );
    const own = this.#assignments.find(({ layers }) => layers.includes(this.#prefixes.at(-1)!));
    const outcomes = this.#assignments.map((assignment) => {
      const { prefix, canary } = assignment;
      const canaryError = running.includes(prefix) ? undefined : rejection;
      const error = canary !== undefined && canaryError === undefined ? undefined : keysError?.message;
      const isShared = mayQuote && !isSameApplication(prefix, own!.prefix);
      if (isShared && canary !== undefined && canaryError !== undefined) this.#warn(canaryError.message);
      const show = (reason: string | undefined): string | undefined => (isShared ? reason && REDACTED_REASON : reason);
      const outcome = buildOutcome(assignment, { canaryError: show(canaryError?.message), error: show(error) });
      return [
        prefix,
        { ...outcome, runs: outcome.runs ?? this.#fallbackRuns?.get(prefix), isUnchanged: unchanged.includes(prefix) },
      ] as const;
    });
    this.#fallbackRuns = undefined;
    return () => {
      for (const [prefix, outcome] of outcomes) this.report(prefix, outcome);
    };
  }

  /** Returns the release that each prefix should run. `running` lists the canaries in use. */
  listExpectedReleases(running: readonly string[]): Record<string, number> {
    const findExpected = ({ prefix, stable, canary }: LayerAssignment): number =>
      running.includes(prefix) ? canary! : stable;
    return Object.fromEntries(this.#assignments.map((assignment) => [assignment.prefix, findExpected(assignment)]));
  }

  /** Also ends the reports on prefixes that a layer no longer belongs to, as after the first enclosing release. */
  report(prefix: string, { runs, rejection, isUnchanged }: Outcome): void {
    const reads = this.#assignments.find((each) => each.prefix === prefix)?.layers;
    if (reads === undefined || this.#closed !== undefined) return;
    const last = this.#reported.get(prefix);
    const unchanged = (runs === undefined ? last?.unchanged : isUnchanged) || undefined;
    const part = { runs: runs ?? last?.runs ?? 0, rejection, service: this.#service, reads, unchanged };
    const kept = [...this.#reported].filter(([other]) => this.#assignments.some((each) => each.prefix === other));
    this.#reported = new Map(kept).set(prefix, part);
    this.#reporter?.update(this, this.#reported);
  }

  close(): Promise<void> {
    this.#closed ??= this.#reporter?.close(this) ?? Promise.resolve();
    return this.#closed;
  }

  #warn(reason: string): void {
    if (reason !== this.#lastWarning) process.emitWarning(`rejected a canary release: ${reason}`, 'RosterWarning');
    this.#lastWarning = reason;
  }

  /** Resolves with undefined if the user may not read the whole prefix. */
  async #countKeys(prefix: string, revision: number, signal: AbortSignal): Promise<number | undefined> {
    if (!this.#keyCounts.has(prefix)) {
      const request = { ...prefixRange(prefix), revision, count_only: true };
      this.#keyCounts.set(prefix, (await this.#client.range(request, { signal }).catch(ignoreDenial))?.count);
    }
    return this.#keyCounts.get(prefix);
  }

  /** Returns the key's name in the layer, or undefined if the key is not part of that layer. */
  #findName(bytes: string, layer: string): string | undefined {
    const key = byteStringToUtf8(bytes);
    return key.startsWith(layer) && belongsToLayer(key, layer, this.#prefixes) ? key.slice(layer.length) : undefined;
  }

  async #applyCanary(
    snapshot: Snapshot,
    { prefix, layers }: LayerAssignment,
    release: number,
    signal: AbortSignal,
  ): Promise<Layer[] | Error> {
    const changes = await loadCanaryChanges(
      new ClientStore(this.#client, { signal }),
      utf8ToByteString(prefix),
      release,
    );
    if ('why' in changes) return new Error(`${prefix}: ${changes.why}`);
    return snapshot.layers
      .filter((layer) => layers.includes(layer.prefix))
      .map((layer) => {
        const options = new Map(Object.entries(layer.values));
        for (const [key, { before, value }] of changes) {
          const name = this.#findName(key, layer.prefix);
          if (name === undefined || options.get(name) !== (before && byteStringToUtf8(before))) continue;
          if (value === undefined) options.delete(name);
          else options.set(name, byteStringToUtf8(value));
        }
        return { prefix: layer.prefix, values: Object.fromEntries(options) };
      });
  }

  /** Resolves with undefined if the release is unreadable. */
  async #loadLayers(
    { prefix, layers }: LayerAssignment,
    release: number,
    signal: AbortSignal,
  ): Promise<Layer[] | undefined> {
    const bytes = utf8ToByteString(prefix);
    const loaded = await loadRelease(new ClientStore(this.#client, { signal }), bytes, release);
    if ('why' in loaded) return undefined;
    const pairs = [...decodeValues(loaded, bytes)];
    return layers.map((layer) => {
      const options = pairs.flatMap(([key, value]) => {
        const name = this.#findName(key, layer);
        return name === undefined ? [] : [[name, byteStringToUtf8(value)] as const];
      });
      return { prefix: layer, values: Object.fromEntries(options) };
    });
  }
}

function replaceLayers({ revision, layers }: Snapshot, replacements: readonly Layer[]): Snapshot {
  return {
    revision,
    layers: layers.map((layer) => replacements.find(({ prefix }) => prefix === layer.prefix) ?? layer),
  };
}

/**
 * Connects `client.config` to model/releases: converts releases into layers and reports which releases the instance is
 * running.
 */
import { byteStringToUtf8, toByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import { RangeRequest, type ResponseOp } from '../../core/wire/messages.ts';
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
import { formatCanaryKey, formatConfigurationKey } from '../../model/releases/key-layout.ts';
import { CONFIGURATIONS_PREFIX } from '../../model/releases/prefixes.ts';
import { parseState } from '../../model/releases/state.ts';
import { decodeValues } from '../../model/releases/values.ts';
import { filterReadable } from '../kv/denial.ts';
import { prefixRange } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { ClientStore } from '../kv/model-store.ts';
import type { Layer, Snapshot } from '../live/snapshot-file.ts';
import { SkippedKeys, warnAboutSkippedKeys } from '../mirror/skipped-keys.ts';
import { ReleaseReporter, type ReportingInstance } from './release-reporter.ts';

interface LayerAssignment extends Assignment {
  readonly prefix: string;
  /** The previous stable release, or 0 if there is none. */
  readonly previous: number;
}

/** Released values for an application that cannot start with the current keys. */
export interface FallbackRelease {
  readonly state: Snapshot;
  /** The release number for each prefix. */
  readonly runs: ReadonlyMap<string, number>;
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
  #runningCanaries: readonly LayerAssignment[] = [];
  /** The last canary that passed validation but failed at run time, by prefix. */
  readonly #failedCanaries = new Map<string, { readonly release: number | undefined; readonly reason: Error }>();
  #closed: Promise<void> | undefined;
  #lastWarning: string | undefined;
  #fallbackRuns: FallbackRelease['runs'] | undefined;

  /** Without an `instance`, this reports nothing and joins no canary. */
  constructor(
    client: KeyCalls,
    prefixes: readonly string[],
    instance: ReportingInstance | undefined,
    service: string | undefined,
  ) {
    this.#service = service;
    this.#ranges = prefixes.map((prefix) => ({
      ...createDefaultMessage(RangeRequest),
      ...prefixRange(CONFIGURATIONS_PREFIX + prefix),
    }));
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
   * Drops the layers whose releases the user cannot read, such as a shared layer. Returns false if no layers remain.
   */
  async dropDeniedLayers(signal: AbortSignal): Promise<boolean> {
    this.#ranges = await filterReadable(this.#client, this.#ranges, { signal });
    return this.#ranges.length > 0;
  }

  read(responses: readonly ResponseOp[]): void {
    const pairs = responses.flatMap(({ response_range }) => response_range?.kvs ?? []);
    const records = new Map(pairs.map(({ key, value }) => [key, toByteString(value)]));
    const invalid = new Set<string>();
    this.#assignments = this.#prefixes.map((prefix) => {
      const bytes = utf8ToByteString(prefix);
      const { state, invalidKeys } = parseState(
        bytes,
        records.get(formatConfigurationKey(bytes)),
        records.get(formatCanaryKey(bytes)),
      );
      for (const key of invalidKeys) invalid.add(key);
      const previous = state.kind === 'unreleased' ? 0 : state.record.previous;
      return { ...assignRelease(state, this.#instance), prefix, previous };
    });
    this.#skippedKeys.replace(invalid, 'not a valid release record');
  }

  /** The prefixes for which this instance is a canary. */
  get canaries(): string[] {
    return this.#assignments.filter(({ canary }) => canary !== undefined).map(({ prefix }) => prefix);
  }

  /** Returns an error for the first released prefix that has lost all its keys. */
  async findDeletion({ layers }: Snapshot, signal: AbortSignal): Promise<Error | undefined> {
    for (const { prefix, stable } of this.#assignments) {
      // A layer omits the keys of the layers that are nested in it.
      const nested = layers.filter((layer) => layer.prefix.startsWith(prefix));
      const keyCount = nested.reduce((sum, { values }) => sum + Object.keys(values).length, 0);
      if (stable === 0 || keyCount > 0) continue;
      const record = await loadRelease(new ClientStore(this.#client, { signal }), utf8ToByteString(prefix), stable);
      if (!('why' in record) && isDeleted(keyCount, record))
        return new Error(describeDeletion({ prefix, release: stable }));
    }
    return undefined;
  }

  /** Returns the snapshot with the canaries for `prefixes` applied, or an error if they cannot be loaded. */
  async loadCanary(snapshot: Snapshot, prefixes: readonly string[], signal: AbortSignal): Promise<Snapshot | Error> {
    const layers = [...snapshot.layers];
    for (const [i, { prefix, canary }] of this.#assignments.entries()) {
      if (canary === undefined || !prefixes.includes(prefix)) continue;
      const failed = this.#failedCanaries.get(prefix);
      if (failed?.release === canary) return failed.reason;
      const layer = await this.#applyCanary({ prefix, values: layers[i]!.values }, canary, signal);
      if (layer instanceof Error) return layer;
      layers[i] = layer;
    }
    return { revision: snapshot.revision, layers };
  }

  /**
   * Returns fallbacks in order of preference: the stable releases, then each prefix rolled back individually, then all
   * prefixes rolled back.
   */
  async loadFallbacks({ revision, layers }: Snapshot, signal: AbortSignal): Promise<FallbackRelease[]> {
    const load = async (prefix: string, release: number) => {
      const layer = release === 0 ? undefined : await this.#loadLayer(prefix, release, signal);
      return layer === undefined || layer instanceof Error ? undefined : { release, layer };
    };
    const found = await Promise.all(
      this.#assignments.map(async ({ prefix, stable, previous }, i) => ({
        stable: (await load(prefix, stable)) ?? { release: 0, layer: layers[i]! },
        previous: await load(prefix, previous),
      })),
    );
    if (found.every(({ stable, previous }) => stable.release === 0 && previous === undefined)) return [];
    const build = (isRolledBack: (i: number) => boolean): FallbackRelease => {
      const chosen = found.map(({ stable, previous }, i) => (isRolledBack(i) ? (previous ?? stable) : stable));
      const runs = new Map(chosen.map(({ release, layer }) => [layer.prefix, release]));
      return { state: { revision, layers: layers.map((layer, i) => chosen[i]?.layer ?? layer) }, runs };
    };
    const single = found.flatMap(({ previous }, at) => (previous === undefined ? [] : [build((i) => i === at)]));
    return [build(() => false), ...single, ...(single.length > 1 ? [build(() => true)] : [])];
  }

  /** Must be called before {@link recordOutcome} if the application started with a fallback. */
  recordFallback(runs: FallbackRelease['runs']): void {
    this.#fallbackRuns = runs;
  }

  /** Returns false if no canary is in use. */
  rejectRunningCanaries(reason: Error): boolean {
    for (const { prefix, canary } of this.#runningCanaries)
      this.#failedCanaries.set(prefix, { release: canary, reason });
    return this.#runningCanaries.length > 0;
  }

  /**
   * Records the outcome and returns a function that reports it.
   *
   * - `running`: the canaries in use.
   * - `rejection`: why the other canaries are not in use.
   * - `keysError`: why the current keys cannot be used.
   * - `mayQuote`: whether these errors can contain values.
   */
  recordOutcome(
    running: readonly string[],
    rejection: Error | undefined,
    keysError: Error | undefined,
    mayQuote: boolean,
  ): () => void {
    this.#runningCanaries = this.#assignments.filter(({ prefix }) => running.includes(prefix));
    const outcomes = this.#assignments.map((assignment) => {
      const { prefix, canary } = assignment;
      const canaryError = running.includes(prefix) ? undefined : rejection;
      const error = canary !== undefined && canaryError === undefined ? undefined : keysError?.message;
      const isShared = mayQuote && !isSameApplication(prefix, this.#prefixes.at(-1)!);
      if (isShared && canary !== undefined && canaryError !== undefined) this.#warn(canaryError.message);
      const show = (reason: string | undefined): string | undefined => (isShared ? reason && REDACTED_REASON : reason);
      const outcome = buildOutcome(assignment, { canaryError: show(canaryError?.message), error: show(error) });
      return [prefix, { ...outcome, runs: outcome.runs ?? this.#fallbackRuns?.get(prefix) }] as const;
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

  report(prefix: string, outcome: Outcome): void {
    this.#reporter?.update(prefix, outcome, this.#service);
  }

  close(): Promise<void> {
    this.#closed ??= this.#reporter?.close() ?? Promise.resolve();
    return this.#closed;
  }

  #warn(reason: string): void {
    if (reason !== this.#lastWarning) process.emitWarning(`rejected a canary release: ${reason}`, 'RosterWarning');
    this.#lastWarning = reason;
  }

  async #applyCanary({ prefix, values }: Layer, release: number, signal: AbortSignal): Promise<Layer | Error> {
    const changes = await loadCanaryChanges(
      new ClientStore(this.#client, { signal }),
      utf8ToByteString(prefix),
      release,
    );
    if ('why' in changes) return new Error(`${prefix}: ${changes.why}`);
    const options = new Map(Object.entries(values));
    for (const [bytes, { before, value }] of changes) {
      const key = byteStringToUtf8(bytes);
      const name = key.slice(prefix.length);
      if (!belongsToLayer(key, prefix, this.#prefixes) || options.get(name) !== (before && byteStringToUtf8(before)))
        continue;
      if (value === undefined) options.delete(name);
      else options.set(name, byteStringToUtf8(value));
    }
    return { prefix, values: Object.fromEntries(options) };
  }

  async #loadLayer(prefix: string, release: number, signal: AbortSignal): Promise<Layer | Error> {
    const bytes = utf8ToByteString(prefix);
    const loaded = await loadRelease(new ClientStore(this.#client, { signal }), bytes, release);
    if ('why' in loaded) return new Error(`${prefix}: ${loaded.why}`);
    const options = Array.from(decodeValues(loaded, bytes), ([key, value]) => [byteStringToUtf8(key), value] as const)
      .filter(([key]) => belongsToLayer(key, prefix, this.#prefixes))
      .map(([key, value]) => [key.slice(prefix.length), byteStringToUtf8(value)]);
    return { prefix, values: Object.fromEntries(options) };
  }
}

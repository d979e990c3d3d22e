/** Connects `client.config` to model/releases: turns releases into layers, and reports which ones the instance runs. */
import { byteStringToUtf8, toByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { defaults } from '../../core/wire/binary.ts';
import { RangeRequest, type ResponseOp } from '../../core/wire/messages.ts';
import { isOption } from '../../model/config/layers.ts';
import { type Assignment, assignRelease, describeOutcome, loadRelease } from '../../model/releases/assignment.ts';
import type { Instance } from '../../model/releases/canary.ts';
import { canaryKey, configurationKey } from '../../model/releases/key-layout.ts';
import { CONFIGURATIONS_PREFIX } from '../../model/releases/prefixes.ts';
import { parseState } from '../../model/releases/state.ts';
import { prefixRange } from '../key.ts';
import type { KeyCalls } from '../key-calls.ts';
import type { Layer, Snapshot } from '../live/snapshot-file.ts';
import { ClientStore } from '../model-store.ts';
import { SkippedKeys, warnOfSkipped } from '../skipped-keys.ts';
import { ReleaseReporter } from './release-reporter.ts';

interface LayerAssignment extends Assignment {
  readonly prefix: string;
  /** The previous stable release; 0 for none. */
  readonly previous: number;
}

/** Released values for an application that cannot start with the current keys. */
export interface Fallback {
  readonly state: Snapshot;
  /** The release of each prefix. */
  readonly runs: ReadonlyMap<string, number>;
}

export class ReleaseSubscription {
  readonly #client: KeyCalls;
  readonly #prefixes: readonly string[];
  readonly #instance: Instance;
  readonly #reporter: ReleaseReporter;
  readonly #skipped = new SkippedKeys((first) => warnOfSkipped({ ...first, key: byteStringToUtf8(first.key) }));
  #assignments: readonly LayerAssignment[] = [];
  #startedWith: Fallback['runs'] | undefined;

  constructor(client: KeyCalls, prefixes: readonly string[], instance: Instance) {
    this.#client = client;
    this.#prefixes = prefixes;
    this.#instance = instance;
    this.#reporter = ReleaseReporter.open(client, instance);
  }

  /** Must be read at the same revision as the values. */
  ranges(): RangeRequest[] {
    return this.#prefixes.map((prefix) => ({
      ...defaults(RangeRequest),
      ...prefixRange(CONFIGURATIONS_PREFIX + prefix),
    }));
  }

  read(responses: readonly ResponseOp[]): void {
    const pairs = responses.flatMap(({ response_range }) => response_range?.kvs ?? []);
    const records = new Map(pairs.map(({ key, value }) => [key, toByteString(value)]));
    const invalid = new Set<string>();
    this.#assignments = this.#prefixes.map((prefix) => {
      const bytes = utf8ToByteString(prefix);
      const { state, invalidKeys } = parseState(
        bytes,
        records.get(configurationKey(bytes)),
        records.get(canaryKey(bytes)),
      );
      for (const key of invalidKeys) invalid.add(key);
      const previous = state.kind === 'unreleased' ? 0 : state.record.previous;
      return { ...assignRelease(state, this.#instance), prefix, previous };
    });
    this.#skipped.replace(invalid, 'not a valid release record');
  }

  /** The snapshot with the canary's values, or why they are unreadable; undefined if this instance is not a canary. */
  async loadCanary(snapshot: Snapshot, signal: AbortSignal): Promise<Snapshot | Error | undefined> {
    if (this.#assignments.every(({ canary }) => canary === undefined)) return undefined;
    const layers = [...snapshot.layers];
    for (const [i, { prefix, canary }] of this.#assignments.entries()) {
      if (canary === undefined) continue;
      const layer = await this.#loadLayer(prefix, canary, signal);
      if (layer instanceof Error) return layer;
      layers[i] = layer;
    }
    return { revision: snapshot.revision, layers };
  }

  /** In order of preference: the stable releases, then each prefix rolled back alone, then all rolled back. */
  async loadFallbacks({ revision, layers }: Snapshot, signal: AbortSignal): Promise<Fallback[]> {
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
    const build = (isRolledBack: (i: number) => boolean): Fallback => {
      const chosen = found.map(({ stable, previous }, i) => (isRolledBack(i) ? (previous ?? stable) : stable));
      const runs = new Map(chosen.map(({ release, layer }) => [layer.prefix, release]));
      return { state: { revision, layers: chosen.map(({ layer }) => layer) }, runs };
    };
    const single = found.flatMap(({ previous }, at) => (previous === undefined ? [] : [build((i) => i === at)]));
    return [build(() => false), ...single, ...(single.length > 1 ? [build(() => true)] : [])];
  }

  /** Must be called before {@link report} if the application started with a fallback. */
  startedWith(runs: Fallback['runs']): void {
    this.#startedWith = runs;
  }

  /** `canaryError`: why the canary's values cannot be used; `keysError`: why the keys cannot. */
  report(canaryError: Error | undefined, keysError: Error | undefined): void {
    for (const assignment of this.#assignments) {
      const { prefix, canary } = assignment;
      const error = canary !== undefined && canaryError === undefined ? undefined : keysError?.message;
      const { runs, rejection } = describeOutcome(assignment, { canaryError: canaryError?.message, error });
      this.#reporter.update(prefix, { runs: runs ?? this.#startedWith?.get(prefix), rejection });
    }
    this.#startedWith = undefined;
  }

  close(): void {
    this.#reporter.close();
  }

  async #loadLayer(prefix: string, release: number, signal: AbortSignal): Promise<Layer | Error> {
    const loaded = await loadRelease(new ClientStore(this.#client, { signal }), utf8ToByteString(prefix), release);
    if (loaded.kind === 'unreadable') return new Error(`${prefix}: ${loaded.why}`);
    const options = Array.from(loaded.values, ([key, value]) => [byteStringToUtf8(key), value] as const)
      .filter(([key]) => isOption(key, prefix, this.#prefixes))
      .map(([key, value]) => [key.slice(prefix.length), byteStringToUtf8(value)]);
    return { prefix, values: Object.fromEntries(options) };
  }
}

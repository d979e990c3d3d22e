/**
 * The releases of the configurations that a program follows: whether it tries one before the others, and what the store
 * is told of it.
 */

import { byteStringToUtf8, fromByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { defaults } from '../../core/wire/binary.ts';
import { type RangeRequest, RangeRequest as RangeRequestType, type ResponseOp } from '../../core/wire/messages.ts';
import {
  CANARY_NAME,
  CONFIGURATIONS_PREFIX,
  RELEASES_PREFIX,
  type ReleaseRecord,
  readCanary,
  readConfiguration,
  readRelease,
} from '../../model/releases/release.ts';
import { valuesByKey } from '../../model/releases/released-values.ts';
import { keyBytes, prefixRange } from '../key.ts';
import type { KeyCalls } from '../key-calls.ts';
import type { Layer, Snapshot } from '../live/snapshot-file.ts';
import { SkippedKeys, warnOfSkipped } from '../skipped-keys.ts';
import { textOf } from '../text/entry.ts';
import { type Instance, takesPart } from './canary.ts';
import { isOption } from './layers.ts';
import { ProgramReport } from './program-report.ts';

/** What a program should run of one configuration. */
interface Due {
  readonly prefix: string;
  /** For everyone; 0 if the configuration has no releases. */
  readonly release: number;
  /** The one before it; 0 for none. */
  readonly previous: number;
  /** The release to try before the others. */
  readonly trial: number | undefined;
}

/** Values of releases, for a program that cannot start with the keys as they are. */
export interface EarlierState {
  readonly state: Snapshot;
  /** The release of each prefix. */
  readonly runs: ReadonlyMap<string, number>;
}

export class FollowedReleases {
  readonly #client: KeyCalls;
  readonly #prefixes: readonly string[];
  readonly #instance: Instance;
  readonly #report: ProgramReport;
  readonly #skipped = new SkippedKeys(warnOfSkipped);
  #due: readonly Due[] = [];
  #startedWith: EarlierState['runs'] | undefined;

  constructor(client: KeyCalls, prefixes: readonly string[], instance: Instance) {
    this.#client = client;
    this.#prefixes = prefixes;
    this.#instance = instance;
    this.#report = ProgramReport.open(client, instance);
  }

  /** The prefixes that tell of new releases. */
  get watched(): string[] {
    return this.#prefixes.map((prefix) => CONFIGURATIONS_PREFIX + prefix);
  }

  /** Must be read together with the values. */
  ranges(): RangeRequest[] {
    return this.watched.map((prefix) => ({ ...defaults(RangeRequestType), ...prefixRange(prefix) }));
  }

  read(responses: readonly ResponseOp[]): void {
    this.#due = this.#prefixes.map((prefix, i) => {
      const pairs = responses[i]!.response_range!.kvs;
      const find = <T>(name: string, read: (text: string) => T | undefined): T | undefined => {
        const key = CONFIGURATIONS_PREFIX + prefix + name;
        const pair = pairs.find((one) => one.key === utf8ToByteString(key));
        const record = pair && read(textOf(pair.value));
        this.#skipped.set(key, pair !== undefined && record === undefined ? 'not a release record' : undefined);
        return record;
      };
      const canary = find(CANARY_NAME, readCanary);
      const isTried = canary !== undefined && takesPart(canary, prefix, this.#instance);
      const { release, previous } = find('', readConfiguration) ?? { release: 0, previous: 0 };
      return {
        prefix,
        release,
        previous,
        trial: isTried ? canary.release : undefined,
      };
    });
    this.#skipped.flush();
  }

  /** The state with the canary's values, or why they are unreadable; undefined if this instance is not a canary. */
  async trialOf(snapshot: Snapshot, signal: AbortSignal): Promise<Snapshot | Error | undefined> {
    if (this.#due.every(({ trial }) => trial === undefined)) return undefined;
    const layers = [...snapshot.layers];
    for (const [i, { prefix, trial }] of this.#due.entries()) {
      if (trial === undefined) continue;
      const record = await this.#recordOf(prefix, trial, signal);
      if (record === undefined) return new Error(`release ${trial} of ${prefix} is missing or damaged`);
      layers[i] = { prefix, values: this.#valuesOf(record, prefix) };
    }
    return { revision: snapshot.revision, layers };
  }

  /**
   * The states to start with while the keys are not valid: as they were last published, then with one prefix as before
   * its newest release, and then with all of them.
   */
  async earlier({ revision, layers }: Snapshot, signal: AbortSignal): Promise<EarlierState[]> {
    const released = async (prefix: string, release: number) => {
      const record = release === 0 ? undefined : await this.#recordOf(prefix, release, signal);
      return record && { release, layer: { prefix, values: this.#valuesOf(record, prefix) } };
    };
    const found = await Promise.all(
      this.#due.map(async ({ prefix, release, previous }, i) => {
        const newest = (await released(prefix, release)) ?? { release: 0, layer: layers[i]! };
        return { newest, before: await released(prefix, previous) };
      }),
    );
    if (found.every(({ newest, before }) => newest.release === 0 && before === undefined)) return [];
    const stateWith = (isBefore: (i: number) => boolean): EarlierState => {
      const chosen = found.map(({ newest, before }, i) => (isBefore(i) ? (before ?? newest) : newest));
      const runs = new Map(chosen.map(({ release, layer }) => [layer.prefix, release]));
      return { state: { revision, layers: chosen.map(({ layer }) => layer) }, runs };
    };
    const single = found.flatMap(({ before }, at) => (before === undefined ? [] : [stateWith((i) => i === at)]));
    return [stateWith(() => false), ...single, ...(single.length > 1 ? [stateWith(() => true)] : [])];
  }

  /** Must be called before {@link tell} if the program has begun with an earlier state. */
  startedWith(runs: EarlierState['runs']): void {
    this.#startedWith = runs;
  }

  /** `refusal`: why the values to try cannot be used; `problem`: why those for everyone cannot. */
  tell(refusal: Error | undefined, problem: Error | undefined): void {
    for (const { prefix, release, trial } of this.#due) {
      if (trial !== undefined && refusal === undefined) this.#report.tell(prefix, trial, undefined);
      else {
        const why = (trial === undefined ? undefined : refusal) ?? problem;
        const refused = why && { release: trial ?? release, why: why.message };
        const runs = problem === undefined ? release : this.#startedWith?.get(prefix);
        this.#report.tell(prefix, runs, refused);
      }
    }
    this.#startedWith = undefined;
  }

  close(): void {
    this.#report.close();
  }

  async #recordOf(prefix: string, release: number, signal: AbortSignal): Promise<ReleaseRecord | undefined> {
    const { kvs } = await this.#client.range({ key: keyBytes(`${RELEASES_PREFIX}${prefix}${release}`) }, { signal });
    return kvs[0] === undefined ? undefined : readRelease(textOf(kvs[0].value));
  }

  #valuesOf(record: ReleaseRecord, prefix: string): Layer['values'] {
    const pairs = Array.from(valuesByKey(record, utf8ToByteString(prefix)), ([key, value]) => {
      return [byteStringToUtf8(key), textOf(fromByteString(value))] as const;
    });
    const options = pairs.filter(([key]) => isOption(key, prefix, this.#prefixes));
    return Object.fromEntries(options.map(([key, value]) => [key.slice(prefix.length), value]));
  }
}

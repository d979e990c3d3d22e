/**
 * The releases of the configurations that templates read. While one is tried on this renderer, its values are in the
 * place of the keys, until the trial ends or a template refuses them.
 */

import type { EtcdClient } from '../../client/api.ts';
import { takesPart } from '../../client/config/canary.ts';
import { keyBytes, prefixRange } from '../../client/key.ts';
import { SkippedKeys } from '../../client/skipped-keys.ts';
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { type ByteString, byteStringToUtf8, fromByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { defaults } from '../../core/wire/binary.ts';
import { type KeyValue, RangeRequest } from '../../core/wire/messages.ts';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import { aborted, Backoff, sleep, within } from '../../lib/host/wait.ts';
import {
  CANARY_NAME,
  CONFIGURATIONS_PREFIX,
  RELEASES_PREFIX,
  readCanary,
  readConfiguration,
  readRelease,
} from '../../model/releases/release.ts';
import { valuesByKey } from '../../model/releases/released-values.ts';
import { valueText } from '../../lib/text/byte-text.ts';
import { inScope } from './scope.ts';
import type { Values } from './stored-keys.ts';

const RETRY_MIN_MS = 100;
const RETRY_MAX_MS = 60_000;
/** Limit on the watches. With more, one for the records of all configurations is cheaper. */
const RANGES_MAX = 20;

export interface FollowedRelease {
  /** The prefix of the configuration, with a slash at its end. */
  readonly prefix: string;
  /** The one that everyone runs. */
  readonly release: number;
  readonly trial: Trial | undefined;
}

interface Trial {
  readonly release: number;
  /** Why this renderer cannot use it, and has the keys again. */
  readonly refusal: string | undefined;
}

interface State extends FollowedRelease {
  /** The records of the configuration that it comes from. */
  readonly source: string;
}

/** The keys that templates see. mirror.ts implements it. */
export interface ReplaceableKeys {
  reach(revision: number, signal: AbortSignal): Promise<void>;
  replace(prefix: string, values: Values | undefined): void;
}

export class FollowedReleases {
  readonly #client: EtcdClient;
  readonly #keys: ReplaceableKeys;
  /** Trials choose by the name of the host, so that all of its files show the same release. */
  readonly #instance: { readonly name: string; readonly labels: Readonly<Record<string, string>> };
  readonly #log: Logger;
  readonly #stopped = new AbortController();
  readonly #listeners = new Set<() => void>();
  readonly #states = new Map<string, State>();
  /** Below {@link CONFIGURATIONS_PREFIX}. */
  #records = new Map<string, string>();
  readonly #skipped = new SkippedKeys(({ key, count }) => {
    this.#log.warn({ key: CONFIGURATIONS_PREFIX + key, count }, 'invalid release record skipped');
  });
  #scopes: readonly string[] = [];
  #running: Promise<void> | undefined;
  /** Ends the present watch, because the scopes have changed. */
  #round = new AbortController();
  #isKnown = false;
  #tellKnown = () => {};
  #toldRefused = false;
  /** Resolves when it is known what to try, or that the store does not tell it. */
  readonly known: Promise<void>;

  constructor(client: EtcdClient, keys: ReplaceableKeys, name: string, log: Logger) {
    this.#client = client;
    this.#keys = keys;
    this.#instance = { name, labels: {} };
    this.#log = log;
    this.known = new Promise((resolve) => {
      this.#tellKnown = () => {
        this.#isKnown = true;
        resolve();
      };
    });
  }

  get isKnown(): boolean {
    return this.#isKnown;
  }

  get states(): readonly FollowedRelease[] {
    return [...this.#states.values()];
  }

  onChange(listener: () => void): void {
    this.#listeners.add(listener);
  }

  follow(scopes: readonly string[]): void {
    if (this.#running !== undefined && scopes.join('\0') === this.#scopes.join('\0')) return;
    this.#scopes = scopes;
    this.#round.abort();
    this.#running ??= this.#run();
  }

  /** Shows the keys again instead of the release that is tried. */
  refuse(prefix: string, why: string): void {
    const state = this.#states.get(prefix);
    if (state?.trial === undefined || state.trial.refusal !== undefined) return;
    const { release } = state.trial;
    this.#states.set(prefix, { ...state, trial: { release, refusal: why } });
    this.#log.warn({ prefix, release, why }, 'the release cannot be used here; using the keys again');
    this.#keys.replace(prefix, undefined);
    this.#tell();
  }

  async close(): Promise<void> {
    this.#stopped.abort();
    this.#tellKnown();
    await this.#running;
  }

  #tell(): void {
    for (const listener of this.#listeners) listener();
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopped;
    const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
    while (!signal.aborted) {
      this.#round = new AbortController();
      const round = AbortSignal.any([signal, this.#round.signal]);
      try {
        await this.#follow(round, () => backoff.reset());
      } catch (error) {
        if (!round.aborted) this.#failed(error);
      }
      if (!this.#round.signal.aborted) await sleep(backoff.next(), round);
    }
  }

  /** Any change of the records leads to another read of all, so that they are of one revision. */
  async #follow(signal: AbortSignal, onAnswer: () => void): Promise<void> {
    const ranges = recordRanges(this.#scopes);
    while (!signal.aborted) {
      const success = ranges.map((range) => ({ request_range: { ...defaults(RangeRequest), ...range } }));
      const { header, responses } = await this.#client.txn({ success }, { signal });
      onAnswer();
      const pairs = responses.flatMap(({ response_range }) => response_range!.kvs);
      this.#records = new Map(pairs.map((pair) => [nameOf(pair.key), textOf(pair)]));
      const { revision } = header!;
      await this.#settle(revision, signal);
      await within(signal, (until) => {
        return Promise.race([aborted(until), ...ranges.map((range) => this.#untilChanged(range, revision + 1, until))]);
      });
    }
  }

  async #untilChanged({ key, range_end }: RecordRange, start_revision: number, signal: AbortSignal): Promise<void> {
    const rangeEnd = fromByteString(range_end);
    const watch = this.#client.watch(fromByteString(key), { rangeEnd, start_revision, signal });
    for await (const { kind } of watch) if (kind !== 'progress') return;
  }

  #failed(error: unknown): void {
    const isRefused = error instanceof RosterError && error.status === GrpcStatus.PERMISSION_DENIED;
    const level = isRefused && !this.#toldRefused ? 'info' : 'debug';
    this.#log[level]({ error: messageOf(error) }, 'cannot read the releases; using the keys');
    this.#toldRefused ||= isRefused;
    // While the store does not answer, there are no keys either.
    if (isRefused) this.#tellKnown();
  }

  /** Brings what templates see to the state of the records at `revision`. */
  async #settle(revision: number, signal: AbortSignal): Promise<void> {
    const wanted = this.#wanted();
    const changed = [...wanted.values()].filter(({ prefix, source }) => this.#states.get(prefix)?.source !== source);
    for (const state of changed) if (state.trial !== undefined) await this.#begin(state, state.trial.release, signal);
    this.#tellKnown();
    const gone = [...this.#states.keys()].filter((prefix) => !wanted.has(prefix));
    const others = changed.filter(({ trial }) => trial === undefined);
    if (others.length + gone.length > 0) {
      // The keys of a release for everyone may arrive later than its number.
      await this.#keys.reach(revision, signal);
      for (const prefix of [...gone, ...others.map((state) => state.prefix)]) this.#end(prefix);
      for (const state of others) this.#states.set(state.prefix, state);
    }
    if (changed.length + gone.length > 0) this.#tell();
  }

  async #begin(state: State, release: number, signal: AbortSignal): Promise<void> {
    const { prefix } = state;
    const values = await this.#valuesOf(prefix, release, signal);
    if (typeof values === 'string') {
      this.#log.warn({ prefix, release, why: values }, 'cannot read the canary release; using the keys');
      this.#end(prefix);
      this.#states.set(prefix, { ...state, trial: { release, refusal: values } });
      return;
    }
    this.#states.set(prefix, state);
    this.#log.info({ prefix, release }, 'trying a release');
    this.#keys.replace(prefix, values);
  }

  #end(prefix: string): void {
    const trial = this.#states.get(prefix)?.trial;
    this.#states.delete(prefix);
    if (trial !== undefined && trial.refusal === undefined) this.#keys.replace(prefix, undefined);
  }

  #wanted(): Map<string, State> {
    const states = new Map<string, State>();
    for (const [prefix, text] of this.#records) {
      if (!prefix.endsWith('/') || !this.#isRead(prefix)) continue;
      const record = readConfiguration(text);
      this.#skipped.set(prefix, record === undefined ? 'not a release record' : undefined);
      if (record === undefined) continue;
      const canaryText = this.#records.get(prefix + CANARY_NAME) ?? '';
      const canary = readCanary(canaryText);
      this.#skipped.set(
        prefix + CANARY_NAME,
        canaryText !== '' && canary === undefined ? 'not a canary record' : undefined,
      );
      const isTried = canary !== undefined && takesPart(canary, prefix, this.#instance);
      const trial = isTried ? { release: canary.release, refusal: undefined } : undefined;
      states.set(prefix, { prefix, release: record.release, trial, source: `${text}${isTried ? canaryText : ''}` });
    }
    this.#skipped.retain(this.#records);
    this.#skipped.flush();
    return states;
  }

  #isRead(prefix: string): boolean {
    const path = prefix.slice(0, -1);
    return this.#scopes.some((scope) => inScope(scope, path) || inScope(path, scope));
  }

  /** The values by key, or why they cannot be read. */
  async #valuesOf(prefix: string, release: number, signal: AbortSignal): Promise<Values | string> {
    try {
      const pair = await this.#client.get(`${RELEASES_PREFIX}${prefix}${release}`, { signal });
      const record = pair && readRelease(textOf(pair));
      if (record === undefined) return `release ${release} is missing or damaged`;
      const pairs = [...valuesByKey(record, utf8ToByteString(prefix))];
      return new Map(pairs.map(([key, value]) => [byteStringToUtf8(key), valueText(fromByteString(value))]));
    } catch (error) {
      if (error instanceof RosterError && error.status === GrpcStatus.PERMISSION_DENIED) return error.message;
      throw error;
    }
  }
}

interface RecordRange {
  readonly key: ByteString;
  readonly range_end: ByteString;
}

/**
 * The records of all configurations that include a key in `scopes`. Watching those of all others, too, would cost the store
 * many times as much at each release.
 */
function recordRanges(scopes: readonly string[]): RecordRange[] {
  const below = new Set(scopes.map((scope) => `${CONFIGURATIONS_PREFIX}${scope}/`));
  const around = new Set(
    scopes.flatMap((scope) => {
      const parts = scope.split('/').slice(0, -1);
      const folders = parts.map((_, i) => `${CONFIGURATIONS_PREFIX}${parts.slice(0, i + 1).join('/')}/`);
      return folders.slice(1).flatMap((folder) => [folder, folder + CANARY_NAME]);
    }),
  );
  if (below.size + around.size > RANGES_MAX) return [prefixRange(CONFIGURATIONS_PREFIX)];
  return [...[...below].map(prefixRange), ...Array.from(around, (key) => ({ key: keyBytes(key), range_end: '' }))];
}

const nameOf = (key: ByteString): string => byteStringToUtf8(key).slice(CONFIGURATIONS_PREFIX.length);
const textOf = ({ value }: Pick<KeyValue, 'value'>): string => Buffer.from(value).toString();

/**
 * Keys that the store has while this program runs: on a lease, and written again whenever the store has lost them. What
 * the keys are is up to the subclass.
 */
import { EventEmitter } from 'node:events';
import { GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import type { Compare, KeyValue, RequestOp } from '../../core/wire/messages.ts';
import { Backoff, onAbort, sleep, within } from '../../lib/host/wait.ts';
import type { KeptLease } from '../api.ts';
import type { KeyCalls } from '../key-calls.ts';
import type { OptionNames } from '../options/option-names.ts';
import { del, get, pairAt, put, unchanged } from '../recipes/ops.ts';

/** Interval at which the keys are compared with the store. Between that, watches report changes. */
const VERIFY_MS = 30_000;
/** Limit on each call with which the keys are withdrawn at the end. After that, they expire with their lease. */
const FAREWELL_MS = 2_000;
/** How many of its leases a program remembers. A key on one of them is its own. */
const OWN_LEASES_MAX = 16;

export interface KeptEvents {
  /** The store does not have the keys as they should be. The program goes on trying. See {@link KeptKeys.problem}. */
  problem: [error: Error];
  /** The store has the keys: at first, after a change, and after a problem. */
  written: [];
}

export interface KeepOptions {
  /** The key disappears this many seconds after the program has died. Default 15. */
  ttlSeconds?: number;
  /** Ends it, like `close`. */
  signal?: AbortSignal;
}

export const KEEP_TTL_SECONDS = 15;

export const KEEP_NAMES: OptionNames<KeepOptions> = { ttlSeconds: 'call', signal: 'call' };

/** The value of each key; `undefined` if the key should not exist. */
export type WantedPairs = ReadonlyMap<string, Uint8Array | undefined>;

export abstract class KeptKeys extends EventEmitter<KeptEvents> implements AsyncDisposable {
  readonly #client: KeyCalls;
  readonly #ttlSeconds: number;
  readonly #ends: readonly (AbortSignal | undefined)[];
  readonly #stop = new AbortController();
  #forget: readonly (() => void)[] = [];
  #lease: KeptLease | undefined;
  readonly #own: bigint[] = [];
  /** The keys have been written once. Another program that writes them later, keeps them. */
  #isClaimed = false;
  #problem: Error | undefined;
  /** Ends the current pause, because the keys have changed. */
  #wake = new AbortController();
  #waiting: (() => void)[] = [];
  #running: Promise<void> | undefined;
  #ended: Promise<void> | undefined;

  constructor(client: KeyCalls, { ttlSeconds = KEEP_TTL_SECONDS, signal }: KeepOptions) {
    super();
    this.#client = client;
    this.#ttlSeconds = ttlSeconds;
    this.#ends = [client.closed, signal];
  }

  /** Names what is kept, for messages. */
  protected abstract readonly title: string;
  /** Called before each comparison with the store. */
  protected abstract wanted(): WantedPairs;
  /** Changes what is wanted before the end, so that others can tell it from a crash. Returns false if nothing changes. */
  protected prepareEnd(): boolean {
    return false;
  }

  /** Why the store does not have the keys as they should be; `undefined` if it has them. */
  get problem(): Error | undefined {
    return this.#problem;
  }

  /**
   * Resolves when the store has the keys, or cannot be reached: they follow when it answers. Rejects if it refuses them.
   */
  async start(): Promise<this> {
    this.#forget = this.#ends.map((signal) => onAbort(signal, () => void this.close()));
    const written = this.written();
    this.#running = this.#run(this.#stop.signal);
    try {
      await written;
    } catch (error) {
      await this.close();
      throw error;
    }
    return this;
  }

  /** Compares with the store at once. Resolves and rejects like `start`, but goes on in any case. */
  protected async written(): Promise<void> {
    const compared = new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.#wake.abort();
    await compared;
    if (this.#stop.signal.aborted) throw otherError(GrpcStatus.CANCELLED, `${this.title} is closed`);
    const problem = this.#problem;
    if (problem !== undefined && !(problem instanceof RosterError && problem.kind === 'unreachable')) throw problem;
  }

  /** Withdraws the keys. If the store cannot be reached, they expire with their lease. Never rejects. */
  close(): Promise<void> {
    this.#ended ??= this.#end();
    return this.#ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #end(): Promise<void> {
    const isPresent = this.#isClaimed && this.#problem === undefined && !this.#client.closed.aborted;
    if (isPresent && this.prepareEnd()) {
      const over = new AbortController();
      await Promise.race([this.written().catch(() => {}), sleep(FAREWELL_MS, over.signal)]);
      over.abort();
    }
    this.#stop.abort();
    for (const forget of this.#forget) forget();
    await this.#running;
    await this.#lease?.revoke({ timeoutMs: FAREWELL_MS }).catch(() => {
      // The keys expire with the lease.
    });
  }

  async #run(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff();
    while (!signal.aborted) {
      const wake = new AbortController();
      this.#wake = wake;
      const waiting = this.#waiting.splice(0);
      try {
        const revision = await this.#compare(signal);
        backoff.reset();
        for (const resolve of waiting.splice(0)) resolve();
        await this.#untilDue(revision, AbortSignal.any([signal, wake.signal]));
      } catch (error) {
        if (error instanceof RosterError && error.code === 'LeaseNotFound') {
          // The store has ended it before the client noticed.
          this.#lease?.close();
          this.#lease = undefined;
          this.#waiting.unshift(...waiting);
        } else {
          if (!signal.aborted) this.#failed(error as Error);
          for (const resolve of waiting) resolve();
        }
        await sleep(backoff.next(), AbortSignal.any([signal, wake.signal]));
      }
    }
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /** Writes what differs. Resolves with the revision at which the store had the keys. */
  async #compare(signal: AbortSignal): Promise<number> {
    for (;;) {
      const lease = await this.#keptLease(signal);
      const wanted = [...this.wanted()];
      const read = await this.#client.txn({ success: wanted.map(([key]) => get(key)) }, { signal });
      const compare: Compare[] = [];
      const success: RequestOp[] = [];
      let rival: string | undefined;
      for (const [index, [key, value]] of wanted.entries()) {
        const found = pairAt(read, index);
        // Nobody else changes the keys between the comparison and the write.
        compare.push(unchanged(key, found?.mod_revision ?? 0));
        if (this.#isClaimed && this.#isForeign(found)) rival = key;
        else if (value === undefined) {
          if (found !== undefined && !this.#isForeign(found) && found.lease !== 0n) success.push(del(key));
        } else if (found?.lease !== lease.id || !Buffer.from(value).equals(found.value)) {
          success.push(put(key, value, lease.id));
        }
      }
      const answer = success.length === 0 ? read : await this.#client.txn({ compare, success }, { signal });
      if (!answer.succeeded) continue;
      this.#isClaimed = true;
      if (rival !== undefined) this.#failed(this.#taken(rival));
      else if (success.length > 0 || this.#problem !== undefined) this.#succeeded();
      return answer.header!.revision;
    }
  }

  #isForeign(found: KeyValue | undefined): boolean {
    return found !== undefined && found.lease !== 0n && !this.#own.includes(found.lease);
  }

  async #keptLease(signal: AbortSignal): Promise<KeptLease> {
    if (this.#lease !== undefined && !this.#lease.lost.aborted) return this.#lease;
    const lease = await this.#client.keepLease(this.#ttlSeconds, { signal });
    this.#lease = lease;
    this.#own.push(lease.id);
    if (this.#own.length > OWN_LEASES_MAX) this.#own.shift();
    return lease;
  }

  /** Resolves when the lease is lost, when a key has changed since `revision`, when it is time, and when `signal` fires. */
  async #untilDue(revision: number, signal: AbortSignal): Promise<void> {
    const either = AbortSignal.any([signal, this.#lease!.lost]);
    await within(either, (until) =>
      Promise.race([
        sleep(VERIFY_MS, until),
        ...[...this.wanted().keys()].map(async (key) => {
          const watch = this.#client.watch(key, { start_revision: revision + 1, signal: until });
          for await (const { kind } of watch) if (kind !== 'progress') return;
        }),
      ]),
    );
  }

  #succeeded(): void {
    this.#problem = undefined;
    process.nextTick(() => (this as EventEmitter).emit('written'));
  }

  #failed(error: Error): void {
    const before = this.#problem;
    const text = `the store does not list ${this.title}: ${error.message}; trying again`;
    this.#problem =
      error instanceof RosterError
        ? new RosterError(error.code, error.status, text, { cause: error })
        : new Error(text, { cause: error });
    if (before?.message === text) return;
    const problem = this.#problem;
    // Later, so that an exception in a listener is not taken for a problem of the store.
    process.nextTick(() => {
      if (this.#stop.signal.aborted) return;
      const isHeard = (this as EventEmitter).emit('problem', problem);
      // One line for each outage is enough.
      if (!isHeard && before === undefined) process.emitWarning(problem.message, 'RosterWarning');
    });
  }

  #taken(key: string): Error {
    const text = `another program has written ${key} and keeps it; give each of them an id of its own`;
    return otherError(GrpcStatus.ALREADY_EXISTS, text);
  }
}

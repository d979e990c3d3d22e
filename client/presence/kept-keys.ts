/**
 * Maintains keys in the store while this process runs. The keys are attached to a lease and rewritten whenever the
 * store loses them. Subclasses supply the desired keys.
 */
import { EventEmitter } from 'node:events';
import { GrpcStatus, hasCode, isTransient, otherError, RosterError } from '../../core/errors.ts';
import { Backoff, onAbort, sleep, waitForAbort, withChildSignal, withTimeout } from '../../lib/async/wait.ts';
import type { CallOptions, EtcdClient, WatchOptions } from '../kv/api.ts';
import { isDenial } from '../kv/denial.ts';
import { keyBytes } from '../kv/key.ts';
import type { OptionNames } from '../options/option-names.ts';
import { type DesiredKeys, LeaseWriter } from './lease-writer.ts';

/** Interval at which the keys are compared with the store. In between, watches report changes. */
const VERIFY_INTERVAL_MS = 30_000;
/** Timeout for each call that removes the keys on close. On timeout, the keys expire with their lease. */
const CLOSE_TIMEOUT_MS = 2_000;

export interface ManagedKeysEvents {
  /** The stored keys do not match the desired state. Retries continue. See {@link ManagedKeys.problem}. */
  problem: [error: Error];
  /** The keys have been stored: initially, after a change, or after recovering from a problem. */
  written: [];
}

/** Options for `RosterClient.keep`. */
export interface KeepOptions {
  /** The key expires this many seconds after the process dies. Default 15. */
  ttlSeconds?: number;
  /** Aborting this signal is equivalent to calling `close`. */
  signal?: AbortSignal;
}

export const KEEP_TTL_SECONDS = 15;

export const KEEP_OPTION_NAMES: OptionNames<KeepOptions> = { ttlSeconds: 'call', signal: 'call' };

export interface ReconcilePolicy {
  /** A prefix shared by all desired keys. If set, a single prefix watch replaces the per-key watches. */
  readonly watchPrefix?: string;
  /** Accept a user that may write the keys but not read them. */
  readonly allowWriteOnly?: boolean;
  /** Delays between failed attempts. */
  readonly backoff?: Backoff;
}

type KeepClient = EtcdClient & { readonly closed?: AbortSignal };

export abstract class ManagedKeys extends EventEmitter<ManagedKeysEvents> implements AsyncDisposable {
  readonly #client: KeepClient;
  readonly #policy: ReconcilePolicy;
  readonly #writer: LeaseWriter;
  readonly #closeSignals: readonly (AbortSignal | undefined)[];
  #removeListeners: readonly (() => void)[] = [];
  readonly #stop = new AbortController();
  /** Interrupts the current wait when the keys change, the lease is lost, or `close` is called. */
  #wakeController = new AbortController();
  #isPresent = false;
  #problem: Error | undefined;
  #reconcileWaiters: (() => void)[] = [];
  #runLoop: Promise<void> | undefined;
  #closed: Promise<void> | undefined;

  constructor(
    client: KeepClient,
    { ttlSeconds = KEEP_TTL_SECONDS, signal }: KeepOptions,
    policy: ReconcilePolicy = {},
  ) {
    super();
    this.#client = client;
    this.#policy = policy;
    this.#closeSignals = [client.closed, signal];
    const { allowWriteOnly = false } = policy;
    this.#writer = new LeaseWriter(client, {
      ttlSeconds,
      allowWriteOnly,
      onLeaseInDoubt: () => this.#wakeController.abort(),
    });
  }

  /** Describes the keys in error messages. */
  protected abstract readonly title: string;
  /** Returns the desired keys. Called before each reconciliation. */
  protected abstract wanted(): DesiredKeys;
  /**
   * Updates the desired keys before shutdown, so that watchers can distinguish it from a crash. Returns false if
   * nothing changed.
   */
  protected prepareEnd(): boolean {
    return false;
  }

  /** Other keys on which the desired keys depend, each with the revision at which it was read. */
  protected listInputs(): readonly (readonly [key: string, revision: number])[] {
    return [];
  }

  /** Runs before each reconciliation. */
  protected async beforeWrite(_options: CallOptions): Promise<void> {}
  /** Runs after each reconciliation. `lease` is undefined if another writer has taken over a key. */
  protected async afterWrite(_lease: bigint | undefined, _options: CallOptions): Promise<void> {}
  /** Runs on close, before the keys are removed. Must not reject. */
  protected async beforeRemoval(_options: CallOptions): Promise<void> {}

  /** Why the stored keys do not match the desired state, or `undefined` if they do. */
  get problem(): Error | undefined {
    return this.#problem;
  }

  /**
   * Resolves once the keys are stored. Also resolves if the store is unreachable or overloaded, in which case the keys
   * are written when it recovers. Closes and rejects if the store rejects the keys.
   * @internal
   */
  async start(): Promise<this> {
    try {
      await this.written();
    } catch (error) {
      await this.close();
      throw error;
    }
    return this;
  }

  /** Removes the keys. If the store is unreachable, they expire with their lease. Never rejects. */
  close(): Promise<void> {
    this.#closed ??= this.#removeKeys();
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Like `close`, but the keys stay until their lease expires, so that a successor can take them over without a gap. */
  protected handOver(): Promise<void> {
    this.#closed ??= this.#stopLoop().then(() => this.#writer.lease?.close());
    return this.#closed;
  }

  /** Reconciles the keys with the store now, and keeps doing so until `close`. Failures are retried with backoff. */
  protected reconcile(): void {
    this.#wakeController.abort();
    if (this.#runLoop !== undefined) return;
    this.#runLoop = this.#run(this.#stop.signal);
    this.#removeListeners = this.#closeSignals.map((signal) => onAbort(signal, () => void this.close()));
  }

  /** Calls `reconcile` and settles like `start`, but does not close on failure. */
  protected async written(): Promise<void> {
    if (!this.#stop.signal.aborted) {
      const compared = new Promise<void>((resolve) => this.#reconcileWaiters.push(resolve));
      this.reconcile();
      await compared;
    }
    if (this.#stop.signal.aborted)
      throw otherError(GrpcStatus.CANCELLED, `cannot register ${this.title}: the registration was closed`);
    const problem = this.#problem;
    if (problem !== undefined && !isTransient(problem)) throw problem;
  }

  /** Called after every failed attempt. `previous` is undefined for the first of a series of failures. */
  protected reportProblem(problem: Error, previous: Error | undefined): void {
    if (previous?.message === problem.message) return;
    // Deferred, so that an exception in a listener is not mistaken for a store error.
    process.nextTick(() => {
      if (this.#stop.signal.aborted) return;
      const hasListener = (this as EventEmitter).emit('problem', problem);
      // One line per outage is enough.
      if (!hasListener && previous === undefined) process.emitWarning(`${problem.message}; retrying`, 'RosterWarning');
    });
  }

  async #removeKeys(): Promise<void> {
    if (this.#isPresent && !this.#client.closed?.aborted && this.prepareEnd()) {
      const written = this.written().catch(() => {});
      await withTimeout(written, CLOSE_TIMEOUT_MS, this.#stop.signal);
    }
    await this.#stopLoop();
    await this.beforeRemoval({ timeoutMs: CLOSE_TIMEOUT_MS });
    await this.#writer.lease?.revoke({ timeoutMs: CLOSE_TIMEOUT_MS }).catch(() => {
      // The keys expire with the lease.
    });
  }

  async #stopLoop(): Promise<void> {
    this.#stop.abort();
    this.#wakeController.abort();
    await this.#runLoop;
    for (const remove of this.#removeListeners) remove();
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { backoff = new Backoff() } = this.#policy;
    while (!signal.aborted) {
      const wake = new AbortController();
      this.#wakeController = wake;
      const waiting = this.#reconcileWaiters.splice(0);
      try {
        await this.beforeWrite({ signal });
        const { revision, hasWritten, conflict } = await this.#writer.reconcile(() => this.wanted(), signal);
        await this.afterWrite(conflict === undefined ? this.#writer.lease?.id : undefined, { signal });
        if (conflict === undefined) this.#recordSuccess(hasWritten);
        else this.#recordFailure(conflictError(conflict));
        backoff.reset();
        for (const resolve of waiting.splice(0)) resolve();
        await this.#waitUntilDue(revision, wake);
      } catch (error) {
        // The next attempt gets a new lease, so this is not a failure yet.
        if (hasCode(error, 'LeaseNotFound')) this.#reconcileWaiters.unshift(...waiting.splice(0));
        else if (!signal.aborted) this.#recordFailure(error as Error);
        for (const resolve of waiting) resolve();
        await sleep(backoff.next(), wake.signal);
      }
    }
    for (const resolve of this.#reconcileWaiters.splice(0)) resolve();
  }

  /** Resolves when a key may have changed since `revision`, when it is time to verify, and when `wake` fires. */
  async #waitUntilDue(revision: number | undefined, wake: AbortController): Promise<void> {
    if (wake.signal.aborted) return;
    const keys = [...this.wanted().keys()];
    const inputs = this.listInputs();
    const ownKeys = new Set([...keys, ...inputs.map(([key]) => key)].map(keyBytes));
    const { watchPrefix, allowWriteOnly } = this.#policy;
    const waitForChange = async (key: string, start_revision: number, until: AbortSignal): Promise<void> => {
      let wasInterrupted = false;
      const options: WatchOptions = {
        prefix: watchPrefix !== undefined,
        start_revision,
        signal: until,
        // The store may have been restored during an interruption. A watch that has seen no keys cannot always detect
        // that, so reconcile as soon as it resumes.
        history: {
          record() {},
          async findReset() {
            wasInterrupted = true;
            return undefined;
          },
        },
        onCreated: () => {
          if (wasInterrupted) wake.abort();
        },
      };
      try {
        for await (const item of this.#client.watch(key, options)) {
          // After a compaction, events may be missing.
          if (item.kind === 'compacted') return;
          if (item.kind === 'events' && item.events.some(({ kv }) => ownKeys.has(kv.key))) return;
        }
      } catch (error) {
        if (!allowWriteOnly || !isDenial(error)) throw error;
        await waitForAbort(until);
      }
    };
    const watched = watchPrefix === undefined ? keys : [watchPrefix];
    await withChildSignal(wake.signal, (until) =>
      Promise.race([
        sleep(VERIFY_INTERVAL_MS, until),
        ...(revision === undefined ? [] : watched.map((key) => waitForChange(key, revision + 1, until))),
        ...inputs.map(([key, readAt]) => waitForChange(key, readAt + 1, until)),
      ]),
    );
  }

  #recordSuccess(hasWritten: boolean): void {
    if (hasWritten || this.#problem !== undefined) process.nextTick(() => (this as EventEmitter).emit('written'));
    this.#isPresent = true;
    this.#problem = undefined;
  }

  #recordFailure(cause: Error): void {
    const previous = this.#problem;
    const text = `cannot register ${this.title}: ${cause.message}`;
    this.#isPresent = false;
    this.#problem =
      cause instanceof RosterError
        ? new RosterError(cause.code, cause.status, text, { cause })
        : new Error(text, { cause });
    this.reportProblem(this.#problem, previous);
  }
}

function conflictError(key: string): Error {
  const text = `${key} is held by another client; give each client a unique ID`;
  return otherError(GrpcStatus.ALREADY_EXISTS, text);
}

/**
 * A value that is derived from a set of keys and kept current by watching the store. It falls back to a snapshot file
 * while the store is unreachable. Subclasses interpret the keys.
 */
import { EventEmitter } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { GrpcStatus, isTransient, otherError } from '../../core/errors.ts';
import { Notifier } from '../../lib/async/notifier.ts';
import { Backoff, onAbort, sleep } from '../../lib/async/wait.ts';
import { type Freshness, FreshnessTracker } from '../mirror/freshness.ts';
import type { TailOptions } from '../mirror/mirror.ts';
import { type Snapshot, SnapshotCacheFile } from './snapshot-file.ts';

export interface LiveOptions {
  /** File that caches the last known state. Supplies the initial value if the store is unreachable. */
  snapshot?: string;
  /** Stops watching the store. The last value remains readable. */
  signal?: AbortSignal;
}

export interface LiveEvents<T> {
  change: [value: T];
  /** The stored state is unreadable or invalid, so the last value is kept. See {@link Live.problem}. */
  problem: [error: Error];
  /** The value has become stale, or is current again. See {@link Live.freshness}. */
  freshness: [freshness: Freshness];
}

interface LiveState<T> {
  readonly value: T;
  readonly revision: number;
  readonly source: 'store' | 'snapshot';
}

const createClosedError = (): Error =>
  otherError(GrpcStatus.CANCELLED, 'the subscription was closed before its first value loaded');

/** `for await` yields the current value, then the latest value after each change. */
export abstract class Live<T> extends EventEmitter<LiveEvents<T>> implements AsyncIterable<T>, Disposable {
  readonly #stop = new AbortController();
  readonly #closeSignals: readonly (AbortSignal | undefined)[];
  readonly #removeListeners: (() => void)[] = [];
  readonly #file: SnapshotCacheFile | undefined;
  readonly #prefixes: readonly string[];
  protected readonly tracker = new FreshnessTracker((freshness) => this.#onFreshnessChange(freshness));
  #state: LiveState<T> | undefined;
  /** Set while the keys do not produce a valid value. */
  #validationError: Error | undefined;
  /** Set while the keys cannot be read. */
  #readError: Error | undefined;
  /** Settles the promise that `start` awaits for the first value. */
  #firstValue: { resolve(): void; reject(error: Error): void } | undefined;
  readonly #changes = new Notifier();

  constructor(prefixes: readonly string[], closed: AbortSignal, options: LiveOptions) {
    super();
    this.#prefixes = prefixes;
    this.#file = options.snapshot === undefined ? undefined : new SnapshotCacheFile(options.snapshot);
    this.#closeSignals = [closed, options.signal];
  }

  /** Watches the prefixes until `signal` aborts, and calls `received` with each new state. */
  protected abstract follow(signal: AbortSignal): Promise<void>;
  /** Rejects if the keys do not produce a valid value. */
  protected abstract interpret(snapshot: Snapshot): T | Promise<T>;
  /** Whether this value should replace the saved snapshot that the application starts from. */
  protected isWorthSaving(_value: T): boolean {
    return true;
  }

  /** Whether `start` keeps waiting for the store after this error. */
  protected retriesStart(_error: Error): boolean {
    return false;
  }

  /** Makes a pending `start` fall back to the snapshot file, or else reject with `error`. */
  protected abandonStart(error: Error): void {
    this.#firstValue?.reject(error);
  }

  /** The latest valid value. It remains readable during outages and after `close`. */
  get value(): T {
    return this.#state!.value;
  }

  /** The store revision that the value reflects. */
  get revision(): number {
    return this.#state!.revision;
  }

  /** `snapshot` until the store has been reached. */
  get source(): 'store' | 'snapshot' {
    return this.#state!.source;
  }

  /** Why the value may be out of date: the store is unreachable, or the stored keys are invalid. */
  get problem(): Error | undefined {
    return this.#readError ?? this.#validationError;
  }

  /** Whether the store has recently confirmed that the value is up to date. */
  get freshness(): Freshness {
    return this.tracker.freshness;
  }

  /**
   * Resolves with this object once it has a value. If the store cannot provide a value, falls back to the snapshot
   * file, and rejects if that fails too.
   * @internal
   */
  async start(): Promise<this> {
    const first = new Promise<void>((resolve, reject) => {
      this.#firstValue = { resolve, reject };
    });
    if (this.#stop.signal.aborted) this.abandonStart(createClosedError());
    for (const signal of this.#closeSignals) this.#removeListeners.push(onAbort(signal, () => this.close()));
    void this.#run();
    try {
      await first;
    } catch (error) {
      await this.#restore(error as Error);
    }
    return this;
  }

  /** Yields the current value, then the latest value after each change. */
  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, void> {
    let seen: T | undefined;
    for (let isFirst = true; !this.#stop.signal.aborted; isFirst = false) {
      while (!isFirst && this.value === seen && !this.#stop.signal.aborted) await this.#changes.next();
      if (this.#stop.signal.aborted) return;
      seen = this.value;
      yield seen;
    }
  }

  /** Stops watching the store. The last value remains readable. */
  close(): void {
    if (this.#stop.signal.aborted) return;
    this.#stop.abort();
    this.tracker.close();
    for (const removeListener of this.#removeListeners) removeListener();
    this.abandonStart(createClosedError());
    this.#changes.notify();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /**
   * Applies a state without saving it to the snapshot file. If the state is invalid, keeps the last value and returns
   * the error.
   */
  protected async tried(snapshot: Snapshot): Promise<Error | undefined> {
    try {
      const value = await this.interpret(snapshot);
      if (this.#stop.signal.aborted) return undefined;
      this.#validationError = undefined;
      this.#publish({ value, revision: snapshot.revision, source: 'store' });
      return undefined;
    } catch (error) {
      return error as Error;
    }
  }

  /**
   * Returns false if the state is invalid. If there is no value yet, `fallback` is then called to find another initial
   * state.
   */
  protected async received(snapshot: Snapshot, fallback?: () => Promise<void>): Promise<boolean> {
    let isValid = false;
    try {
      const value = await this.interpret(snapshot);
      if (this.#stop.signal.aborted) return false;
      isValid = true;
      this.#validationError = undefined;
      this.#publish({ value, revision: snapshot.revision, source: 'store' });
      if (this.isWorthSaving(value) || (await this.readSnapshot()) === undefined) await this.saveSnapshot(snapshot);
    } catch (error) {
      await this.rejected(error as Error, fallback);
    }
    return isValid;
  }

  /** Keeps the last value. If there is none yet, calls `fallback` to find another initial state. */
  protected async rejected(reason: Error, fallback?: () => Promise<void>): Promise<void> {
    if (this.#state === undefined) await fallback?.();
    this.#fail(reason, 'invalid');
  }

  protected async saveSnapshot(snapshot: Snapshot): Promise<void> {
    await this.#file?.save(snapshot);
  }

  /** Resolves with undefined if there is no usable file. */
  protected async readSnapshot(): Promise<Snapshot | undefined> {
    return this.#file?.read(this.#prefixes).catch(() => undefined);
  }

  /** Changes the value locally, without an update from the store. */
  protected revise(value: T): void {
    if (this.#state !== undefined && !this.#stop.signal.aborted) this.#publish({ ...this.#state, value });
  }

  /** Returns the options for mirroring the keys. */
  protected mirrorOptions(signal: AbortSignal): TailOptions {
    return {
      signal,
      tracker: this.tracker,
      onError: (error) => this.#fail(error, 'unreadable'),
      onConfirmed: () => {
        if (this.freshness.state === 'current') this.#readError = undefined;
      },
    };
  }

  #onFreshnessChange(freshness: Freshness): void {
    // An unresponsive store raises no error, so create one here.
    if (freshness.state === 'stale' && this.#readError === undefined) {
      this.#fail(otherError(GrpcStatus.UNAVAILABLE, freshness.reason), 'unreadable');
    }
    process.nextTick(() => (this as EventEmitter).emit('freshness', freshness));
  }

  #fail(error: Error, kind: 'invalid' | 'unreadable'): void {
    if (this.#stop.signal.aborted) return;
    const isNew = this.problem?.message !== error.message;
    if (kind === 'invalid') this.#validationError = error;
    else this.#readError = error;
    if (this.#state === undefined && (kind === 'invalid' || !this.retriesStart(error))) this.abandonStart(error);
    if (isNew && this.#state !== undefined) this.#report(error);
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    const backoff = new Backoff();
    while (!signal.aborted) {
      try {
        await this.follow(signal);
      } catch (error) {
        if (!signal.aborted) this.tracker.fail(undefined, error);
        this.#fail(error as Error, 'unreadable');
      }
      await sleep(backoff.next(), signal);
    }
  }

  async #restore(reason: Error): Promise<void> {
    try {
      const snapshot = this.#stop.signal.aborted ? undefined : await this.#file?.read(this.#prefixes);
      if (snapshot !== undefined) {
        const value = await this.interpret(snapshot);
        // The store may have responded in the meantime.
        if (this.#state === undefined) this.#publish({ value, revision: snapshot.revision, source: 'snapshot' });
      }
    } catch (error) {
      reason.message += `; ${(error as Error).message}`;
    }
    if (this.#state === undefined) {
      this.close();
      throw reason;
    }
    if (this.problem !== undefined) this.#report(this.problem);
  }

  #publish(state: LiveState<T>): void {
    const previous = this.#state;
    const isSame = previous !== undefined && isDeepStrictEqual(previous.value, state.value);
    this.#state = isSame ? { ...state, value: previous.value } : state;
    this.#firstValue?.resolve();
    this.#firstValue = undefined;
    if (isSame) return;
    this.#changes.notify();
    // Deferred, so that an exception in a listener is not mistaken for a store error.
    if (previous !== undefined) process.nextTick(() => (this as EventEmitter).emit('change', state.value));
  }

  /**
   * Emits a process warning if there is no `problem` listener, so that outdated configuration does not go unnoticed.
   */
  #report(error: Error): void {
    process.nextTick(() => {
      const hasListener = (this as EventEmitter).emit('problem', error);
      if (!hasListener && !isTransient(error)) process.emitWarning(error.message, 'RosterWarning');
    });
  }
}

/**
 * Key source for a backend without revisions. Reads the backend, retries on failure, and publishes only actual changes.
 * Its revision is a counter of published changes.
 */

import type { Freshness } from '../../../client/mirror/freshness.ts';
import { RETRY_MAX_MS, RETRY_MIN_MS } from '../../../client/mirror/mirror.ts';
import { Notifier } from '../../../lib/async/notifier.ts';
import { Backoff, sleep } from '../../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import type { ChangeListener, KeySource, KeySourceOptions } from '../key-source.ts';
import { isCleanKey, KeyTree, type TreeChange } from '../key-tree.ts';
import { inAnyScope } from '../scope.ts';
import type { KeyBackend, ReadResult } from './backend.ts';

export class BackendKeySource implements KeySource {
  readonly tree = new KeyTree();
  readonly watching: boolean;
  readonly retainedKeys = 0;
  readonly #infersScopes: boolean;
  readonly #backend: KeyBackend;
  readonly #log: Logger;
  readonly #listeners = new Set<ChangeListener>();
  readonly #activity = new Notifier();
  readonly #stopped = new AbortController();
  #scopes: ReadonlySet<string> = new Set();
  /** Scopes covered by the last read; undefined before the first one. */
  #loadedScopes: ReadonlySet<string> | undefined;
  #revision = 0;
  /** The error message from the last read, if it failed. */
  #failure: string | undefined;
  #confirmedAt: Date | undefined;
  #isReadDue = false;
  #watchLoop: Promise<void> | undefined;
  #pendingRead: Promise<unknown> = Promise.resolve();

  constructor(backend: KeyBackend, log: Logger, options: KeySourceOptions) {
    this.#backend = backend;
    this.#log = log;
    this.watching = options.watch;
    this.#infersScopes = options.infersScopes ?? false;
  }

  get freshness(): Freshness | undefined {
    const confirmedAt = this.#confirmedAt;
    if (this.#failure !== undefined) return { state: 'stale', cause: 'failed', reason: this.#failure, confirmedAt };
    return confirmedAt && { state: 'current', confirmedAt };
  }

  get trouble(): string | undefined {
    return this.#failure && `cannot read the keys: files may be out of date (${this.#failure})`;
  }

  onChange(listener: ChangeListener): void {
    this.#listeners.add(listener);
  }

  setScopes(scopes: Iterable<string>, singleKeys: readonly string[] = []): void {
    const sorted = [...new Set([...scopes, ...singleKeys])].sort();
    if (sorted.length === this.#scopes.size && sorted.every((scope) => this.#scopes.has(scope))) return;
    this.#scopes = new Set(sorted);
    this.#loadedScopes &&= new Set([...this.#loadedScopes].filter((scope) => this.#isInScope(scope)));
    const dropped: TreeChange[] = [];
    for (const key of [...this.tree.keysUnder('')]) {
      const change = this.#isInScope(key) ? undefined : this.tree.delete(key);
      if (change !== undefined) dropped.push(change);
    }
    this.#publish(dropped);
    if (this.watching) this.#scheduleRead();
  }

  async refresh(signal: AbortSignal): Promise<void> {
    const scopes = [...this.#scopes];
    const reading = this.#pendingRead.then(() => this.#backend.read(scopes, signal));
    this.#pendingRead = reading.catch(() => {});
    try {
      this.#apply(await reading, scopes);
      this.#failure = undefined;
      this.#confirmedAt = new Date();
    } catch (error) {
      this.#failure = toErrorMessage(error);
      throw error;
    }
  }

  revisionOf(scopes: readonly string[]): number | undefined {
    const covered = scopes.every((scope) => this.#loadedScopes && inAnyScope(this.#loadedScopes, scope));
    return covered ? this.#revision : undefined;
  }

  async snapshot<T>(
    scopes: readonly string[],
    signal: AbortSignal,
    use: (tree: KeyTree, revision: number) => T,
  ): Promise<T> {
    for (;;) {
      signal.throwIfAborted();
      const revision = this.revisionOf(scopes);
      if (revision !== undefined) return use(this.tree, revision);
      if (this.watching || !this.#infersScopes) await this.#activity.next({ signal });
      else await this.refresh(signal);
    }
  }

  load(path: string, signal: AbortSignal): Promise<void> {
    return this.snapshot([path], signal, () => {});
  }

  async close(): Promise<void> {
    this.#stopped.abort();
    this.#activity.notify();
    // Close the backend first to abort any pending read.
    await this.#backend.close();
    await this.#watchLoop;
    await this.#pendingRead;
  }

  #isInScope(key: string): boolean {
    return inAnyScope(this.#scopes, key);
  }

  #scheduleRead(): void {
    this.#isReadDue = true;
    this.#watchLoop ??= this.#runWatchLoop();
    this.#activity.notify();
  }

  async #runWatchLoop(): Promise<void> {
    const { signal } = this.#stopped;
    this.#backend.watch(() => this.#scheduleRead());
    const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
    while (!signal.aborted) {
      if (!this.#isReadDue) {
        await this.#activity.next({ signal });
        continue;
      }
      this.#isReadDue = false;
      const previousFailure = this.#failure;
      try {
        await this.refresh(signal);
        backoff.reset();
      } catch (error) {
        if (signal.aborted) return;
        this.#isReadDue = true;
        const retryMs = backoff.next();
        // Log each error as a warning once, and repeats at debug level.
        const level = toErrorMessage(error) === previousFailure ? 'debug' : 'warn';
        this.#log[level]({ error: toErrorMessage(error), retryMs }, 'cannot read the keys; retrying');
        await sleep(retryMs, signal);
      }
    }
  }

  #apply({ whole, pairs }: ReadResult, scopes: readonly string[]): void {
    const changes: TreeChange[] = [];
    const record = (change: TreeChange | undefined) => change !== undefined && changes.push(change);
    for (const [key, value] of pairs) {
      if (value === undefined) record(this.tree.delete(key));
      else if (isCleanKey(key) && this.#isInScope(key)) record(this.tree.set(key, value));
    }
    if (whole) {
      for (const key of [...this.tree.keysUnder('')]) if (!pairs.has(key)) record(this.tree.delete(key));
    }
    // A scope may have been dropped during the read.
    this.#loadedScopes = new Set(scopes.filter((scope) => this.#isInScope(scope)));
    this.#publish(changes);
    this.#activity.notify();
  }

  #publish(changes: readonly TreeChange[]): void {
    if (changes.length === 0) return;
    this.#revision++;
    for (const listener of this.#listeners) listener(changes, this.#revision);
  }
}

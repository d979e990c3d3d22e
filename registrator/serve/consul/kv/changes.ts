/**
 * Tracks recent changes under a store prefix. All blocking queries share one watch, which starts with the first query.
 * Values are not cached: a query reads them after a change.
 */
import { keyBytes, prefixRange } from '../../../../client/kv/key.ts';
import type { KeyCalls } from '../../../../client/kv/key-calls.ts';
import type { Freshness, FreshnessTracker } from '../../../../client/mirror/freshness.ts';
import { mirror } from '../../../../client/mirror/mirror.ts';
import { trackFreshness } from '../../../../client/mirror/report.ts';
import { byteStringToUtf8 } from '../../../../core/util/bytes.ts';
import { onAbort, sleep } from '../../../../lib/async/wait.ts';
import type { Logger } from '../../../../lib/log/log.ts';
import { RequestError } from '../../../request-error.ts';
import type { KeySelector } from '../access/transactions.ts';
import { confirmRevision } from '../protocol/quorum.ts';
import { CONFIRM_INTERVAL_MS, Watchdog } from './watchdog.ts';

/** Number of recent changes to retain. */
export const CHANGES_MAX = 10_000;

/** A change to a span. If `isKnown` is false, the history has a gap and the span may or may not have changed. */
interface Change {
  readonly revision: number;
  readonly isKnown: boolean;
}

interface Waiter extends KeySelector {
  readonly index: number;
  /** Called with no argument when the agent stops. */
  readonly wake: (change?: Change) => void;
  readonly fail: () => void;
}

export class ChangeTracker {
  readonly #client: KeyCalls;
  readonly #root: string;
  readonly #log: Logger;
  readonly #stop = new AbortController();
  readonly #watchdog: Watchdog;
  #runLoop: Promise<void> | undefined;
  readonly #tracker: FreshnessTracker;
  /** The history is complete after this revision. Undefined until the watch starts. */
  #historyStartRevision: number | undefined;
  /** The store has reached at least this revision. */
  #knownRevision = 0;
  #isChecking = false;
  #hasSeenReset = false;
  #changes: { key: string; revision: number }[] = [];
  readonly #waiters = new Set<Waiter>();

  /** `reader` is the name used in logs and metrics. */
  constructor(client: KeyCalls, root: string, reader: string, log: Logger) {
    this.#client = client;
    this.#root = root;
    this.#log = log;
    this.#tracker = trackFreshness(reader, log);
    this.#watchdog = new Watchdog({ hasWaiters: () => this.#waiters.size > 0, failWaiters: () => this.#failWaiters() });
  }

  /** Undefined before the first blocking query. */
  get freshness(): Freshness | undefined {
    return this.#runLoop && this.#tracker.freshness;
  }

  /** True from when the waiters are failed because the quorum is unreachable until it is reachable again. */
  get isQuorumLost(): boolean {
    const { freshness } = this.#tracker;
    const isReachable = freshness.state === 'stale' && ['rejected', 'lagging'].includes(freshness.cause);
    return this.#watchdog.isOverdue && !isReachable;
  }

  /**
   * Resolves to the revision of the change once the span may have changed after revision `index`. Resolves to undefined
   * after `timeoutMs` or when `signal` aborts. Rejects with a {@link RequestError} if the agent cannot confirm that its
   * watch is current.
   */
  async waitForChange(
    span: KeySelector,
    index: number,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<number | undefined> {
    this.#runLoop ??= this.#run();
    const endMs = performance.now() + timeoutMs;
    for (let from = index; ;) {
      const change = await this.#waitForNext(span, from, endMs - performance.now(), signal);
      if (change === undefined || change.isKnown || span.isPrefix) return change?.revision;
      // A key's index can be much older than the retained history, so check the key itself.
      const { kvs, header } = await this.#client.range({ key: keyBytes(span.key), keys_only: true }, { signal });
      if (kvs[0] === undefined || kvs[0].mod_revision !== index) return change.revision;
      from = header!.revision;
    }
  }

  async #waitForNext(
    span: KeySelector,
    index: number,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<Change | undefined> {
    const known = this.#findLastChange(span, index);
    if (known !== undefined) return known;
    const limit = new AbortController();
    let found: Change | undefined;
    let hasFailed = false;
    const waiter = {
      ...span,
      index,
      wake: (change?: Change): void => {
        found ??= change;
        limit.abort();
      },
      fail: (): void => {
        hasFailed = true;
        limit.abort();
      },
    };
    this.#waiters.add(waiter);
    this.#watchdog.arm();
    if (index > this.#knownRevision) void this.#wakePreRestoreWaiters();
    const unsubscribe = onAbort(signal, () => limit.abort());
    await sleep(timeoutMs, limit.signal);
    unsubscribe();
    this.#waiters.delete(waiter);
    if (hasFailed) throw new RequestError(500, 'No cluster leader');
    return found;
  }

  /**
   * After a restore, an index beyond the store's revision belongs to the old history, and no change would ever wake its
   * query. Without a restore, such a query keeps waiting, as in Consul.
   */
  async #wakePreRestoreWaiters(): Promise<void> {
    if (this.#isChecking || !this.#hasSeenReset) return;
    this.#isChecking = true;
    const { signal } = this.#stop;
    for (;;) {
      const ahead = [...this.#waiters].filter(({ index }) => index > this.#knownRevision);
      const revision = ahead.length === 0 ? undefined : await confirmRevision(this.#client, this.#root, { signal });
      // If the store is unavailable, the watchdog fails the queries.
      if (typeof revision !== 'number') break;
      this.#knownRevision = Math.max(this.#knownRevision, revision);
      for (const waiter of ahead.filter(({ index }) => index > revision)) {
        this.#waiters.delete(waiter);
        waiter.wake({ revision, isKnown: true });
      }
    }
    this.#isChecking = false;
  }

  #failWaiters(): void {
    const fields = { prefix: this.#root, queries: this.#waiters.size };
    this.#log.warn(fields, 'cannot confirm that the watch is up to date; blocking queries will return an error');
    for (const { fail } of this.#waiters) fail();
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.#watchdog.stop();
    this.#tracker.close();
    for (const { wake } of this.#waiters) wake();
    await this.#runLoop;
  }

  #findLastChange(span: KeySelector, index: number): Change | undefined {
    if (this.#historyStartRevision === undefined) return undefined;
    if (index < this.#historyStartRevision)
      return { revision: this.#changes.at(-1)?.revision ?? this.#historyStartRevision, isKnown: false };
    for (let at = this.#changes.length - 1; at >= 0; at--) {
      const { key, revision } = this.#changes[at]!;
      if (revision <= index) return undefined;
      if (covers(span, key)) return { revision, isKnown: true };
    }
    return undefined;
  }

  async #run(): Promise<void> {
    const updates = mirror(this.#client, prefixRange(this.#root), {
      signal: this.#stop.signal,
      tracker: this.#tracker,
      keysOnly: 'all',
      onConfirmed: () => this.#watchdog.confirm(),
      heartbeatIntervalMs: () => (this.#waiters.size > 0 || this.#watchdog.isOverdue ? CONFIRM_INTERVAL_MS : undefined),
    });
    for await (const update of updates) {
      if (update.kind === 'list') this.#restart(update.revision, update.cause === 'reset');
      if (update.kind !== 'events') continue;
      this.#recordChanges(
        update.events.map(({ kv }) => byteStringToUtf8(kv.key)),
        update.revision,
      );
    }
  }

  /** Discards the history before `revision`. */
  #restart(revision: number, isReset: boolean): void {
    this.#changes = [];
    this.#historyStartRevision = revision;
    this.#knownRevision = revision;
    this.#hasSeenReset ||= isReset;
    for (const { index, wake } of this.#waiters) if (isReset || index < revision) wake({ revision, isKnown: isReset });
  }

  #recordChanges(keys: string[], revision: number): void {
    this.#knownRevision = Math.max(this.#knownRevision, revision);
    for (const key of keys) this.#changes.push({ key, revision });
    if (this.#changes.length > 2 * CHANGES_MAX) {
      const dropped = this.#changes.splice(0, this.#changes.length - CHANGES_MAX);
      this.#historyStartRevision = dropped.at(-1)!.revision;
    }
    keys.sort();
    for (const waiter of this.#waiters) {
      if (revision > waiter.index && coversAny(waiter, keys)) waiter.wake({ revision, isKnown: true });
    }
  }
}

/** Uses binary search, so that deleting a large tree does not compare every key with every query. */
function coversAny(span: KeySelector, sorted: readonly string[]): boolean {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (sorted[middle]! < span.key) low = middle + 1;
    else high = middle;
  }
  return low < sorted.length && covers(span, sorted[low]!);
}

function covers({ key, isPrefix }: KeySelector, changed: string): boolean {
  return isPrefix ? changed.startsWith(key) : changed === key;
}

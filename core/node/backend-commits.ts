/**
 * Decides when to commit the state machine to the backend, and how much of the log to drop afterward. At most one
 * commit is in flight at a time.
 */
import { measureEntry } from '../raft/log.ts';
import type { Raft } from '../raft/raft.ts';
import { assert } from '../util/assert.ts';
import type { NodeDeps, NodeLimits } from './deps.ts';
import { toBackendError } from './failures.ts';
import type { NodeLifecycle } from './lifecycle.ts';

/**
 * While requests are being served, a commit for background work is delayed by `factor` times the duration of the last
 * commit, clamped to these bounds, so that the WAL gets most of the disk time.
 */
const BACKGROUND_COMMIT_DELAY = { factor: 3, minMs: 10, maxMs: 200 } as const;

type CommitDeps = Pick<NodeDeps, 'machine' | 'wal' | 'clock' | 'scheduleIdle'>;

export class BackendCommits {
  /** Called after a commit completes and the log is trimmed. */
  onDone: (() => void) | undefined;
  /** Entries after this index are still needed by a member that is catching up. */
  floorIndex: () => number = () => Number.POSITIVE_INFINITY;
  readonly #limits: NodeLimits;
  readonly #deps: CommitDeps;
  readonly #raft: Raft;
  readonly #lifecycle: NodeLifecycle;
  /** The state is durable up to this entry. */
  #durableIndex: number;
  /** The log is released up to this entry. */
  #releasedIndex: number;
  #inFlight = false;
  /** True while a snapshot is about to replace the state. Blocks commits until it is installed. */
  #paused = false;
  #onQuiesced: (() => void) | undefined;
  #waiters: { index: number; done: () => void }[] = [];
  #ticks = 0;
  #lastCommitDurationMs = 0;
  #isScheduled = false;
  /** Size of the applied entries that were dropped from memory but are not yet durable in the backend. */
  #evictedBytes = 0;
  /** `logBytes` after the last commit. */
  #trimmedBytes: number;
  #appliedAtTick: number;
  #appliedAtPreviousTick: number;

  constructor(limits: NodeLimits, deps: CommitDeps, raft: Raft, life: NodeLifecycle) {
    this.#limits = limits;
    this.#deps = deps;
    this.#raft = raft;
    this.#lifecycle = life;
    this.#durableIndex = deps.machine.appliedIndex;
    this.#releasedIndex = raft.log.firstIndex - 1;
    this.#trimmedBytes = raft.log.bytes;
    this.#appliedAtTick = this.#durableIndex;
    this.#appliedAtPreviousTick = this.#durableIndex;
  }

  /** Size of the entries that are not yet durable in the backend or are retained for followers. */
  get logBytes(): number {
    return this.#raft.log.bytes + this.#evictedBytes;
  }

  /** Called on every tick. Starts a commit if one is due. */
  tick(): void {
    const { machine } = this.#deps;
    this.#appliedAtPreviousTick = this.#appliedAtTick;
    this.#appliedAtTick = machine.appliedIndex;
    if (this.#deps.wal.isOutOfSpace) this.#freeLog();
    const { commitTicks, tickCommitWrites, tickCommitBytes } = this.#limits;
    if (++this.#ticks < commitTicks && !this.#exceedsPendingThreshold(tickCommitWrites, tickCommitBytes)) return;
    this.#ticks = 0;
    // No-op entries cause no writes, but the log space they occupy must still be released eventually.
    const isBehind = machine.appliedIndex - this.#durableIndex >= this.#limits.commitWritesMax;
    if (machine.pendingWrites > 0 || isBehind) this.#commit();
  }

  /** WAL files can be reused once their contents are in the database. */
  #freeLog(): void {
    if (this.#deps.machine.appliedIndex > this.#durableIndex) this.#commit();
    else if (!this.#inFlight && !this.#paused) this.#trim();
  }

  /** Called after entries are applied. Commits immediately if the backend is far behind. */
  onApplied(): void {
    const { machine } = this.#deps;
    if (this.#raft.isSoleMember) {
      // Entries that stay in memory until the next commit cause full garbage collections.
      const bytesBefore = this.#raft.log.bytes;
      this.#raft.compact(machine.appliedIndex);
      this.#evictedBytes += bytesBefore - this.#raft.log.bytes;
    }
    if (this.#exceedsPendingThreshold(this.#limits.commitWritesMax, this.#limits.commitBytesMax)) this.#commit();
  }

  /** Whether at least `writes` writes or `bytes` bytes of log are waiting to be committed. */
  #exceedsPendingThreshold(writes: number, bytes: number): boolean {
    const { pendingWrites, pendingRemovals } = this.#deps.machine;
    return pendingWrites - pendingRemovals >= writes || this.logBytes - this.#trimmedBytes >= bytes;
  }

  /** Called after background work makes progress, since it may need a commit to continue. */
  onWorkProgress(): void {
    const { commitWish } = this.#deps.machine;
    if (commitWish === 'due' && this.#isBusy) this.#scheduleDelayedCommit();
    else if (commitWish !== 'none') this.#commit();
  }

  #scheduleDelayedCommit(): void {
    if (this.#isScheduled || this.#inFlight) return;
    this.#isScheduled = true;
    const delayMs = Math.min(
      Math.max(BACKGROUND_COMMIT_DELAY.factor * this.#lastCommitDurationMs, BACKGROUND_COMMIT_DELAY.minMs),
      BACKGROUND_COMMIT_DELAY.maxMs,
    );
    this.#deps.scheduleIdle(() => {
      this.#isScheduled = false;
      if (this.#lifecycle.isRunning && this.#deps.machine.pendingRemovals > 0) this.#commit();
    }, delayMs);
  }

  /** Whether any entries have been applied since the second-to-last tick. */
  get #isBusy(): boolean {
    return this.#deps.machine.appliedIndex > this.#appliedAtPreviousTick;
  }

  /** Calls `done` asynchronously once the state is durable up to applied entry `index`. */
  whenDurable(index: number, done: () => void): void {
    this.#waiters.push({ index, done });
    this.#commit();
  }

  /** Calls `run` once no commit is in flight, and blocks commits until `resume`. */
  pause(run: () => void): void {
    this.#paused = true;
    if (this.#inFlight) this.#onQuiesced = run;
    else run();
  }

  /** Resumes commits after a snapshot has replaced the state, which is now durable up to `index`. */
  resume(index: number): void {
    this.#paused = false;
    this.#durableIndex = this.#releasedIndex = index;
    this.#commit();
  }

  /**
   * Returns true if all applied entries are durable. Otherwise ensures that a commit is underway; `onDone` fires when
   * it completes.
   */
  finish(): boolean {
    const { machine } = this.#deps;
    if (!this.#inFlight && machine.pendingWrites === 0 && machine.appliedIndex === this.#durableIndex) return true;
    this.#commit();
    return false;
  }

  #commit(): void {
    if (this.#inFlight || this.#paused) return;
    this.#inFlight = true;
    const startMs = this.#deps.clock.nowMs();
    const evictedBytes = this.#evictedBytes;
    const index = this.#deps.machine.appliedIndex;
    this.#deps.machine.commit((error) => {
      this.#inFlight = false;
      if (error !== undefined) {
        this.#lifecycle.fail(toBackendError(error));
        return;
      }
      this.#lastCommitDurationMs = this.#deps.clock.nowMs() - startMs;
      this.#durableIndex = index;
      this.#evictedBytes -= evictedBytes;
      const onQuiesced = this.#onQuiesced;
      this.#onQuiesced = undefined;
      if (onQuiesced === undefined) this.#trim();
      this.#trimmedBytes = this.logBytes;
      this.#notifyWaiters();
      this.onWorkProgress();
      onQuiesced?.();
      this.onDone?.();
    });
  }

  #notifyWaiters(): void {
    if (this.#waiters.length === 0) return;
    const ready = this.#waiters.filter(({ index }) => index <= this.#durableIndex);
    this.#waiters = this.#waiters.filter(({ index }) => index > this.#durableIndex);
    for (const { done } of ready) done();
    if (this.#waiters.length > 0) this.#commit();
  }

  /**
   * Drops log entries covered by the durable state, except those that a slightly lagging follower may need. More are
   * retained, up to a limit, for a follower that is catching up, because a busy leader would otherwise send it one
   * snapshot after another. Nothing is retained if there are no followers, or while the WAL has no room for another
   * file, so that files can be reused.
   */
  #trim(): void {
    const { log } = this.#raft;
    if (this.#deps.wal.isOutOfSpace || this.#raft.isSoleMember) {
      this.#releaseLog(this.#durableIndex);
      return;
    }
    const { catchupEntries, catchupBytesMax, followerBytesMax } = this.#limits;
    let upTo = Math.max(log.firstIndex - 1, this.#durableIndex - catchupEntries);
    let bytes = log.bytes;
    for (let index = log.firstIndex; index <= upTo; index++) bytes -= measureEntry(log.entry(index));
    while (bytes > catchupBytesMax && upTo < this.#durableIndex) bytes -= measureEntry(log.entry(++upTo));
    const floor = this.floorIndex();
    for (; upTo > floor && upTo >= log.firstIndex; upTo--) {
      bytes += measureEntry(log.entry(upTo));
      if (bytes > followerBytesMax) break;
    }
    // While this member was the only one, it dropped entries from memory before their effects were durable.
    this.#releaseLog(Math.min(upTo, this.#durableIndex));
  }

  #releaseLog(upTo: number): void {
    assert(upTo <= this.#durableIndex, 'node: entries after the durable state are still needed');
    if (upTo <= this.#releasedIndex) return;
    this.#releasedIndex = upTo;
    this.#raft.compact(upTo);
    this.#deps.wal.release(upTo);
  }
}

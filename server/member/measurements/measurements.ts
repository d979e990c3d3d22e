/**
 * Collects this member's metrics: disk latency, request stages and event loop lag. Stores plain numbers for /metrics to
 * read.
 */
import type { NodeDeps, NodeObserver, NodeWal, SnapshotPhase } from '../../../core/node/deps.ts';
import { DurationHistogram } from './duration-histogram.ts';
import { SnapshotTransferMetrics, type TransferDirection } from './snapshot-transfers.ts';

/** Interval at which event loop lag is sampled. */
const LOOP_INTERVAL_MS = 100;
/** Maximum number of log writes tracked concurrently for commit latency. Additional writes are not measured. */
export const TRACKED_WRITES_MAX = 256;

/** etcd's disk buckets range from 1 ms to 8 s. These start lower, because good disks are faster than that. */
const createDiskHistogram = () => DurationHistogram.exponential(0.125, 17);
const createStageHistogram = () => DurationHistogram.exponential(0.05, 21);

export class Measurements {
  /** Durations of durable writes to the log. */
  readonly walWrite = createDiskHistogram();
  walWriteBytes = 0;
  readonly backendCommit = createDiskHistogram();
  /** TTLs of granted leases. Values are in seconds, although the histogram labels them as milliseconds. */
  readonly leaseTtl = DurationHistogram.exponential(1, 24);
  /** Compaction durations, measured until the last row is removed. */
  readonly compaction = DurationHistogram.exponential(100, 14);
  /** When the last compaction finished, in Unix milliseconds, or 0 if there has been none. */
  compactedAtMs = 0;
  #compactionStartedAtMs: number | undefined;
  readonly loopLag = DurationHistogram.exponential(1, 13);
  /** See {@link WriteStages}. */
  readonly stages: WriteStages;
  /** Number of heartbeats that this member sent, as leader, late enough for followers to have missed one. */
  lateHeartbeats = 0;
  #lastTickMs: number | undefined;
  #lagTimer: NodeJS.Timeout | undefined;

  constructor(options: StageOptions) {
    this.stages = new WriteStages(options);
  }

  recordWalWrite(ms: number, bytes: number): void {
    this.walWrite.observe(ms);
    this.walWriteBytes += bytes;
  }

  /** A compaction that begins during another one is counted as part of it. */
  setCompacting(inProgress: boolean): void {
    const nowMs = performance.now();
    if (inProgress) this.#compactionStartedAtMs ??= nowMs;
    else if (this.#compactionStartedAtMs !== undefined) {
      this.compaction.observe(nowMs - this.#compactionStartedAtMs);
      this.#compactionStartedAtMs = undefined;
      this.compactedAtMs = Date.now();
    }
  }

  /** Must be called at every tick, which should happen every `intervalMs`. */
  recordTick(intervalMs: number, isLeader: boolean): void {
    const nowMs = performance.now();
    const late = this.#lastTickMs !== undefined && nowMs - this.#lastTickMs > 2 * intervalMs;
    if (late && isLeader) this.lateHeartbeats++;
    this.#lastTickMs = nowMs;
  }

  /** Samples event loop lag until `close` is called. */
  start(): void {
    let dueMs = performance.now() + LOOP_INTERVAL_MS;
    this.#lagTimer = setInterval(() => {
      const nowMs = performance.now();
      this.loopLag.observe(Math.max(0, nowMs - dueMs));
      dueMs = nowMs + LOOP_INTERVAL_MS;
    }, LOOP_INTERVAL_MS);
    this.#lagTimer.unref();
  }

  close(): void {
    clearInterval(this.#lagTimer);
  }
}

/** A batch that took longer than the limit to apply. */
export interface SlowApply {
  readonly tookMs: number;
  readonly lastIndex: number;
}

export interface StageOptions {
  /** Batches that take longer than this to apply are reported. 0 disables reporting. */
  readonly slowApplyMs: number;
  readonly onSlowApply: (slow: SlowApply) => void;
}

/** A write to the log whose entries have not been applied yet. */
interface TrackedWrite {
  readonly index: number;
  readonly startedAtMs: number;
}

/**
 * Measures the stages of each write batch: `turn` (waiting for the event loop), `log` (writing the log), `commit`
 * (replicating to a quorum), `apply`, and `answer` (responding to clients).
 */
export class WriteStages implements NodeObserver {
  readonly turn = createStageHistogram();
  readonly log = createStageHistogram();
  /** From the start of the write to the start of apply. Includes `log`, which runs in parallel with replication. */
  readonly commit = createStageHistogram();
  readonly apply = createStageHistogram();
  readonly answer = createStageHistogram();
  slowApplies = 0;
  readonly snapshots = new SnapshotTransferMetrics();
  readonly #options: StageOptions;
  readonly #trackedWrites: TrackedWrite[] = [];
  #lastIndex = 0;
  #applyStartedMs = 0;
  #appliedAtMs = 0;

  constructor(options: StageOptions) {
    this.#options = options;
  }

  /** Returns an instrumented copy of `deps`. */
  observe(deps: NodeDeps): NodeDeps {
    return {
      ...deps,
      wal: this.#observeWal(deps.wal),
      schedule: (run) => {
        const beganMs = performance.now();
        deps.schedule(() => {
          this.turn.observe(performance.now() - beganMs);
          run();
        });
      },
      observer: this,
    };
  }

  applying(lastIndex: number): void {
    const nowMs = performance.now();
    this.#applyStartedMs = nowMs;
    this.#lastIndex = lastIndex;
    const tracked = this.#trackedWrites;
    while (tracked.length > 0 && tracked[0]!.index <= lastIndex)
      this.commit.observe(nowMs - tracked.shift()!.startedAtMs);
  }

  applied(): void {
    this.#appliedAtMs = performance.now();
    const tookMs = this.#appliedAtMs - this.#applyStartedMs;
    this.apply.observe(tookMs);
    const { slowApplyMs, onSlowApply } = this.#options;
    if (slowApplyMs === 0 || tookMs <= slowApplyMs) return;
    this.slowApplies++;
    onSlowApply({ tookMs: Math.round(tookMs), lastIndex: this.#lastIndex });
  }

  responded(): void {
    this.answer.observe(performance.now() - this.#appliedAtMs);
  }

  snapshot(direction: TransferDirection, peer: bigint, phase: SnapshotPhase): void {
    this.snapshots.observe(direction, peer, phase);
  }

  #observeWal(wal: NodeWal): NodeWal {
    return {
      get isOutOfSpace() {
        return wal.isOutOfSpace;
      },
      append: (entries, hardState, done) => {
        const beganMs = performance.now();
        if (entries.length > 0) this.#track(entries[0]!.index, entries.at(-1)!.index, beganMs);
        wal.append(entries, hardState, (error) => {
          this.log.observe(performance.now() - beganMs);
          done(error);
        });
      },
      reset: (index, term, hardState, done) => {
        // A snapshot has replaced the earlier entries, so they will never be applied.
        this.#trackedWrites.length = 0;
        wal.reset(index, term, hardState, done);
      },
      release: (index) => wal.release(index),
      close: (done) => wal.close(done),
    };
  }

  #track(firstIndex: number, index: number, beganMs: number): void {
    const tracked = this.#trackedWrites;
    // Drop tracked writes that a new leader has overwritten.
    while (tracked.length > 0 && tracked.at(-1)!.index >= firstIndex) tracked.pop();
    if (tracked.length < TRACKED_WRITES_MAX) tracked.push({ index, startedAtMs: beganMs });
  }
}

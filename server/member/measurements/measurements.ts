/**
 * Collects this member's metrics: disk latency, request stages and event loop lag. Stores plain numbers for /metrics to
 * read.
 */
import type { NodeObserver, NodeWal, SnapshotPhase, World } from '../../../core/node/world.ts';
import { DurationHistogram } from './duration-histogram.ts';
import { SnapshotTransfers, type TransferWay } from './snapshot-transfers.ts';

/** Interval at which event loop lag is sampled. */
const LOOP_INTERVAL_MS = 100;
/** Maximum number of log writes tracked concurrently for commit latency. Additional writes are not measured. */
export const FOLLOWED_MAX = 256;

/** etcd's disk buckets range from 1 ms to 8 s. These start lower, because good disks are faster than that. */
const disk = () => DurationHistogram.doubling(0.125, 17);
const stage = () => DurationHistogram.doubling(0.05, 21);

export class Measurements {
  /** Durations of durable writes to the log. */
  readonly walWrite = disk();
  walWriteBytes = 0;
  readonly backendCommit = disk();
  /** TTLs of granted leases. Values are in seconds, although the histogram labels them as milliseconds. */
  readonly leaseTtl = DurationHistogram.doubling(1, 24);
  /** Compaction durations, measured until the last row is removed. */
  readonly compaction = DurationHistogram.doubling(100, 14);
  /** When the last compaction finished, in Unix milliseconds, or 0 if there has been none. */
  compactedAtMs = 0;
  #compactingSinceMs: number | undefined;
  readonly loopLag = DurationHistogram.doubling(1, 13);
  /** See {@link Stages}. */
  readonly stages: Stages;
  /** Number of heartbeats that this member sent, as leader, late enough for followers to have missed one. */
  lateHeartbeats = 0;
  #tickedMs: number | undefined;
  #lagTimer: NodeJS.Timeout | undefined;

  constructor(options: StageOptions) {
    this.stages = new Stages(options);
  }

  walWritten(ms: number, bytes: number): void {
    this.walWrite.observe(ms);
    this.walWriteBytes += bytes;
  }

  /** A compaction that begins during another one is counted as part of it. */
  compacting(underWay: boolean): void {
    const nowMs = performance.now();
    if (underWay) this.#compactingSinceMs ??= nowMs;
    else if (this.#compactingSinceMs !== undefined) {
      this.compaction.observe(nowMs - this.#compactingSinceMs);
      this.#compactingSinceMs = undefined;
      this.compactedAtMs = Date.now();
    }
  }

  /** Must be called at every tick, which should happen every `intervalMs`. */
  ticked(intervalMs: number, leads: boolean): void {
    const nowMs = performance.now();
    const late = this.#tickedMs !== undefined && nowMs - this.#tickedMs > 2 * intervalMs;
    if (late && leads) this.lateHeartbeats++;
    this.#tickedMs = nowMs;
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
interface Followed {
  readonly index: number;
  readonly beganMs: number;
}

/**
 * Measures the stages of each write batch: `turn` (waiting for the event loop), `log` (writing the log), `commit`
 * (replicating to a quorum), `apply`, and `answer` (responding to clients).
 */
export class Stages implements NodeObserver {
  readonly turn = stage();
  readonly log = stage();
  /** From the start of the write to the start of apply. Includes `log`, which runs in parallel with replication. */
  readonly commit = stage();
  readonly apply = stage();
  readonly answer = stage();
  slowApplies = 0;
  readonly snapshots = new SnapshotTransfers();
  readonly #options: StageOptions;
  readonly #followed: Followed[] = [];
  #lastIndex = 0;
  #pageBeganMs = 0;
  #appliedMs = 0;

  constructor(options: StageOptions) {
    this.#options = options;
  }

  /** Returns an instrumented copy of `deps`. */
  observe(world: World): World {
    return {
      ...world,
      wal: this.#observeWal(world.wal),
      schedule: (run) => {
        const beganMs = performance.now();
        world.schedule(() => {
          this.turn.observe(performance.now() - beganMs);
          run();
        });
      },
      observer: this,
    };
  }

  applying(lastIndex: number): void {
    const nowMs = performance.now();
    this.#pageBeganMs = nowMs;
    this.#lastIndex = lastIndex;
    const followed = this.#followed;
    while (followed.length > 0 && followed[0]!.index <= lastIndex)
      this.commit.observe(nowMs - followed.shift()!.beganMs);
  }

  applied(): void {
    this.#appliedMs = performance.now();
    const tookMs = this.#appliedMs - this.#pageBeganMs;
    this.apply.observe(tookMs);
    const { slowApplyMs, onSlowApply } = this.#options;
    if (slowApplyMs === 0 || tookMs <= slowApplyMs) return;
    this.slowApplies++;
    onSlowApply({ tookMs: Math.round(tookMs), lastIndex: this.#lastIndex });
  }

  answered(): void {
    this.answer.observe(performance.now() - this.#appliedMs);
  }

  snapshot(way: TransferWay, peer: bigint, phase: SnapshotPhase): void {
    this.snapshots.observe(way, peer, phase);
  }

  #observeWal(wal: NodeWal): NodeWal {
    return {
      get lacksSpace() {
        return wal.lacksSpace;
      },
      append: (entries, hardState, done) => {
        const beganMs = performance.now();
        if (entries.length > 0) this.#follow(entries[0]!.index, entries.at(-1)!.index, beganMs);
        wal.append(entries, hardState, (error) => {
          this.log.observe(performance.now() - beganMs);
          done(error);
        });
      },
      reset: (index, term, hardState, done) => {
        // A snapshot has replaced the earlier entries, so they will never be applied.
        this.#followed.length = 0;
        wal.reset(index, term, hardState, done);
      },
      release: (index) => wal.release(index),
      close: (done) => wal.close(done),
    };
  }

  #follow(firstIndex: number, index: number, beganMs: number): void {
    const followed = this.#followed;
    // Drop tracked writes that a new leader has overwritten.
    while (followed.length > 0 && followed.at(-1)!.index >= firstIndex) followed.pop();
    if (followed.length < FOLLOWED_MAX) followed.push({ index, beganMs });
  }
}

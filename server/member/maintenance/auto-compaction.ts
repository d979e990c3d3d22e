/**
 * Auto-compaction: the leader proposes compactions according to --auto-compaction-retention, on the same schedule as
 * etcd, or earlier when the space quota is nearly exhausted. Every member then removes the history incrementally
 * (core/mvcc/compaction.ts).
 */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import type { Node } from '../../../core/node/node.ts';
import type { Logger } from '../../config/log.ts';
import type { Retention } from '../../config/retention.ts';
import { HISTORY_RATIO_MIN } from './quota-compaction.ts';

/** etcd: v3compactor.revInterval. */
export const REVISION_INTERVAL_MS = 5 * 60_000;
/** For longer periods, etcd compacts once an hour. */
const PERIOD_INTERVAL_MS_MAX = 3_600_000;
const SAMPLES_PER_INTERVAL = 10;
/** Fraction of the space quota above which history is compacted ahead of the retention schedule. */
export const PRESSURE_RATIO = 0.6;

/** Decides when to compact, and up to which revision. */
export interface Schedule {
  /** Polled frequently. Returns the revision to compact now, if any. Only the leader (`isLeader`) compacts. */
  due(nowMs: number, revision: number, isLeader: boolean): number | undefined;
  /** Called once the returned `revision` has been compacted. */
  markCompacted(nowMs: number, revision: number): void;
}

/** Samples the current revision and compacts up to the sample taken one period ago (etcd: v3compactor.Periodic). */
export class PeriodicSchedule implements Schedule {
  readonly #periodMs: number;
  readonly #intervalMs: number;
  readonly #sampleIntervalMs: number;
  readonly #samplesMax: number;
  /** Oldest first. */
  readonly #samples: number[] = [];
  #nextSampleMs: number;
  #lastCompactionMs: number;
  #lastRevision = 0;
  #isFirstCompaction = true;

  constructor(periodMs: number, nowMs: number) {
    this.#periodMs = periodMs;
    this.#intervalMs = Math.min(periodMs, PERIOD_INTERVAL_MS_MAX);
    this.#sampleIntervalMs = this.#intervalMs / SAMPLES_PER_INTERVAL;
    this.#samplesMax = Math.floor(periodMs / this.#sampleIntervalMs) + 1;
    this.#nextSampleMs = nowMs;
    this.#lastCompactionMs = nowMs;
  }

  due(nowMs: number, revision: number, isLeader: boolean): number | undefined {
    if (nowMs < this.#nextSampleMs) return undefined;
    const oldest = this.#samples[0];
    // After a long suspension, take one sample instead of making up for all the missed ones.
    this.#nextSampleMs = Math.max(this.#nextSampleMs + this.#sampleIntervalMs, nowMs);
    this.#samples.push(revision);
    if (this.#samples.length > this.#samplesMax) this.#samples.shift();
    const waitMs = this.#isFirstCompaction ? this.#periodMs : this.#intervalMs;
    if (!isLeader || oldest === undefined || nowMs - this.#lastCompactionMs < waitMs) return undefined;
    return oldest === this.#lastRevision ? undefined : oldest;
  }

  markCompacted(nowMs: number, revision: number): void {
    this.#isFirstCompaction = false;
    this.#lastCompactionMs = nowMs;
    this.#lastRevision = revision;
  }
}

/** Every five minutes, compacts all but the newest `revisions` (etcd: v3compactor.Revision). */
export class RevisionSchedule implements Schedule {
  readonly #retainedRevisions: number;
  #nextCompactionMs: number;
  #lastRevision = 0;

  constructor(revisions: number, nowMs: number) {
    this.#retainedRevisions = revisions;
    this.#nextCompactionMs = nowMs + REVISION_INTERVAL_MS;
  }

  due(nowMs: number, revision: number, isLeader: boolean): number | undefined {
    if (nowMs < this.#nextCompactionMs) return undefined;
    this.#nextCompactionMs = nowMs + REVISION_INTERVAL_MS;
    const target = revision - this.#retainedRevisions;
    return isLeader && target > 0 && target !== this.#lastRevision ? target : undefined;
  }

  markCompacted(_nowMs: number, revision: number): void {
    this.#lastRevision = revision;
  }
}

export interface AutoCompactionOptions {
  readonly retention: Retention;
  /**
   * Number of recent revisions that an early compaction keeps. A negative value disables early compaction. See
   * --quota-compaction-floor.
   */
  readonly floorRevisions: number;
  readonly machine: Pick<StateMachine, 'store' | 'compacting'>;
  readonly node: Pick<Node, 'propose' | 'status'>;
  readonly quota: { readonly bytesMax: number; readonly usedPart: number };
  /** Monotonic. */
  readonly clock: { nowMs(): number };
  readonly log: Pick<Logger, 'info' | 'warn'>;
}

export class AutoCompaction {
  readonly #options: AutoCompactionOptions;
  readonly #schedule: Schedule;
  #busy = false;

  constructor(options: AutoCompactionOptions) {
    this.#options = options;
    const { retention, clock } = options;
    this.#schedule =
      retention.mode === 'periodic'
        ? new PeriodicSchedule(retention.periodMs, clock.nowMs())
        : new RevisionSchedule(retention.revisions, clock.nowMs());
  }

  /** Must be called several times a second. */
  tick(): void {
    const { machine, node, clock } = this.#options;
    const isLeader = node.status().isLeader;
    const due = this.#schedule.due(clock.nowMs(), machine.store.revision, isLeader);
    if (!isLeader || this.#busy) return;
    if (due !== undefined)
      this.#compact(due, 'auto-compaction', () => this.#schedule.markCompacted(clock.nowMs(), due));
    else {
      const early = this.#findEarlyTarget();
      if (early !== undefined) this.#compact(early, 'early auto-compaction (the storage quota is nearly full)');
    }
  }

  /** Returns the revision to compact when space is low: half of the history, or as much as the retention allows. */
  #findEarlyTarget(): number | undefined {
    const { retention, floorRevisions, machine, quota } = this.#options;
    const { store } = machine;
    if (floorRevisions < 0 || quota.usedPart < PRESSURE_RATIO || machine.compacting) return undefined;
    if (store.bytes.history < HISTORY_RATIO_MIN * quota.bytesMax) return undefined;
    const compacted = Math.max(0, store.compactRevision);
    const half = compacted + Math.ceil((store.revision - compacted) / 2);
    const target =
      retention.mode === 'revision'
        ? store.revision - retention.revisions
        : Math.min(half, store.revision - floorRevisions);
    return target > compacted ? target : undefined;
  }

  #compact(revision: number, label: string, done: () => void = () => {}): void {
    const { node, log } = this.#options;
    this.#busy = true;
    node.propose({ compaction: { revision, physical: false } }, (result) => {
      this.#busy = false;
      // A Compacted error means that another request has already compacted past this revision.
      const failed = result instanceof RosterError && result.code !== 'Compacted';
      if (failed) log.warn({ error: result, revision }, `${label} failed; retrying`);
      else {
        log.info({ revision }, label);
        done();
      }
    });
  }
}

/**
 * Enforces this member's space quota: raises the NOSPACE alarm when live and retained bytes reach the limit or the
 * leader's disk is full, and clears it once space is available. The alarm itself is replicated (core/apply/alarms.ts).
 * The file size is irrelevant, because free pages are reused. So is history that quota-compaction.ts can drop.
 */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import type { Node } from '../../../core/node/node.ts';
import { AlarmAction, AlarmType } from '../../../core/wire/messages.ts';
import type { Logger } from '../../config/log.ts';
import type { DiskSpace } from '../../storage/disk/disk-space.ts';

/** etcd's default, used for --quota-backend-bytes 0. */
export const DEFAULT_QUOTA_BYTES = 2 * 1024 ** 3;
/** An automatic alarm clears below this fraction of the quota, so that it does not flap with every request. */
export const QUOTA_CLEAR_RATIO = 0.9;
/**
 * Limit on the history that is not counted because it can be dropped. The store exceeds its quota by at most this much
 * while a compaction lags behind the writes, or waits for a reader.
 */
export const UNCOUNTED_BYTES_MAX = 256 * 1024 ** 2;
/** Fractions of the quota at which a warning is logged. */
const WARN_RATIOS = [0.8, 0.9] as const;
/**
 * Minimum interval between leadership transfers caused by a full disk, because the other members' disks may be full
 * too.
 */
const TRANSFER_INTERVAL_MS = 60_000;

const { ACTIVATE, DEACTIVATE } = AlarmAction.values;
const { NOSPACE } = AlarmType.values;

export interface SpaceQuota {
  /** Limit in bytes; negative if there is none. */
  readonly bytesMax: number;
  /** Whether this member rejects writes because one of its disks is full, regardless of the quota. */
  readonly isDiskFull?: boolean;
  /** Whether another `costBytes` bytes fit. */
  fits(costBytes: number): boolean;
  /**
   * Called when space runs out. Raises the NOSPACE alarm unless it is already active, then calls `done`, even on
   * failure.
   */
  raise(done: () => void): void;
}

export interface QuotaOptions {
  /** See --quota-backend-bytes: 0 for the default, negative for none. */
  readonly bytesMax: number;
  /** See --quota-manual-disarm. */
  readonly manualDisarm: boolean;
  readonly memberId: bigint;
  readonly machine: Pick<StateMachine, 'usedBytes' | 'alarms' | 'store'>;
  /** Starts dropping history if necessary. If unset, history is never dropped for space, and counts like live keys. */
  readonly dropHistory?: (() => void) | undefined;
  readonly node: Pick<Node, 'propose' | 'status' | 'transferToSuccessor'>;
  /** The disks of this member. */
  readonly disk?: Pick<DiskSpace, 'fits' | 'isFull'>;
  readonly log: Pick<Logger, 'warn' | 'info'>;
}

export class Quota implements SpaceQuota {
  readonly bytesMax: number;
  readonly #options: QuotaOptions;
  readonly #limit: number;
  /** Whether a proposal is in flight. */
  #isProposalInFlight = false;
  #pendingCallbacks: (() => void)[] = [];
  #lastTransferMs = Number.NEGATIVE_INFINITY;
  /** Whether the alarm was raised for a full disk rather than for the quota. */
  #raisedForDisk = false;
  /** Index into WARN_RATIOS of the last warning; -1 for none. */
  #lastWarningIndex = -1;

  constructor(options: QuotaOptions) {
    this.#options = options;
    this.bytesMax = options.bytesMax === 0 ? DEFAULT_QUOTA_BYTES : options.bytesMax;
    this.#limit = this.bytesMax < 0 ? Number.POSITIVE_INFINITY : this.bytesMax;
  }

  /** The fraction of the quota in use; 0 if there is no quota. */
  get usedPart(): number {
    return this.#options.machine.usedBytes / this.#limit;
  }

  fits(costBytes: number): boolean {
    return this.#options.disk?.fits(costBytes) !== false && this.#fitsQuota(costBytes);
  }

  #fitsQuota(costBytes: number): boolean {
    if (this.#options.machine.usedBytes + costBytes < this.#limit) return true;
    if (this.#countedBytes + costBytes >= this.#limit) return false;
    // Fast writers would get far beyond a small quota before the next tick.
    this.#options.dropHistory?.();
    return true;
  }

  get #countedBytes(): number {
    const { machine, dropHistory } = this.#options;
    if (dropHistory === undefined) return machine.usedBytes;
    return machine.usedBytes - Math.min(machine.store.reclaimableBytes, UNCOUNTED_BYTES_MAX);
  }

  raise(done: () => void): void {
    if (this.#activeAlarm !== undefined || this.isDiskFull) done();
    else {
      this.#pendingCallbacks.push(done);
      this.#propose(ACTIVATE);
    }
  }

  /**
   * Raises the alarm when needed and clears alarms that were raised automatically. Must be called several times a
   * second.
   */
  tick(): void {
    this.#warn();
    const { manualDisarm, node } = this.#options;
    if (this.#isProposalInFlight || node.status().leader === 0n) return;
    const raised = this.#activeAlarm;
    const isFull = this.isDiskFull;
    if (raised === undefined) {
      if (!this.#fitsQuota(0)) this.#propose(ACTIVATE);
      else if (isFull && node.status().isLeader) this.#transferLeadership();
    } else if (raised.automatic && !manualDisarm && !isFull && this.#countedBytes < this.#clearRatio * this.#limit) {
      this.#propose(DEACTIVATE);
    }
  }

  get #clearRatio(): number {
    return this.#raisedForDisk ? 1 : QUOTA_CLEAR_RATIO;
  }

  get isDiskFull(): boolean {
    return this.#options.disk?.isFull === true;
  }

  /**
   * Transfers leadership so that the cluster can keep accepting writes. If no member takes over, raises the alarm
   * instead.
   */
  #transferLeadership(): void {
    const { node } = this.#options;
    const nowMs = performance.now();
    if (nowMs - this.#lastTransferMs < TRANSFER_INTERVAL_MS) {
      this.#propose(ACTIVATE);
      return;
    }
    this.#lastTransferMs = nowMs;
    this.#isProposalInFlight = true;
    node.transferToSuccessor(() => {
      this.#isProposalInFlight = false;
    });
  }

  get #activeAlarm(): { readonly automatic: boolean } | undefined {
    return this.#options.machine.alarms.find(this.#options.memberId, NOSPACE);
  }

  #propose(action: number): void {
    if (this.#isProposalInFlight) return;
    this.#isProposalInFlight = true;
    if (action === ACTIVATE) this.#raisedForDisk = this.isDiskFull && this.#fitsQuota(0);
    const { node, memberId, log, machine } = this.#options;
    node.propose({ alarm: { action, memberID: memberId, alarm: NOSPACE, automatic: true } }, (result) => {
      this.#isProposalInFlight = false;
      const fields = { 'used-bytes': machine.usedBytes, 'quota-bytes': this.bytesMax };
      if (result instanceof RosterError) log.warn({ error: result }, 'cannot update the NOSPACE alarm');
      else if (action === ACTIVATE && this.#raisedForDisk) {
        log.info('raised the NOSPACE alarm: writes are limited to deletes and compactions until disk space is freed');
      } else if (action === ACTIVATE) {
        log.warn(
          fields,
          'NOSPACE: the storage quota is exhausted, so writes are limited to deletes and compactions. Compact history, delete keys, or raise --quota-backend-bytes',
        );
      } else log.info(fields, 'cleared the NOSPACE alarm: space is available again');
      for (const done of this.#pendingCallbacks.splice(0)) done();
    });
  }

  #warn(): void {
    const ratio = this.usedPart;
    const reached = WARN_RATIOS.findLastIndex((threshold) => ratio >= threshold);
    // Hysteresis: usage must drop clearly below the threshold first, so that a store hovering around it does not flood
    // the log.
    if (reached < this.#lastWarningIndex && ratio >= WARN_RATIOS[this.#lastWarningIndex]! - 0.05) return;
    if (reached > this.#lastWarningIndex) {
      this.#options.log.warn(
        { 'used-bytes': this.#options.machine.usedBytes, 'quota-bytes': this.bytesMax },
        `${Math.floor(ratio * 100)}% of the storage quota is in use`,
      );
    }
    this.#lastWarningIndex = reached;
  }
}

/**
 * The quota of this member: raises the NOSPACE alarm when live and retained bytes reach the limit or the leader's disk
 * is full, and clears it when there is space again. The alarm itself is replicated (core/apply/alarms.ts). The size of
 * the file does not matter, because its free pages are reused.
 */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import type { Node } from '../../../core/node/node.ts';
import { AlarmAction, AlarmType } from '../../../core/wire/messages.ts';
import type { Logger } from '../../config/log.ts';
import type { DiskSpace } from '../../storage/disk/disk-space.ts';

/** etcd's default, used for --quota-backend-bytes 0. */
export const DEFAULT_QUOTA_BYTES = 2 * 1024 ** 3;
/** An automatic alarm is cleared below this part of the quota, so that it does not toggle with every request. */
export const QUOTA_CLEAR_PART = 0.9;
/** Parts of the quota at which a warning is logged. */
const WARN_PARTS = [0.8, 0.9] as const;
/** Minimum time between two leadership transfers because of a full disk: the disks of the others may be full, too. */
const HANDOVER_INTERVAL_MS = 60_000;

const { ACTIVATE, DEACTIVATE } = AlarmAction.values;
const { NOSPACE } = AlarmType.values;

/** The space quota of this member. */
export interface SpaceQuota {
  /** Limit in bytes; negative if there is none. */
  readonly bytesMax: number;
  /** Whether this member refuses writes because one of its disks is full, whatever the quota is. */
  readonly isDiskFull?: boolean;
  /** Whether there is room for `costBytes` more. */
  fits(costBytes: number): boolean;
  /**
   * Called when there is no room: raises the NOSPACE alarm unless it is raised already, then calls `done`, even if that
   * failed.
   */
  raise(done: () => void): void;
}

export interface QuotaOptions {
  /** See --quota-backend-bytes: 0 for the default, negative for none. */
  readonly bytesMax: number;
  /** See --quota-manual-disarm. */
  readonly manualDisarm: boolean;
  readonly memberId: bigint;
  readonly machine: Pick<StateMachine, 'usedBytes' | 'alarms'>;
  readonly node: Pick<Node, 'propose' | 'status' | 'transferToSuccessor'>;
  /** The disks of this member. */
  readonly disk?: Pick<DiskSpace, 'fits' | 'isFull'>;
  readonly log: Pick<Logger, 'warn' | 'info'>;
}

export class Quota implements SpaceQuota {
  readonly bytesMax: number;
  readonly #options: QuotaOptions;
  readonly #limit: number;
  /** A proposal is pending. */
  #busy = false;
  #waiting: (() => void)[] = [];
  #handedOverMs = Number.NEGATIVE_INFINITY;
  /** Whether the alarm was raised because of the disk and not the quota. */
  #raisedForDisk = false;
  /** Index in WARN_PARTS of the last warning; -1 for none. */
  #warned = -1;

  constructor(options: QuotaOptions) {
    this.#options = options;
    this.bytesMax = options.bytesMax === 0 ? DEFAULT_QUOTA_BYTES : options.bytesMax;
    this.#limit = this.bytesMax < 0 ? Number.POSITIVE_INFINITY : this.bytesMax;
  }

  /** The used part of the quota; 0 without a quota. */
  get usedPart(): number {
    return this.#options.machine.usedBytes / this.#limit;
  }

  fits(costBytes: number): boolean {
    return this.#options.disk?.fits(costBytes) !== false && this.#fitsQuota(costBytes);
  }

  #fitsQuota(costBytes: number): boolean {
    return this.#options.machine.usedBytes + costBytes < this.#limit;
  }

  raise(done: () => void): void {
    if (this.#raised !== undefined || this.isDiskFull) done();
    else {
      this.#waiting.push(done);
      this.#propose(ACTIVATE);
    }
  }

  /** Must be called several times a second: raises the alarm, and clears the ones it has raised. */
  look(): void {
    this.#warn();
    const { manualDisarm, node } = this.#options;
    if (this.#busy || node.status().leader === 0n) return;
    const raised = this.#raised;
    const isFull = this.isDiskFull;
    if (raised === undefined) {
      if (!this.#fitsQuota(0)) this.#propose(ACTIVATE);
      else if (isFull && node.status().isLeader) this.#handOver();
    } else if (raised.automatic && !manualDisarm && !isFull && this.usedPart < this.#clearPart) {
      this.#propose(DEACTIVATE);
    }
  }

  get #clearPart(): number {
    return this.#raisedForDisk ? 1 : QUOTA_CLEAR_PART;
  }

  get isDiskFull(): boolean {
    return this.#options.disk?.isFull === true;
  }

  /** The cluster can continue with another leader. If no member takes over, it must reject writes. */
  #handOver(): void {
    const { node } = this.#options;
    const nowMs = performance.now();
    if (nowMs - this.#handedOverMs < HANDOVER_INTERVAL_MS) {
      this.#propose(ACTIVATE);
      return;
    }
    this.#handedOverMs = nowMs;
    this.#busy = true;
    node.transferToSuccessor(() => {
      this.#busy = false;
    });
  }

  get #raised(): { readonly automatic: boolean } | undefined {
    return this.#options.machine.alarms.of(this.#options.memberId, NOSPACE);
  }

  #propose(action: number): void {
    if (this.#busy) return;
    this.#busy = true;
    if (action === ACTIVATE) this.#raisedForDisk = this.isDiskFull && this.#fitsQuota(0);
    const { node, memberId, log, machine } = this.#options;
    node.propose({ alarm: { action, memberID: memberId, alarm: NOSPACE, automatic: true } }, (result) => {
      this.#busy = false;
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
      for (const done of this.#waiting.splice(0)) done();
    });
  }

  #warn(): void {
    const part = this.usedPart;
    const reached = WARN_PARTS.findLastIndex((warnPart) => part >= warnPart);
    // Must fall somewhat below the threshold first, so that a store at the threshold does not fill the log.
    if (reached < this.#warned && part >= WARN_PARTS[this.#warned]! - 0.05) return;
    if (reached > this.#warned) {
      this.#options.log.warn(
        { 'used-bytes': this.#options.machine.usedBytes, 'quota-bytes': this.bytesMax },
        `${Math.floor(part * 100)}% of the storage quota is in use`,
      );
    }
    this.#warned = reached;
  }
}

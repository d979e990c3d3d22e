/**
 * Drops the oldest history when the store is about to outgrow its quota, whatever the retention. The quota accepts
 * writes meanwhile (quota.ts), so that history never makes one fail.
 */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import type { Node } from '../../../core/node/node.ts';
import { AlarmType } from '../../../core/wire/messages.ts';
import type { Logger } from '../../config/log.ts';
import { QUOTA_CLEAR_RATIO } from './quota.ts';

/** Fractions of the quota above which history is dropped, and down to which. */
const START_RATIO = 0.9;
const GOAL_RATIO = 0.85;
/** History below this fraction of the quota is not what fills the store, so it stays. */
export const HISTORY_RATIO_MIN = 0.05;

export interface QuotaCompactionOptions {
  /** The quota. Must be positive. */
  readonly bytesMax: number;
  readonly machine: Pick<StateMachine, 'store' | 'compacting' | 'usedBytes' | 'alarms'>;
  readonly node: Pick<Node, 'propose' | 'status'>;
  readonly log: Pick<Logger, 'warn'>;
}

export class QuotaCompaction {
  readonly #options: QuotaCompactionOptions;
  #isProposalInFlight = false;

  constructor(options: QuotaCompactionOptions) {
    this.#options = options;
  }

  /** Must be called several times a second. */
  tick(): void {
    const { bytesMax, machine, node, log } = this.#options;
    const { usedBytes } = machine;
    if (usedBytes <= START_RATIO * bytesMax || this.#isProposalInFlight || machine.compacting) return;
    const { isLeader, leader } = node.status();
    // A follower steps in once it is over its own quota, which may be smaller than the leader's.
    if (!isLeader && (leader === 0n || usedBytes < bytesMax)) return;
    const revision = this.#findTarget();
    if (revision === undefined) return;
    this.#isProposalInFlight = true;
    node.propose({ compaction: { revision, physical: false } }, (result) => {
      this.#isProposalInFlight = false;
      if (!(result instanceof RosterError)) {
        log.warn(
          { revision, 'used-bytes': usedBytes, 'quota-bytes': bytesMax },
          'dropped the oldest history, because over 90% of the storage quota was in use; to keep more, raise --quota-backend-bytes',
        );
      } else if (result.code !== 'Compacted') log.warn({ error: result, revision }, 'cannot drop history; retrying');
    });
  }

  #findTarget(): number | undefined {
    const { bytesMax, machine } = this.#options;
    const { store, usedBytes, alarms } = machine;
    const { reclaimableBytes } = store;
    if (reclaimableBytes < HISTORY_RATIO_MIN * bytesMax) return undefined;
    const isBlocked = alarms.list().some(({ alarm }) => alarm === AlarmType.values.NOSPACE);
    // Writes would fail even without any history.
    if (usedBytes - reclaimableBytes >= (isBlocked ? QUOTA_CLEAR_RATIO : 1) * bytesMax) return undefined;
    // Watchers that lag a little need the newest history, even if live keys alone exceed the goal.
    const spareBytes = reclaimableBytes - (HISTORY_RATIO_MIN / 2) * bytesMax;
    return store.findCompactionRevision(Math.min(usedBytes - GOAL_RATIO * bytesMax, spareBytes));
  }
}

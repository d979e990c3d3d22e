/**
 * Tracks callers waiting for a leadership transfer to a given member (dissertation 3.10). Raft performs the transfer;
 * this module only watches for the outcome.
 */
import { GrpcStatus, otherError, type RosterError } from '../errors.ts';
import { NO_NODE } from '../raft/config.ts';
import type { Raft } from '../raft/raft.ts';

export type TransferCallback = (error?: RosterError) => void;

/** etcd's error for a target that did not take over in time. */
function transferTimeoutError(): RosterError {
  return otherError(GrpcStatus.UNKNOWN, 'etcdserver: request timed out, leader transfer took too long');
}

export class LeadershipTransfers {
  readonly #raft: Raft;
  #pendingTransfers: { to: bigint; term: number; deadlineTick: number; done: TransferCallback }[] = [];

  constructor(raft: Raft) {
    this.#raft = raft;
  }

  get isWaiting(): boolean {
    return this.#pendingTransfers.length > 0;
  }

  /** Asks Raft to transfer leadership to `to`. May fail immediately with NotLeader or BadLeaderTransferee. */
  begin(to: bigint, deadlineTick: number, done: TransferCallback): void {
    const error = this.#raft.transferLeadership(to);
    if (error !== undefined) done(error);
    else if (this.#raft.leader === to) done();
    else this.#pendingTransfers.push({ to, term: this.#raft.term, deadlineTick, done });
  }

  /** Called after any state change. Completes the transfers whose outcome is known. */
  poll(tick: number): void {
    if (this.#pendingTransfers.length === 0) return;
    const waiting = this.#pendingTransfers;
    this.#pendingTransfers = [];
    for (const transfer of waiting) {
      const { to, term, deadlineTick, done } = transfer;
      const { leader, role, transferee } = this.#raft;
      // If this node is still the leader and no transfer is pending, Raft has aborted the transfer.
      const wasAborted = role === 'leader' && this.#raft.term === term && transferee !== to;
      if (leader === to) done();
      else if (wasAborted || (leader !== NO_NODE && this.#raft.term > term) || tick >= deadlineTick)
        done(transferTimeoutError());
      else this.#pendingTransfers.push(transfer);
    }
  }

  rejectAll(error: RosterError): void {
    for (const { done } of this.#pendingTransfers.splice(0)) done(error);
  }
}

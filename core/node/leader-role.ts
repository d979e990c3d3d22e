/** Notifies the node's components and the server when the node gains or loses leadership. */
import { NO_NODE } from '../raft/config.ts';
import type { Raft } from '../raft/raft.ts';
import type { NodeDeps } from './deps.ts';
import type { LeaseMaintenance } from './lease-maintenance.ts';
import type { Reads } from './reads.ts';
import type { SnapshotTransfers } from './snapshot-transfers.ts';

export interface LeaderRoleDeps {
  readonly nodeDeps: Pick<NodeDeps, 'machine' | 'onLeader'>;
  readonly raft: Raft;
  readonly reads: Reads;
  readonly snapshots: SnapshotTransfers;
  readonly duties: LeaseMaintenance;
}

export class LeaderRole {
  readonly #deps: LeaderRoleDeps;
  /**
   * The leadership term last reported to the state machine; 0 if it was last notified that this node is not the leader.
   */
  #reportedLeaderTerm = 0;
  /** The term in which this node was the leader at the last check; 0 if it was not the leader. */
  #observedLeaderTerm = 0;
  #knownLeader = NO_NODE;

  constructor(deps: LeaderRoleDeps) {
    this.#deps = deps;
  }

  /** Whether this node is the leader and the state machine has been notified. */
  get isLeader(): boolean {
    return this.#reportedLeaderTerm > 0;
  }

  /** Must be called whenever Raft's role or the applied index may have changed. */
  refresh(): void {
    const { nodeDeps, raft, reads, snapshots, duties } = this.#deps;
    const { machine } = nodeDeps;
    const isLeader = raft.role === 'leader';
    const roleTerm = isLeader ? raft.term : 0;
    if (roleTerm !== this.#observedLeaderTerm) {
      this.#observedLeaderTerm = roleTerm;
      reads.retryRound();
      snapshots.onRoleChange();
    }
    if (raft.leader !== this.#knownLeader) {
      this.#knownLeader = raft.leader;
      nodeDeps.onLeader?.(this.#knownLeader, raft.term);
    }
    // Leases start expiring only after the state machine has applied all entries from earlier leaders.
    const term = isLeader && machine.appliedIndex >= raft.termStart ? raft.term : 0;
    if (term === this.#reportedLeaderTerm) return;
    if (this.#reportedLeaderTerm > 0) {
      duties.clear();
      machine.setLeader(false);
    }
    this.#reportedLeaderTerm = term;
    if (term > 0) machine.setLeader(true);
  }
}

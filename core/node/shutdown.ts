/** Shuts a node down: gracefully when it is stopped, or immediately when it fails. */
import { type RosterError, rosterError } from '../errors.ts';
import type { Inconsistency } from '../raft/inconsistency.ts';
import type { BackendCommits } from './backend-commits.ts';
import type { NodeDeps } from './deps.ts';
import type { LeadershipTransfers } from './leadership-transfers.ts';
import type { LeaseMaintenance } from './lease-maintenance.ts';
import type { NodeLifecycle } from './lifecycle.ts';
import type { LogWriter } from './log-writer.ts';
import type { MemberChanges } from './member-changes.ts';
import type { Proposals } from './proposals.ts';
import type { Reads } from './reads.ts';
import type { RemoteLeader } from './remote-leader.ts';
import type { SnapshotTransfers } from './snapshot-transfers.ts';
import type { TurnScheduler } from './turn-scheduler.ts';

export interface NodeShutdownDeps {
  readonly nodeDeps: Pick<NodeDeps, 'wal' | 'onFatal'>;
  readonly life: NodeLifecycle;
  readonly turns: TurnScheduler;
  readonly proposals: Proposals;
  readonly changes: MemberChanges;
  readonly reads: Reads;
  readonly leader: RemoteLeader;
  readonly transfers: LeadershipTransfers;
  readonly duties: LeaseMaintenance;
  readonly snapshots: SnapshotTransfers;
  readonly writer: LogWriter;
  readonly commits: BackendCommits;
}

export class NodeShutdown {
  readonly #deps: NodeShutdownDeps;
  readonly #callbacks: ((error?: Error) => void)[] = [];
  /** The tick by which every request that was pending at the start of shutdown has timed out. */
  #deadlineTick = 0;
  #isClosing = false;

  constructor(deps: NodeShutdownDeps) {
    this.#deps = deps;
  }

  /** See Node.stop. */
  begin(done: (error?: Error) => void): void {
    const { life, duties, snapshots } = this.#deps;
    if (life.phase === 'stopped') {
      done();
      return;
    }
    this.#callbacks.push(done);
    if (life.phase === 'failed') this.#closeLog();
    else if (life.phase === 'running' || life.phase === 'new') {
      life.phase = 'stopping';
      this.#deadlineTick = life.deadlineTick;
      duties.clear();
      snapshots.close();
      this.advance();
    }
  }

  /** Must be called whenever a pending operation may have completed. */
  advance(): void {
    const { life, turns, proposals, reads, leader, writer, transfers, commits } = this.#deps;
    if (life.phase === 'stopping' && !turns.isRunning) {
      const pending = proposals.count + reads.count + leader.queries.count;
      if ((pending > 0 && life.tick <= this.#deadlineTick) || writer.inFlight > 0) return;
      life.phase = 'closing';
      transfers.rejectAll(rosterError('Stopped'));
    }
    if (life.phase === 'closing' && commits.finish()) this.#closeLog();
  }

  onFailure(error: RosterError, contradiction: Inconsistency | undefined): void {
    const { nodeDeps, snapshots } = this.#deps;
    this.abandonRequests();
    snapshots.close();
    nodeDeps.onFatal(error, contradiction);
    if (this.#callbacks.length > 0) this.#closeLog();
  }

  abandonRequests(): void {
    const { proposals, changes, reads, leader, transfers } = this.#deps;
    const stopped = rosterError('Stopped');
    leader.rejectAll(stopped);
    changes.rejectAll(stopped);
    proposals.rejectAll(stopped);
    reads.rejectAll(stopped);
    transfers.rejectAll(stopped);
  }

  #closeLog(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    const { nodeDeps, life } = this.#deps;
    nodeDeps.wal.close((error) => {
      life.phase = 'stopped';
      for (const done of this.#callbacks.splice(0)) done(error);
    });
  }
}

/** Shuts a node down: gracefully when it is stopped, or immediately when it fails. */
import { type RosterError, rosterError } from '../errors.ts';
import type { Contradiction } from '../raft/contradiction.ts';
import type { BackendCommits } from './backend-commits.ts';
import type { LeadershipTransfers } from './leadership-transfers.ts';
import type { LeaseDuties } from './lease-duties.ts';
import type { Life } from './life.ts';
import type { LogWriter } from './log-writer.ts';
import type { MemberChanges } from './member-changes.ts';
import type { Proposals } from './proposals.ts';
import type { Reads } from './reads.ts';
import type { RemoteLeader } from './remote-leader.ts';
import type { SnapshotTraffic } from './snapshot-traffic.ts';
import type { Turns } from './turns.ts';
import type { World } from './world.ts';

export interface EndingParts {
  readonly world: Pick<World, 'wal' | 'onFatal'>;
  readonly life: Life;
  readonly turns: Turns;
  readonly proposals: Proposals;
  readonly changes: MemberChanges;
  readonly reads: Reads;
  readonly leader: RemoteLeader;
  readonly transfers: LeadershipTransfers;
  readonly duties: LeaseDuties;
  readonly snapshots: SnapshotTraffic;
  readonly writer: LogWriter;
  readonly commits: BackendCommits;
}

export class Ending {
  readonly #parts: EndingParts;
  readonly #dones: ((error?: Error) => void)[] = [];
  /** The tick by which every request that was pending at the start of shutdown has timed out. */
  #deadlineTick = 0;
  #isClosing = false;

  constructor(parts: EndingParts) {
    this.#parts = parts;
  }

  /** See Node.stop. */
  begin(done: (error?: Error) => void): void {
    const { life, duties, snapshots } = this.#parts;
    if (life.phase === 'stopped') {
      done();
      return;
    }
    this.#dones.push(done);
    if (life.phase === 'failed') this.#closeLog();
    else if (life.phase === 'running' || life.phase === 'new') {
      life.phase = 'stopping';
      this.#deadlineTick = life.deadlineTick;
      duties.clear();
      snapshots.close();
      this.look();
    }
  }

  /** Must be called whenever a pending operation may have completed. */
  look(): void {
    const { life, turns, proposals, reads, leader, writer, transfers, commits } = this.#parts;
    if (life.phase === 'stopping' && !turns.isRunning) {
      const pending = proposals.count + reads.count + leader.questions.count;
      if ((pending > 0 && life.tick <= this.#deadlineTick) || writer.inFlight > 0) return;
      life.phase = 'closing';
      transfers.refuseAll(rosterError('Stopped'));
    }
    if (life.phase === 'closing' && commits.finish()) this.#closeLog();
  }

  failed(error: RosterError, contradiction: Contradiction | undefined): void {
    const { world, snapshots } = this.#parts;
    this.abandonRequests();
    snapshots.close();
    world.onFatal(error, contradiction);
    if (this.#dones.length > 0) this.#closeLog();
  }

  abandonRequests(): void {
    const { proposals, changes, reads, leader, transfers } = this.#parts;
    const stopped = rosterError('Stopped');
    leader.refuseAll(stopped);
    changes.refuseAll(stopped);
    proposals.refuseAll(stopped);
    reads.refuseAll(stopped);
    transfers.refuseAll(stopped);
  }

  #closeLog(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    const { world, life } = this.#parts;
    world.wal.close((error) => {
      life.phase = 'stopped';
      for (const done of this.#dones.splice(0)) done(error);
    });
  }
}

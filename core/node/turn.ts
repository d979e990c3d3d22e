/**
 * One turn of the node's event loop: flushes queued requests, processes Raft's pending work, and applies at most one
 * batch of entries. Raft withholds each message until the state it depends on is durable.
 */
import type { Raft } from '../raft/raft.ts';
import type { LogEntry } from '../wire/stored.ts';
import type { Applier } from './applier.ts';
import type { BackendCommits } from './backend-commits.ts';
import type { NodeDeps } from './deps.ts';
import type { FollowerRequests } from './follower-requests.ts';
import type { IdleWork } from './idle-work.ts';
import type { LeaderRole } from './leader-role.ts';
import type { LeadershipTransfers } from './leadership-transfers.ts';
import type { NodeLifecycle } from './lifecycle.ts';
import type { LogWriter } from './log-writer.ts';
import type { MessageDispatcher } from './message-dispatcher.ts';
import type { Proposer } from './proposer.ts';
import type { Reads } from './reads.ts';
import type { RemoteLeader } from './remote-leader.ts';
import type { NodeShutdown } from './shutdown.ts';
import type { SnapshotTransfers } from './snapshot-transfers.ts';
import type { TurnScheduler, TurnWork } from './turn-scheduler.ts';

export interface TurnDeps {
  readonly nodeDeps: NodeDeps;
  readonly life: NodeLifecycle;
  readonly turns: TurnScheduler;
  readonly raft: Raft;
  readonly reads: Reads;
  readonly proposer: Proposer;
  readonly leader: RemoteLeader;
  readonly followerRequests: FollowerRequests;
  readonly dispatcher: MessageDispatcher;
  readonly writer: LogWriter;
  readonly applier: Applier;
  readonly snapshots: SnapshotTransfers;
  readonly commits: BackendCommits;
  readonly idleWork: IdleWork;
  readonly role: LeaderRole;
  readonly transfers: LeadershipTransfers;
  readonly shutdown: NodeShutdown;
}

export class ProcessingTurn implements TurnWork {
  readonly #deps: TurnDeps;

  constructor(deps: TurnDeps) {
    this.#deps = deps;
  }

  run(): void {
    const { nodeDeps, life, raft, reads, proposer, leader, followerRequests, role } = this.#deps;
    role.refresh();
    if (raft.role === 'leader') proposer.flush();
    else leader.flush();
    followerRequests.flush();
    for (let applied = false; !applied && !life.isHalted && raft.hasReady();) applied = this.#processReady();
    if (!life.isHalted) reads.onApplied(nodeDeps.machine.appliedIndex);
  }

  afterRun(): void {
    const { life, turns, raft, reads, role, transfers, shutdown } = this.#deps;
    role.refresh();
    transfers.poll(life.tick);
    if (raft.hasReady() || (raft.role === 'leader' && reads.needsRound)) turns.schedule();
    shutdown.advance();
  }

  /**
   * Sends, writes and applies the content of one Ready. Sends first, so that the other members write in parallel with
   * this one (dissertation 10.2.1). Returns true if it applied entries.
   */
  #processReady(): boolean {
    const { raft, reads, dispatcher, writer, snapshots } = this.#deps;
    const ready = raft.ready();
    if (ready.messages.length > 0) dispatcher.send(ready.messages, ready.committedEntries.at(-1)?.index ?? 0);
    if (ready.sequence > 0) {
      const content = ready.snapshot === undefined ? undefined : snapshots.takeContent();
      writer.write(ready, content);
    }
    for (const { context, index } of ready.readStates) reads.confirmRound(context, index);
    if (ready.committedEntries.length > 0) this.#apply(ready.committedEntries);
    return ready.committedEntries.length > 0;
  }

  #apply(entries: readonly LogEntry[]): void {
    const { nodeDeps, life, raft, applier, commits, idleWork, role } = this.#deps;
    const { observer } = nodeDeps;
    observer?.applying(entries.at(-1)!.index);
    const batch = applier.applyBatch(entries);
    observer?.applied();
    // Callbacks may call into the state machine synchronously, so its leadership state must be up to date first.
    role.refresh();
    batch.respond();
    observer?.responded();
    if (batch.failure !== undefined) life.fail(batch.failure);
    else {
      commits.onApplied();
      idleWork.request();
      if (batch.removed.includes(raft.id)) nodeDeps.onRemoved?.();
    }
  }
}

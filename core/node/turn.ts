/**
 * One turn of the node's event loop: flushes queued requests, processes Raft's pending work, and applies at most one
 * batch of entries. Raft withholds each message until the state it depends on is durable.
 */
import type { Raft } from '../raft/raft.ts';
import type { Entry } from '../wire/stored.ts';
import type { Applier } from './applier.ts';
import type { BackendCommits } from './backend-commits.ts';
import type { Delivery } from './delivery.ts';
import type { Ending } from './ending.ts';
import type { FollowerRequests } from './follower-requests.ts';
import type { IdleWork } from './idle-work.ts';
import type { LeaderRole } from './leader-role.ts';
import type { LeadershipTransfers } from './leadership-transfers.ts';
import type { Life } from './life.ts';
import type { LogWriter } from './log-writer.ts';
import type { OwnLog } from './own-log.ts';
import type { Reads } from './reads.ts';
import type { RemoteLeader } from './remote-leader.ts';
import type { SnapshotTraffic } from './snapshot-traffic.ts';
import type { Turns, TurnWork } from './turns.ts';
import type { World } from './world.ts';

export interface TurnParts {
  readonly world: World;
  readonly life: Life;
  readonly turns: Turns;
  readonly raft: Raft;
  readonly reads: Reads;
  readonly ownLog: OwnLog;
  readonly leader: RemoteLeader;
  readonly followerRequests: FollowerRequests;
  readonly delivery: Delivery;
  readonly writer: LogWriter;
  readonly applier: Applier;
  readonly snapshots: SnapshotTraffic;
  readonly commits: BackendCommits;
  readonly idleWork: IdleWork;
  readonly role: LeaderRole;
  readonly transfers: LeadershipTransfers;
  readonly ending: Ending;
}

export class Turn implements TurnWork {
  readonly #parts: TurnParts;

  constructor(parts: TurnParts) {
    this.#parts = parts;
  }

  run(): void {
    const { world, life, raft, reads, ownLog, leader, followerRequests, role } = this.#parts;
    role.look();
    if (raft.role === 'leader') ownLog.flush();
    else leader.flush();
    followerRequests.flush();
    for (let applied = false; !applied && !life.isOver && raft.hasReady(); ) applied = this.#drain();
    if (!life.isOver) reads.applied(world.machine.appliedIndex);
  }

  ended(): void {
    const { life, turns, raft, reads, role, transfers, ending } = this.#parts;
    role.look();
    transfers.look(life.tick);
    if (raft.hasReady() || (raft.role === 'leader' && reads.wantsRound)) turns.soon();
    ending.look();
  }

  /**
   * Sends, writes and applies the content of one Ready. Sends first, so that the other members write in parallel with
   * this one (dissertation 10.2.1). Returns true if it applied entries.
   */
  #drain(): boolean {
    const { raft, reads, delivery, writer, snapshots } = this.#parts;
    const ready = raft.ready();
    if (ready.messages.length > 0) delivery.send(ready.messages, ready.committedEntries.at(-1)?.index ?? 0);
    if (ready.sequence > 0) {
      const content = ready.snapshot === undefined ? undefined : snapshots.takeContent();
      writer.write(ready, content);
    }
    for (const { context, index } of ready.readStates) reads.confirmed(context, index);
    if (ready.committedEntries.length > 0) this.#apply(ready.committedEntries);
    return ready.committedEntries.length > 0;
  }

  #apply(entries: readonly Entry[]): void {
    const { world, life, raft, applier, commits, idleWork, role } = this.#parts;
    const { observer } = world;
    observer?.applying(entries.at(-1)!.index);
    const page = applier.page(entries);
    observer?.applied();
    // Callbacks may call into the state machine synchronously, so its leadership state must be up to date first.
    role.look();
    page.answer();
    observer?.answered();
    if (page.failure !== undefined) life.fail(page.failure);
    else {
      commits.applied();
      idleWork.request();
      if (page.removed.includes(raft.id)) world.onRemoved?.();
    }
  }
}

/**
 * A cluster member: accepts requests, orders them through Raft, writes the log, applies committed entries and returns
 * the results. It guarantees that no message is sent before the state it depends on is durable, and that committed
 * entries are applied in order, exactly once. All I/O and time go through injected dependencies. This file routes
 * calls, messages and ticks to the components; turn.ts defines the order in which work runs.
 */
import { rosterError } from '../errors.ts';
import type { ProposedRequest, ResultOf } from '../machine/machine.ts';
import { NO_NODE } from '../raft/config.ts';
import { assert } from '../util/assert.ts';
import type { MemberChange } from '../wire/stored.ts';
import { contradictionFailure } from './failures.ts';
import type { TransferDone } from './leadership-transfers.ts';
import { orElsewhere, type RenewDone, type TimeToLiveDone } from './lease-calls.ts';
import { createParts, type NodeParts } from './parts.ts';
import type { PeerMessage } from './peer-message.ts';
import type { ProposalDone } from './proposals.ts';
import type { ReadDone } from './reads.ts';
import type { SnapshotCounts } from './snapshot-traffic.ts';
import type { NodeConfig, RecoveredLog, World } from './world.ts';

export interface NodeStatus {
  id: bigint;
  /** 0n while no leader is known. */
  leader: bigint;
  isLeader: boolean;
  isLearner: boolean;
  term: number;
  commitIndex: number;
  appliedIndex: number;
}

export class Node {
  readonly #config: NodeConfig;
  readonly #world: World;
  readonly #parts: NodeParts;

  /** Throws a DATA_LOSS RosterError if the log and the state on disk do not match. */
  constructor(config: NodeConfig, world: World, recovered: RecoveredLog) {
    this.#config = config;
    this.#world = world;
    this.#parts = createParts(config, world, recovered);
    this.#parts.post.onOwn = (message) => this.step(message);
  }

  get id(): bigint {
    return this.#config.id;
  }
  get term(): number {
    return this.#parts.raft.term;
  }

  status(): NodeStatus {
    const { raft } = this.#parts;
    return {
      id: this.id,
      leader: raft.leader,
      isLeader: raft.role === 'leader',
      isLearner: raft.confState.learners.includes(this.id),
      term: raft.term,
      commitIndex: raft.committed,
      appliedIndex: this.#world.machine.appliedIndex,
    };
  }

  /** Whether this member is the leader or has heard from the leader within an election timeout. */
  get followsLiveLeader(): boolean {
    const { raft, activity } = this.#parts;
    return raft.leader !== NO_NODE && activity.isActive(raft.leader);
  }

  /** The number of requests from this member's clients that have no result yet. */
  get pendingProposals(): number {
    return this.#parts.proposals.count;
  }

  /** The number of linearizable reads that failed because no leader confirmed their index in time. */
  get failedReads(): number {
    return this.#parts.reads.failed;
  }

  /** The number of ReadIndex rounds that got no response and had to be retried. */
  get slowReads(): number {
    return this.#parts.reads.reopened;
  }

  /** The number of expired leases that this member has revoked as leader. */
  get expiredLeases(): number {
    return this.#parts.duties.expired;
  }

  get snapshotCounts(): SnapshotCounts {
    return this.#parts.snapshots.counts;
  }

  /**
   * Starts the node and replays, in slices, the log entries that the state machine has not applied. A sole voter elects
   * itself immediately.
   */
  start(): void {
    const { life, turns, raft } = this.#parts;
    assert(life.phase === 'new', 'node: started twice');
    life.phase = 'running';
    const { voters } = raft.confState;
    if (voters.length === 1 && voters[0] === this.id) raft.campaign();
    turns.soon();
  }

  // ---- requests

  /**
   * Replicates `request` through the current leader, taking ownership of it. `done` is called exactly once: with the
   * state machine's result, once the entry is durable on a quorum and applied locally, or with an error, possibly
   * synchronously. RequestTooLarge, RequestTooManyRequests and LeaderChanged mean that the request had no effect. After
   * Timeout, or Stopped for an accepted request, the outcome is unknown. Requests wait while no leader is known.
   */
  propose<R extends ProposedRequest>(request: R, done: (result: ResultOf<R>) => void): void {
    // The queue erases the request type, but the state machine always returns the matching result type.
    this.#parts.requests.propose(request, done as ProposalDone, 0);
  }

  /**
   * Adds, promotes or removes a member through the leader, subject to etcd's rules. `done` behaves as in `propose`, and
   * receives a MemberAddResponse, MemberPromoteResponse or MemberRemoveResponse.
   */
  changeMembers<C extends Omit<MemberChange, 'id'>>(change: C, done: (result: ResultOf<C>) => void): void {
    this.#parts.requests.changeMembers(change, done as ProposalDone);
  }

  /**
   * Calls `done` once the state machine has applied every request that any member acknowledged before this call (Raft
   * ReadIndex). `done` may be called synchronously, and always is in a single-member cluster that is caught up.
   */
  linearizableRead(done: ReadDone): void {
    this.#parts.requests.linearizableRead(done);
  }

  /** Renews a lease through the leader. */
  renewLease(lease: bigint, done: RenewDone): void {
    const { life, turns, raft, leases, leader } = this.#parts;
    const elsewhere = () => leader.renewLease(lease, done);
    if (!life.isRunning) done(rosterError('Stopped'));
    else if (raft.role === 'leader') leases.renew(lease, orElsewhere(done, elsewhere));
    else elsewhere();
    turns.soon();
  }

  /** Fetches a lease's remaining TTL from the leader. */
  leaseTimeToLive(lease: bigint, keys: boolean, done: TimeToLiveDone): void {
    const { life, turns, raft, leases, leader } = this.#parts;
    const elsewhere = () => leader.timeToLive(lease, keys, done);
    if (!life.isRunning) done(rosterError('Stopped'));
    else if (raft.role === 'leader') leases.timeToLive(lease, keys, orElsewhere(done, elsewhere));
    else elsewhere();
    turns.soon();
  }

  /**
   * Transfers leadership to voter `to`. Fails with NotLeader if this node is not the leader, or with
   * BadLeaderTransferee if `to` cannot take over.
   */
  transferLeadership(to: bigint, done: TransferDone): void {
    const { life, turns, transfers } = this.#parts;
    if (!life.isRunning) done(rosterError('Stopped'));
    else {
      transfers.begin(to, life.deadlineTick, done);
      turns.soon();
    }
  }

  /**
   * Call before stopping. If this node is the leader, transfers leadership to the voter that can take over soonest, if
   * any.
   */
  transferToSuccessor(done: TransferDone): void {
    const { raft, activity } = this.#parts;
    const { successor } = activity;
    if (successor === undefined || raft.role !== 'leader') done();
    else this.transferLeadership(successor, done);
  }

  // ---- messages and time

  /** Handles one message from another member. */
  step(message: PeerMessage): void {
    const { life, turns, raft: own, activity, commits, snapshots, leader, followerRequests } = this.#parts;
    if (life.isOver || life.phase === 'new') return;
    assert(message.to === this.id, 'node: a message for another member');
    const { from, raft, forward, forward_reply, ask, answer, chunk_request, chunk } = message;
    activity.heard(from);
    // Backpressure: drop new entries while the database is too far behind or out of disk space. The leader resends
    // them.
    if (raft !== undefined && raft.entries.length > 0 && commits.logBytes > this.#config.limits.logBytesMax) return;
    if (raft !== undefined) snapshots.step(raft, message.snapshot);
    else if (forward !== undefined) {
      // A leader that is about to stop accepts no more requests; the next leader will.
      if (life.isRunning) followerRequests.forwarded(from, forward);
    } else if (forward_reply !== undefined) leader.forwards.replied(forward_reply);
    else if (ask !== undefined) followerRequests.asked(from, ask);
    else if (answer !== undefined) leader.questions.answered(answer);
    else if (chunk_request !== undefined) snapshots.requested(from, chunk_request);
    else if (chunk !== undefined) snapshots.chunk(chunk);
    const { contradiction } = own;
    if (contradiction !== undefined) life.fail(contradictionFailure(contradiction), contradiction);
    turns.soon();
  }

  /** Reports that messages to member `id` may have been lost. */
  unreachable(id: bigint): void {
    const { life, turns, raft } = this.#parts;
    if (life.isOver) return;
    raft.reportUnreachable(id);
    turns.soon();
  }

  /** Must be called every `tickMs`. Drives elections, heartbeats, deadlines, leases and backend commits. */
  tick(): void {
    const { life, turns, raft, activity, leader, snapshots, proposals, changes, reads } = this.#parts;
    if (life.isOver || life.phase === 'new') return;
    life.tick++;
    activity.tick();
    raft.tick();
    leader.tick();
    snapshots.tick();
    turns.now();
    if (life.isOver) return;
    for (const queue of [proposals, changes, reads]) queue.expire(life.tick);
    const { role, duties, commits, idleWork, ending } = this.#parts;
    if (role.leads && life.isRunning) duties.tick();
    commits.tick();
    idleWork.request();
    ending.look();
  }

  /**
   * Signals that the state machine has new background work, which runs in slices when there are no requests to handle.
   */
  requestWork(): void {
    this.#parts.idleWork.request();
  }

  /** Fails all pending requests with Stopped. As after a timeout, a write may still be applied. */
  abandonRequests(): void {
    this.#parts.ending.abandonRequests();
  }

  /**
   * Rejects new requests, waits until accepted ones complete or time out (keep calling `tick`), makes the state durable
   * and closes the log, then calls `done`. An error means that closing failed; no acknowledged write is lost.
   */
  stop(done: (error?: Error) => void): void {
    this.#parts.ending.begin(done);
  }
}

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
import { createNodeComponents, type NodeComponents } from './components.ts';
import type { NodeConfig, NodeDeps, RecoveredLog } from './deps.ts';
import { toInconsistencyError } from './failures.ts';
import type { TransferCallback } from './leadership-transfers.ts';
import { forwardIfNotLeader, type RenewCallback, type TimeToLiveDone } from './lease-operations.ts';
import type { PeerMessage } from './peer-message.ts';
import type { ProposalCallback } from './proposals.ts';
import type { ReadCallback } from './reads.ts';
import type { SnapshotCounts } from './snapshot-transfers.ts';

export interface RaftNodeStatus {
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
  readonly #deps: NodeDeps;
  readonly #components: NodeComponents;

  /** Throws a DATA_LOSS RosterError if the log and the state on disk do not match. */
  constructor(config: NodeConfig, deps: NodeDeps, recovered: RecoveredLog) {
    this.#config = config;
    this.#deps = deps;
    this.#components = createNodeComponents(config, deps, recovered);
    this.#components.post.onLoopback = (message) => this.step(message);
  }

  get id(): bigint {
    return this.#config.id;
  }
  get term(): number {
    return this.#components.raft.term;
  }

  status(): RaftNodeStatus {
    const { raft } = this.#components;
    return {
      id: this.id,
      leader: raft.leader,
      isLeader: raft.role === 'leader',
      isLearner: raft.confState.learners.includes(this.id),
      term: raft.term,
      commitIndex: raft.committed,
      appliedIndex: this.#deps.machine.appliedIndex,
    };
  }

  /** Whether this member is the leader or has heard from the leader within an election timeout. */
  get hasLiveLeader(): boolean {
    const { raft, activity } = this.#components;
    return raft.leader !== NO_NODE && activity.isActive(raft.leader);
  }

  /** The number of requests from this member's clients that have no result yet. */
  get pendingProposals(): number {
    return this.#components.proposals.count;
  }

  /** The number of linearizable reads that failed because no leader confirmed their index in time. */
  get failedReads(): number {
    return this.#components.reads.failed;
  }

  /** The number of ReadIndex rounds that got no response and had to be retried. */
  get slowReads(): number {
    return this.#components.reads.retriedRounds;
  }

  /** The number of expired leases that this member has revoked as leader. */
  get expiredLeases(): number {
    return this.#components.duties.expiredCount;
  }

  get snapshotCounts(): SnapshotCounts {
    return this.#components.snapshots.counts;
  }

  /**
   * Starts the node and replays, in slices, the log entries that the state machine has not applied. A sole voter elects
   * itself immediately.
   */
  start(): void {
    const { life, turns, raft } = this.#components;
    assert(life.phase === 'new', 'node: started twice');
    life.phase = 'running';
    const { voters } = raft.confState;
    if (voters.length === 1 && voters[0] === this.id) raft.campaign();
    turns.schedule();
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
    this.#components.requests.propose(request, done as ProposalCallback, 0);
  }

  /**
   * Adds, promotes or removes a member through the leader, subject to etcd's rules. `done` behaves as in `propose`, and
   * receives a MemberAddResponse, MemberPromoteResponse or MemberRemoveResponse.
   */
  changeMembers<C extends Omit<MemberChange, 'id'>>(change: C, done: (result: ResultOf<C>) => void): void {
    this.#components.requests.changeMembers(change, done as ProposalCallback);
  }

  /**
   * Calls `done` once the state machine has applied every request that any member acknowledged before this call (Raft
   * ReadIndex). `done` may be called synchronously, and always is in a single-member cluster that is caught up.
   */
  linearizableRead(done: ReadCallback): void {
    this.#components.requests.linearizableRead(done);
  }

  /** Renews a lease through the leader. */
  renewLease(lease: bigint, done: RenewCallback): void {
    const { life, turns, raft, leases, leader } = this.#components;
    const forward = () => leader.renewLease(lease, done);
    if (!life.isRunning) done(rosterError('Stopped'));
    else if (raft.role === 'leader') leases.renew(lease, forwardIfNotLeader(done, forward));
    else forward();
    turns.schedule();
  }

  /** Fetches a lease's remaining TTL from the leader. */
  leaseTimeToLive(lease: bigint, keys: boolean, done: TimeToLiveDone): void {
    const { life, turns, raft, leases, leader } = this.#components;
    const forward = () => leader.timeToLive(lease, keys, done);
    if (!life.isRunning) done(rosterError('Stopped'));
    else if (raft.role === 'leader') leases.timeToLive(lease, keys, forwardIfNotLeader(done, forward));
    else forward();
    turns.schedule();
  }

  /**
   * Transfers leadership to voter `to`. Fails with NotLeader if this node is not the leader, or with
   * BadLeaderTransferee if `to` cannot take over.
   */
  transferLeadership(to: bigint, done: TransferCallback): void {
    const { life, turns, transfers } = this.#components;
    if (!life.isRunning) done(rosterError('Stopped'));
    else {
      transfers.begin(to, life.deadlineTick, done);
      turns.schedule();
    }
  }

  /**
   * Call before stopping. If this node is the leader, transfers leadership to the voter that can take over soonest, if
   * any.
   */
  transferToSuccessor(done: TransferCallback): void {
    const { raft, activity } = this.#components;
    const { successor } = activity;
    if (successor === undefined || raft.role !== 'leader') done();
    else this.transferLeadership(successor, done);
  }

  // ---- messages and time

  /** Handles one message from another member. */
  step(message: PeerMessage): void {
    const { life, turns, raft: own, activity, commits, snapshots, leader, followerRequests } = this.#components;
    if (life.isHalted || life.phase === 'new') return;
    assert(message.to === this.id, 'node: a message for another member');
    const { from, raft, forward, forward_reply, ask, answer, chunk_request, chunk } = message;
    activity.recordContact(from);
    // Backpressure: drop new entries while the database is too far behind or out of disk space. The leader resends
    // them.
    if (raft !== undefined && raft.entries.length > 0 && commits.logBytes > this.#config.limits.logBytesMax) return;
    if (raft !== undefined) snapshots.step(raft, message.snapshot);
    else if (forward !== undefined) {
      // A leader that is about to stop accepts no more requests; the next leader will.
      if (life.isRunning) followerRequests.handleForward(from, forward);
    } else if (forward_reply !== undefined) leader.forwards.handleReply(forward_reply);
    else if (ask !== undefined) followerRequests.handleQuery(from, ask);
    else if (answer !== undefined) leader.queries.handleResponse(answer);
    else if (chunk_request !== undefined) snapshots.handleChunkRequest(from, chunk_request);
    else if (chunk !== undefined) snapshots.handleChunk(chunk);
    const { inconsistency } = own;
    if (inconsistency !== undefined) life.fail(toInconsistencyError(inconsistency), inconsistency);
    turns.schedule();
  }

  /** Reports that messages to member `id` may have been lost. */
  reportUnreachable(id: bigint): void {
    const { life, turns, raft } = this.#components;
    if (life.isHalted) return;
    raft.reportUnreachable(id);
    turns.schedule();
  }

  /** Must be called every `tickMs`. Drives elections, heartbeats, deadlines, leases and backend commits. */
  tick(): void {
    const { life, turns, raft, activity, leader, snapshots, proposals, changes, reads } = this.#components;
    if (life.isHalted || life.phase === 'new') return;
    life.tick++;
    activity.tick();
    raft.tick();
    leader.tick();
    snapshots.tick();
    turns.now();
    if (life.isHalted) return;
    for (const queue of [proposals, changes, reads]) queue.expire(life.tick);
    const { role, duties, commits, idleWork, shutdown } = this.#components;
    if (role.isLeader && life.isRunning) duties.tick();
    commits.tick();
    idleWork.request();
    shutdown.advance();
  }

  /**
   * Signals that the state machine has new background work, which runs in slices when there are no requests to handle.
   */
  requestWork(): void {
    this.#components.idleWork.request();
  }

  /** Fails all pending requests with Stopped. As after a timeout, a write may still be applied. */
  abandonRequests(): void {
    this.#components.shutdown.abandonRequests();
  }

  /**
   * Rejects new requests, waits until accepted ones complete or time out (keep calling `tick`), makes the state durable
   * and closes the log, then calls `done`. An error means that closing failed; no acknowledged write is lost.
   */
  stop(done: (error?: Error) => void): void {
    this.#components.shutdown.begin(done);
  }
}

/**
 * Raft as a pure state machine. Its inputs are tick, step and propose, and its output is Ready; the caller provides
 * disk, network and time. This file defines the contract with the driver, while the algorithm lives in election.ts,
 * leadership.ts and follower.ts. Proposals are not forwarded to the leader.
 *
 * "Paper" refers to Ongaro and Ousterhout, In Search of an Understandable Consensus Algorithm (extended version);
 * "dissertation" refers to Ongaro, Consensus: Bridging Theory and Practice.
 */
import { type RosterError, rosterError } from '../errors.ts';
import { assert } from '../util/assert.ts';
import type { HardState, LogEntry } from '../wire/stored.ts';
import { applyConfEntry, type ConfChange, isSoleVoter } from './conf-change.ts';
import { cannotRefillError, checkRestored, NO_NODE, type RaftConfig, type RestoredState } from './config.ts';
import { Election, type RaftRole } from './election.ts';
import { Follower } from './follower.ts';
import { findInconsistency, type Inconsistency } from './inconsistency.ts';
import { LeaderState } from './leadership.ts';
import { RaftLog } from './log.ts';
import { type ConfState, type Message, RaftMessageType } from './messages.ts';
import { Outbox } from './outbox.ts';
import type { Progress } from './progress.ts';
import type { Ready } from './ready.ts';
import { Refill } from './refill.ts';
import { Tracker } from './tracker.ts';

const T = RaftMessageType.values;

/** The leader's view of a member's replication progress. */
export type MemberProgress = Readonly<Pick<Progress, 'id' | 'state' | 'match' | 'recentActive' | 'refilling'>>;

/**
 * A Raft node. The driver loops while `hasReady()`: it calls `ready()`, starts the write, sends the messages, applies
 * the committed entries and calls `applied` (or `applyConfChange` for a configuration change). Whenever a write becomes
 * durable, it calls `persisted` with the write's sequence number. The loop keeps running while writes are pending,
 * because this class withholds anything that depends on them.
 *
 * Snapshots: an outgoing SNAPSHOT message has no content. The driver streams its state machine as of
 * `message.snapshot.index` or later (setting that index in the message), then calls `reportSnapshot`. The receiving
 * driver collects the content before passing the message to `step`, and installs it when `Ready.snapshot` is set.
 */
export class Raft {
  readonly id: bigint;
  readonly #config: RaftConfig;
  readonly #election: Election;
  readonly #log: RaftLog;
  readonly #tracker: Tracker;
  readonly #outbox: Outbox;
  readonly #refill: Refill;
  readonly #follower: Follower;
  readonly #leadership: LeaderState;
  #inconsistency: Inconsistency | undefined;

  /**
   * Throws a DATA_LOSS RosterError if committed entries are missing from `restored`, or if a sole voter has lost its
   * log.
   */
  constructor(config: RaftConfig, restored: RestoredState) {
    assert(config.id !== NO_NODE, 'raft: a node needs an id');
    assert(config.heartbeatTicks > 0 && config.electionTicks > config.heartbeatTicks, 'raft: ticks out of order');
    const error = checkRestored(restored);
    if (error !== undefined) throw error;
    this.id = config.id;
    this.#config = config;
    this.#log = new RaftLog(restored);
    this.#tracker = new Tracker(config, restored.confState);
    const hardState = restored.hardState ?? { term: 0, vote: NO_NODE, commit: 0 };
    this.#outbox = new Outbox(config.id, hardState);
    this.#refill = new Refill(hardState);
    if (this.#refill.isActive && this.#tracker.isSoleVoter) throw cannotRefillError();
    this.#follower = new Follower(this.#log, this.#tracker, this.#outbox, this.#refill);
    this.#commitConfChanges();
    this.#leadership = new LeaderState(config, this.#log, this.#tracker, this.#outbox, () => this.#election.stepDown());
    this.#election = new Election(
      config,
      this.#log,
      this.#tracker,
      this.#outbox,
      this.#leadership,
      this.#refill,
      hardState,
    );
  }

  /**
   * Commits the configuration changes in the restored log that must have been committed, even if a crash lost the
   * commit index. Voting or leading under an older configuration could split the cluster, or leave it waiting for a new
   * voter that was never informed.
   */
  #commitConfChanges(): void {
    let { conf } = this.#tracker;
    const changes = this.#log.unappliedConfChanges;
    for (const change of changes) {
      // Changes are appended one at a time, so all but the last are committed. A sole voter's entire log is committed,
      // since no other node could have been the leader.
      if (change === changes.at(-1) && !isSoleVoter(conf, this.id)) return;
      this.#log.commitTo(change.index);
      conf = applyConfEntry(conf, change);
    }
  }

  get term(): number {
    return this.#election.term;
  }
  get vote(): bigint {
    return this.#election.vote;
  }
  get role(): RaftRole {
    return this.#election.role;
  }
  /** The known leader of the current term, or NO_NODE. */
  get leader(): bigint {
    return this.#election.leader;
  }
  get committed(): number {
    return this.#log.committed;
  }
  /**
   * Whether this node has lost its log and is refilling it from its peers. It must not vote until the leader confirms
   * that the refill is complete (refill.ts).
   */
  get refilling(): boolean {
    return this.#refill.isActive;
  }
  /**
   * Set when a message is inconsistent with this member's on-disk state. The driver must then stop the member.
   * Subsequent messages are ignored.
   */
  get inconsistency(): Inconsistency | undefined {
    return this.#inconsistency;
  }
  /**
   * Leader only: the index of the empty entry that began its term. Once that entry is committed, the leader knows every
   * committed entry.
   */
  get termStart(): number {
    return this.#leadership.termStart;
  }
  /**
   * The configuration as of entry `log.applied`. The driver stores it with its state, for `RestoredState.confState`.
   */
  get confState(): ConfState {
    return this.#tracker.conf;
  }
  /** Whether there are no other members. */
  get isSoleMember(): boolean {
    return this.#tracker.peers.length === 0;
  }
  /** Leader only: the target of a leadership transfer, or NO_NODE. Proposals are rejected during a transfer. */
  get transferee(): bigint {
    return this.#leadership.transferee;
  }
  /** Leader only: whether a configuration change may be proposed now. */
  get mayChangeConf(): boolean {
    return this.role === 'leader' && this.#leadership.mayChangeConf;
  }
  /** Returns a member's replication progress, or `undefined` if the ID is unknown or this node is not the leader. */
  progress(id: bigint): MemberProgress | undefined {
    if (this.role !== 'leader') return undefined;
    return id === this.id ? this.#tracker.self : this.#tracker.peer(id);
  }
  /** A read-only view of the log, for drivers and tests. */
  get log(): Pick<
    RaftLog,
    | 'firstIndex'
    | 'lastIndex'
    | 'lastTerm'
    | 'committed'
    | 'applied'
    | 'stable'
    | 'bytes'
    | 'term'
    | 'entry'
    | 'hasPendingSnapshot'
  > {
    return this.#log;
  }
  get uncommittedBytes(): number {
    return this.#leadership.uncommittedBytes;
  }

  // ---- driver interface

  hasReady(): boolean {
    return (
      this.#outbox.hasMessages ||
      this.#log.hasUnaccepted ||
      this.#log.hasNextToApply ||
      this.#leadership.hasReadStates ||
      this.#outbox.mustWrite(this.term, this.vote, this.#refill.incarnation)
    );
  }

  /** Returns all pending work. Each item is returned only once. */
  ready(): Ready {
    const { sequence, hardState } = this.#outbox.accept(this.#buildHardState(), this.#log.hasUnaccepted);
    return {
      sequence,
      snapshot: this.#log.acceptSnapshot(sequence),
      entries: this.#log.accept(sequence),
      hardState,
      messages: this.#outbox.take(),
      committedEntries: this.#log.nextToApply(
        this.#config.committedEntriesPerReadyMax,
        this.#config.committedBytesPerReadyMax,
      ),
      readStates: this.#leadership.takeReadStates(),
    };
  }

  /**
   * Reports that write `sequence` and all earlier writes are durable, and that any snapshot among them is installed.
   */
  persisted(sequence: number): void {
    this.#outbox.markPersisted(sequence);
    this.#log.markPersisted(sequence);
    this.#election.onPersisted();
    if (this.role === 'leader') this.#leadership.onPersisted();
  }

  /** Reports that the state machine has applied every entry up to `index`. */
  applied(index: number): void {
    assert(!this.#log.hasConfChangeUpTo(index), 'raft: a change of the configuration goes through applyConfChange');
    this.#log.appliedTo(index);
    if (this.role === 'leader') this.#leadership.onApplied();
    else this.#election.onApplied();
  }

  /**
   * Applies one committed configuration change, after all entries before it, and returns the new configuration. Changes
   * are validated when they are proposed; since only one is pending at a time, they stay valid. Throws a RosterError
   * for an entry written by a newer version.
   */
  applyConfChange(entry: LogEntry): ConfState {
    // A snapshot that includes this entry has arrived in the meantime.
    if (entry.index < this.#log.firstIndex) return this.#tracker.conf;
    assert(this.role === 'leader' || this.role === 'follower', 'raft: a candidate with an unapplied configuration');
    assert(!this.#log.hasConfChangeUpTo(entry.index - 1), 'raft: a change of the configuration was left out');
    this.#tracker.switchToConf(applyConfEntry(this.#tracker.conf, entry), this.#log.lastIndex);
    this.#log.appliedTo(entry.index);
    if (this.role === 'leader') this.#leadership.onConfChanged();
    else this.#election.onApplied();
    return this.#tracker.conf;
  }

  /** Drops log entries up to and including `index`, which must be applied. Followers that need them get a snapshot. */
  compact(index: number): void {
    this.#log.compactTo(index);
  }

  #buildHardState(): HardState {
    return this.#refill.annotate({ term: this.term, vote: this.vote, commit: this.#log.committed });
  }

  // ---- requests

  /**
   * Appends one entry per payload to the leader's log, atomically. Fails with NoLeader or NotLeader on other nodes,
   * LeaderChanged during a leadership transfer (see `transferee`), or RequestTooManyRequests if too many bytes are
   * uncommitted. When nothing is uncommitted, a batch of any size is accepted.
   */
  propose(payloads: readonly Uint8Array[]): RosterError | undefined {
    return this.role === 'leader' ? this.#leadership.propose(payloads) : this.#notLeaderError();
  }

  /**
   * Appends a configuration change (paper section 6, dissertation 4), which takes effect once it is applied. Fails for
   * the same reasons as `propose`, and with FAILED_PRECONDITION while another change is pending, before the leader has
   * applied an entry from its own term, or if the change is invalid for the current configuration. If the change
   * removes the leader's vote, the leader transfers leadership and steps down.
   */
  proposeConfChange(change: ConfChange): RosterError | undefined {
    return this.role === 'leader' ? this.#leadership.proposeConfChange(change) : this.#notLeaderError();
  }

  /**
   * Transfers leadership to voter `to` as soon as its log has caught up (dissertation 3.10). Fails with
   * BadLeaderTransferee if `to` is not a voter. The transfer is abandoned after an election timeout; on success,
   * `leader` changes.
   */
  transferLeadership(to: bigint): RosterError | undefined {
    return this.role === 'leader' ? this.#leadership.transfer(to) : this.#notLeaderError();
  }

  /**
   * Requests the index that the state machine must apply before serving a linearizable read that starts now. The
   * response is a ReadState with the same `context`. No response arrives if leadership is lost first.
   */
  readIndex(context: bigint): RosterError | undefined {
    return this.role === 'leader' ? this.#leadership.readIndex(context) : this.#notLeaderError();
  }

  /**
   * Fast path for `readIndex` that needs no confirmation from other members. Only available on a sole voter, once an
   * entry from its term is committed.
   */
  localReadIndex(): number | undefined {
    return this.role === 'leader' && this.#tracker.isSoleVoter && this.#leadership.hasCommittedInTerm
      ? this.#log.committed
      : undefined;
  }

  /** Reports whether `id` has received the content of its SNAPSHOT. Must be called for every SNAPSHOT message. */
  reportSnapshot(id: bigint, ok: boolean): void {
    if (this.role === 'leader') this.#leadership.reportSnapshot(id, ok);
  }

  /** Reports that messages to `id` may have been lost. The leader then sends one at a time until `id` responds. */
  reportUnreachable(id: bigint): void {
    if (this.role === 'leader') this.#leadership.reportUnreachable(id);
  }

  /** Starts an election immediately, as if the election timeout had elapsed, if this node is eligible to campaign. */
  campaign(): void {
    this.#election.campaign();
  }

  #notLeaderError(): RosterError {
    return rosterError(this.leader === NO_NODE ? 'NoLeader' : 'NotLeader');
  }

  // ---- input

  /** Advances the node's time by one tick. */
  tick(): void {
    this.#election.tick();
    if (this.role === 'leader') this.#leadership.tick();
  }

  /** Handles one message from another node. */
  step(message: Message): void {
    assert(message.to === this.id, 'raft: a message for another node');
    if (this.#inconsistency !== undefined) return;
    const election = this.#election;
    if (message.term > election.term) {
      if (!election.enterTerm(message)) return;
    } else if (message.term < election.term) {
      election.handleStaleTerm(message);
      return;
    }
    this.#inconsistency = findInconsistency(message, this.#log, {
      leads: election.role === 'leader',
      refills: this.#refill.isActive,
    });
    if (this.#inconsistency !== undefined) return;
    switch (message.type) {
      case T.PRE_VOTE:
      case T.VOTE:
        election.handleVoteRequest(message);
        break;
      case T.PRE_VOTE_RESPONSE:
      case T.VOTE_RESPONSE:
        election.handleVoteResponse(message);
        break;
      case T.APPEND:
        election.follow(message.from);
        if (this.#refill.isActive && message.refill === this.#refill.incarnation) election.completeRefill();
        this.#follower.handleAppend(message);
        break;
      case T.HEARTBEAT:
        election.follow(message.from);
        this.#follower.handleHeartbeat(message);
        break;
      case T.SNAPSHOT:
        election.follow(message.from);
        this.#follower.handleSnapshot(message);
        break;
      case T.TIMEOUT_NOW:
        election.follow(message.from);
        election.campaignForTransfer();
        break;
      case T.APPEND_RESPONSE:
      case T.HEARTBEAT_RESPONSE:
        if (election.role === 'leader') this.#leadership.step(message);
        break;
      default:
        // Ignore message types from newer versions.
        break;
    }
  }
}

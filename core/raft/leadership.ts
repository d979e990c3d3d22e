/**
 * Leader behavior: accepts proposals, replicates and commits entries, confirms reads, changes the configuration one
 * entry at a time, and transfers leadership. Active for a single term won in election.ts. Plays no part in voting.
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../errors.ts';
import { encode } from '../wire/binary.ts';
import { EntryType } from '../wire/stored.ts';
import { ConfChange, computeNextConf, isJoint, LEAVE_JOINT } from './conf-change.ts';
import { NO_NODE, type RaftConfig } from './config.ts';
import { ENTRY_OVERHEAD_BYTES, type RaftLog } from './log.ts';
import { type Message, RaftMessageType } from './messages.ts';
import type { Outbox } from './outbox.ts';
import type { Progress } from './progress.ts';
import { ReadOnly } from './read-only.ts';
import type { ReadState } from './ready.ts';
import { NO_INCARNATION } from './refill.ts';
import { Replication } from './replication.ts';
import type { Tracker } from './tracker.ts';
import { Transfer } from './transfer.ts';

const NO_DATA: Uint8Array = new Uint8Array(0);

function preconditionError(text: string): RosterError {
  return otherError(GrpcStatus.FAILED_PRECONDITION, text);
}

export class LeaderState {
  readonly #config: RaftConfig;
  readonly #log: RaftLog;
  readonly #tracker: Tracker;
  readonly #replication: Replication;
  readonly #reads = new ReadOnly();
  readonly #transfer: Transfer;
  readonly #stepDown: () => void;

  #term = 0;
  /** Index of the empty entry that began the term. */
  #termStartIndex = 0;
  #heartbeatElapsed = 0;
  /** Total size of the uncommitted entries. */
  #uncommittedBytes = 0;
  /** No configuration change may be proposed before this entry is applied. */
  #pendingConfIndex = 0;
  #readStates: ReadState[] = [];

  /** `stepDown` makes the node a follower in the same term and calls `end`. */
  constructor(config: RaftConfig, log: RaftLog, tracker: Tracker, outbox: Outbox, stepDown: () => void) {
    this.#config = config;
    this.#log = log;
    this.#tracker = tracker;
    this.#replication = new Replication(config, log, tracker, outbox);
    this.#transfer = new Transfer(config.electionTicks);
    this.#stepDown = stepDown;
  }

  get termStart(): number {
    return this.#termStartIndex;
  }
  get uncommittedBytes(): number {
    return this.#uncommittedBytes;
  }
  get transferee(): bigint {
    return this.#transfer.to;
  }
  get hasReadStates(): boolean {
    return this.#readStates.length > 0;
  }

  takeReadStates(): ReadState[] {
    const states = this.#readStates;
    if (states.length > 0) this.#readStates = [];
    return states;
  }

  // ---- term start and end

  /** Section 8: appends an empty entry of the new term, so that the leader soon learns which entries are committed. */
  begin(term: number): void {
    this.#term = term;
    this.#uncommittedBytes = this.#log.bytesBetween(this.#log.committed + 1, this.#log.lastIndex);
    this.#tracker.self.recordAck(this.#log.stable);
    this.#termStartIndex = this.#log.lastIndex + 1;
    // Ongaro, "bug in single-server membership changes" (raft-dev, 2015): allow no configuration change until this
    // leader has committed an entry in its own term.
    this.#pendingConfIndex = this.#termStartIndex;
    this.#append(NO_DATA);
    this.#replication.broadcast(this.#term);
  }

  /** Called when the term or leadership ends. Pending reads must be requested again. */
  end(): void {
    this.#heartbeatElapsed = 0;
    this.#uncommittedBytes = 0;
    this.#reads.reset();
    this.#transfer.end();
  }

  tick(): void {
    if (this.#transfer.tick()) this.#leaveJointIfDue();
    this.#heartbeatElapsed++;
    if (this.#heartbeatElapsed >= this.#config.heartbeatTicks) this.#broadcastHeartbeat();
  }

  #broadcastHeartbeat(): void {
    this.#heartbeatElapsed = 0;
    this.#replication.broadcastHeartbeat(this.#term, this.#reads.openRound);
  }

  // ---- proposals

  /** See Raft.propose. */
  propose(payloads: readonly Uint8Array[]): RosterError | undefined {
    let bytes = 0;
    for (const data of payloads) bytes += data.length + ENTRY_OVERHEAD_BYTES;
    const error = this.#checkCanPropose(bytes);
    if (error !== undefined) return error;
    for (const data of payloads) this.#append(data);
    this.#replication.broadcast(this.#term);
    return undefined;
  }

  #checkCanPropose(bytes: number): RosterError | undefined {
    // Dissertation 3.10, step 1: stop accepting proposals, or the target might never catch up.
    if (this.#transfer.to !== NO_NODE) return rosterError('LeaderChanged');
    if (this.#uncommittedBytes > 0 && this.#uncommittedBytes + bytes > this.#config.uncommittedBytesMax)
      return rosterError('RequestTooManyRequests');
    return undefined;
  }

  #append(data: Uint8Array, type: number = EntryType.values.NORMAL): void {
    this.#log.append({ term: this.#term, index: this.#log.lastIndex + 1, type, data });
    this.#uncommittedBytes += data.length + ENTRY_OVERHEAD_BYTES;
  }

  // ---- configuration changes

  get mayChangeConf(): boolean {
    return this.#log.applied >= this.#pendingConfIndex && this.#transfer.to === NO_NODE;
  }

  /** See Raft.proposeConfChange. */
  proposeConfChange(change: ConfChange): RosterError | undefined {
    const data = encode(ConfChange, change);
    const error = this.#checkCanPropose(data.length + ENTRY_OVERHEAD_BYTES);
    if (error !== undefined) return error;
    if (this.#log.applied < this.#pendingConfIndex)
      return preconditionError(
        this.#pendingConfIndex === this.#termStartIndex
          ? 'the leader is new and does not know the configuration for certain yet'
          : 'another change of the configuration is under way',
      );
    const conf = computeNextConf(this.#tracker.conf, change);
    if (conf instanceof RosterError) return conf;
    this.#appendConfChange(data);
    return undefined;
  }

  #appendConfChange(data: Uint8Array): void {
    this.#append(data, EntryType.values.CONF_CHANGE);
    this.#pendingConfIndex = this.#log.lastIndex;
    this.#replication.broadcast(this.#term);
  }

  /** Called after a configuration change is applied. */
  onConfChanged(): void {
    if (!this.#tracker.conf.voters.includes(this.#transfer.to)) this.#transfer.end();
    // The new voters may already form a quorum for more entries, and new members start receiving entries immediately.
    if (!this.#advanceCommit()) this.#replication.broadcast(this.#term);
    this.#confirmReads();
    if (!this.#tracker.isVoter(this.#config.id)) this.#handOffAndStepDown();
    else this.#leaveJointIfDue();
  }

  /** Called after entries are applied. */
  onApplied(): void {
    this.#leaveJointIfDue();
  }

  /**
   * Paper section 6: once the joint configuration is committed, the leader appends the new configuration. Any leader in
   * a joint configuration does this, but only once, because its own entry then becomes the pending change.
   */
  #leaveJointIfDue(): void {
    const { conf } = this.#tracker;
    if (!conf.auto_leave || !isJoint(conf)) return;
    if (this.#log.applied < this.#pendingConfIndex || this.#transfer.to !== NO_NODE) return;
    this.#appendConfChange(encode(ConfChange, LEAVE_JOINT));
  }

  /**
   * Dissertation 4.2.2: a leader that is no longer a voter steps down once that change is committed. Every majority of
   * the new configuration includes a member whose log has the change, so the cluster can continue immediately.
   */
  #handOffAndStepDown(): void {
    let successor: Progress | undefined;
    for (const peer of this.#tracker.peers)
      if (this.#tracker.isVoter(peer.id) && (successor === undefined || peer.effectiveMatch > successor.effectiveMatch))
        successor = peer;
    if (successor !== undefined) this.#replication.sendTimeoutNow(successor.id, this.#term);
    this.#stepDown();
  }

  // ---- leadership transfer (dissertation 3.10)

  /** See Raft.transferLeadership. */
  transfer(to: bigint): RosterError | undefined {
    if (to === this.#config.id) return undefined;
    const peer = this.#tracker.conf.voters.includes(to) ? this.#tracker.peer(to) : undefined;
    if (peer === undefined) return rosterError('BadLeaderTransferee');
    this.#transfer.begin(to);
    if (!this.#transferIfReady(peer)) this.#replication.send(peer, this.#term, true);
    return undefined;
  }

  #transferIfReady(peer: Progress): boolean {
    if (peer.id !== this.#transfer.to || peer.effectiveMatch < this.#log.lastIndex) return false;
    this.#replication.sendTimeoutNow(peer.id, this.#term);
    return true;
  }

  // ---- commit

  /**
   * Whether this leader has committed an entry of its own term, and so knows everything that is committed (6.4, section
   * 8).
   */
  get hasCommittedInTerm(): boolean {
    return this.#log.committed >= this.#termStartIndex;
  }

  /** Called when the leader's own entries become durable. */
  onPersisted(): void {
    if (this.#tracker.self.recordAck(this.#log.stable)) this.#advanceCommit();
  }

  /**
   * 5.4.2: only entries of the current term are committed by counting replicas; earlier ones are committed with them.
   */
  #advanceCommit(): boolean {
    const index = this.#tracker.majorityMatch();
    if (index <= this.#log.committed || this.#log.term(index) !== this.#term) return false;
    this.#uncommittedBytes -= this.#log.bytesBetween(this.#log.committed + 1, index);
    this.#log.commitTo(index);
    for (const context of this.#reads.takeDeferred()) this.#beginRead(context);
    this.#replication.broadcastCommit(this.#term);
    return true;
  }

  // ---- reads (dissertation 6.4)

  /** See Raft.readIndex. */
  readIndex(context: bigint): RosterError | undefined {
    if (this.#reads.count >= this.#config.readsPendingMax) return rosterError('RequestTooManyRequests');
    if (this.hasCommittedInTerm) this.#beginRead(context);
    else this.#reads.defer(context);
    return undefined;
  }

  #beginRead(context: bigint): void {
    if (this.#tracker.isSoleVoter) {
      this.#readStates.push({ context, index: this.#log.committed });
      return;
    }
    this.#reads.add(context, this.#log.committed);
    this.#broadcastHeartbeat();
  }

  #confirmReads(): void {
    const open = this.#reads.openRound;
    if (open > 0) this.#readStates.push(...this.#reads.takeConfirmed(this.#tracker.majorityReadRound(open)));
  }

  // ---- follower responses

  /** Handles an APPEND_RESPONSE or HEARTBEAT_RESPONSE from the current term. */
  step(message: Message): void {
    const peer = this.#tracker.peer(message.from);
    if (peer === undefined) return;
    peer.recentActive = true;
    const refillStarted = this.#trackRefill(peer, message);
    if (message.type === RaftMessageType.values.HEARTBEAT_RESPONSE) this.#handleHeartbeatResponse(peer, message);
    else if (message.reject) this.#replication.handleRejection(peer, message, this.#term);
    else if (message.index > this.#log.lastIndex) this.#replication.sendInconsistency(peer, this.#term, message.index);
    else this.#handleAck(peer, message);
    if (refillStarted) this.#replication.broadcast(this.#term);
    else if (message.refill !== NO_INCARNATION && this.#replication.isRefilled(peer))
      this.#replication.send(peer, this.#term, true);
  }

  /**
   * The leader's side of a refill (refill.ts). Returns true if a refill has just started and its fence must be sent. A
   * message without an incarnation may be stale, which is harmless. Only an acknowledgment proves that the member has a
   * log.
   */
  #trackRefill(peer: Progress, { type, refill, reject, index }: Message): boolean {
    if (refill === peer.refilling) return false;
    const isAppendResponse = type === RaftMessageType.values.APPEND_RESPONSE;
    if (refill === NO_INCARNATION) {
      if (isAppendResponse && !reject) peer.endRefill();
      return false;
    }
    const next = isAppendResponse ? Math.min(index, this.#log.lastIndex) + 1 : this.#log.lastIndex + 1;
    this.#append(NO_DATA);
    peer.beginRefill(refill, this.#log.lastIndex, next);
    return true;
  }

  #handleHeartbeatResponse(peer: Progress, message: Message): void {
    this.#replication.handleHeartbeatResponse(peer, this.#term);
    // The first TIMEOUT_NOW may have been lost, and a duplicate in the same term is harmless.
    this.#transferIfReady(peer);
    if (message.refill !== NO_INCARNATION || message.context <= peer.readRound) return;
    peer.readRound = message.context;
    this.#confirmReads();
  }

  #handleAck(peer: Progress, message: Message): void {
    if (!this.#replication.handleAck(peer, message)) return;
    this.#advanceCommit();
    // The commit index may have advanced while the follower was paused.
    if (peer.sentCommit < this.#log.committed) this.#replication.send(peer, this.#term, true, true);
    this.#replication.sendAll(peer, this.#term);
    this.#transferIfReady(peer);
  }

  /** See Raft.reportSnapshot. */
  reportSnapshot(id: bigint, ok: boolean): void {
    const peer = this.#tracker.peer(id);
    if (peer?.state === 'snapshotting') peer.onSnapshotSent(ok);
  }

  /** See Raft.reportUnreachable. */
  reportUnreachable(id: bigint): void {
    const peer = this.#tracker.peer(id);
    if (peer?.state === 'replicate') peer.becomeProbe();
  }
}

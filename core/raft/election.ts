/**
 * Terms, votes and roles (paper 5.1, 5.2, 5.4.1; figure 4): when a node campaigns, which candidate it votes for, and
 * which leader it follows. Leader behavior is in leadership.ts.
 */
import { assert } from '../util/assert.ts';
import type { HardState } from '../wire/stored.ts';
import { applyConfEntry, hasVote } from './conf-change.ts';
import { NO_NODE, type RaftConfig } from './config.ts';
import type { LeaderState } from './leadership.ts';
import type { RaftLog } from './log.ts';
import { type ConfState, type Message, newMessage, RaftMessageType } from './messages.ts';
import type { Outbox } from './outbox.ts';
import type { Refill } from './refill.ts';
import type { Tracker } from './tracker.ts';

export type RaftRole = 'follower' | 'preCandidate' | 'candidate' | 'leader';

const T = RaftMessageType.values;

/** Messages that only the leader of their term sends. */
function isFromLeader(type: number): boolean {
  return type === T.APPEND || type === T.HEARTBEAT || type === T.SNAPSHOT || type === T.TIMEOUT_NOW;
}

export class Election {
  readonly #config: RaftConfig;
  readonly #log: RaftLog;
  readonly #tracker: Tracker;
  readonly #outbox: Outbox;
  readonly #leadership: LeaderState;
  readonly #refill: Refill;

  #term: number;
  #vote: bigint;
  #role: RaftRole = 'follower';
  #leader = NO_NODE;
  /** Ticks since the last message from a leader or the last vote granted; on a leader, since the last quorum check. */
  #elapsedTicks = 0;
  #timeoutTicks = 0;
  /** True if the leader asked this node to campaign while a configuration change was still unapplied. */
  #hasDeferredCampaign = false;

  constructor(
    config: RaftConfig,
    log: RaftLog,
    tracker: Tracker,
    outbox: Outbox,
    leadership: LeaderState,
    refill: Refill,
    hardState: HardState,
  ) {
    this.#config = config;
    this.#log = log;
    this.#tracker = tracker;
    this.#outbox = outbox;
    this.#leadership = leadership;
    this.#refill = refill;
    // A crash can persist a term's entries but lose the hard state written after them. In that case, the node has not
    // sent anything in that term.
    const isTornWrite = log.lastTerm > hardState.term;
    this.#term = isTornWrite ? log.lastTerm : hardState.term;
    this.#vote = isTornWrite ? NO_NODE : hardState.vote;
    this.stepDown();
  }

  get term(): number {
    return this.#term;
  }
  get vote(): bigint {
    return this.#vote;
  }
  get role(): RaftRole {
    return this.#role;
  }
  get leader(): bigint {
    return this.#leader;
  }

  // ---- time

  /**
   * Advances time by one tick. A follower or candidate may start a campaign, and a leader without quorum steps down.
   */
  tick(): void {
    this.#elapsedTicks++;
    if (this.#role === 'leader') {
      if (this.#elapsedTicks >= this.#config.electionTicks) this.#checkQuorum();
    } else if (this.#elapsedTicks >= this.#timeoutTicks && this.#canCampaign) {
      this.#elapsedTicks = 0;
      this.campaign();
    }
  }

  /** Dissertation 6.2: a leader cut off from the majority must not keep its clients waiting. */
  #checkQuorum(): void {
    this.#elapsedTicks = 0;
    if (this.#config.checkQuorum && !this.#tracker.checkAndResetQuorumActivity()) this.stepDown();
  }

  /** Starts an election immediately, if this node is eligible to campaign. */
  campaign(): void {
    if (this.#role === 'leader' || !this.#canCampaign) return;
    if (this.#config.preVote) this.#becomePreCandidate();
    else this.#becomeCandidate(false);
  }

  /** Dissertation 3.10: campaigns at the leader's request, skipping PreVote, as if the election timeout had elapsed. */
  campaignForTransfer(): void {
    if (this.#refill.isActive) return;
    this.#hasDeferredCampaign = !this.#canCampaign;
    if (!this.#hasDeferredCampaign) this.#becomeCandidate(true);
  }

  /** Called after entries are applied. Retries a deferred campaign that the leader requested. */
  onApplied(): void {
    if (this.#hasDeferredCampaign) this.campaignForTransfer();
  }

  /**
   * A node may campaign if it is a voter in either the active configuration or the latest one in its log, because a
   * voter that is being removed may have the only complete log (dissertation 4.2.2). It may not campaign while a
   * snapshot is replacing its state, while a committed configuration change is unapplied (a later one may exist), or
   * while it is refilling its log and does not know its earlier votes.
   */
  get #canCampaign(): boolean {
    if (this.#refill.isActive) return false;
    if (this.#log.hasPendingSnapshot || this.#log.hasUnappliedConfChange) return false;
    const { id } = this.#config;
    return this.#tracker.isVoter(id) || hasVote(this.#latestConf, id);
  }

  /** The latest configuration in the log, committed or not. */
  get #latestConf(): ConfState {
    const { conf } = this.#tracker;
    const change = this.#log.pendingConfChange;
    return change === undefined ? conf : applyConfEntry(conf, change);
  }

  // ---- roles (paper figure 4)

  #reset(term: number): void {
    if (term !== this.#term) {
      this.#term = term;
      this.#vote = NO_NODE;
    }
    this.#leader = NO_NODE;
    this.#hasDeferredCampaign = false;
    this.#elapsedTicks = 0;
    this.#timeoutTicks = this.#config.electionTicks + this.#config.prng.int(this.#config.electionTicks);
    this.#leadership.end();
    this.#tracker.reset(this.#log.lastIndex, this.#log.committed);
  }

  /** Becomes a follower in the current term, with no known leader. */
  stepDown(): void {
    this.#becomeFollower(this.#term, NO_NODE);
  }

  #becomeFollower(term: number, leader: bigint): void {
    assert(term >= this.#term, 'raft: a term never goes back');
    this.#reset(term);
    this.#role = 'follower';
    this.#leader = leader;
  }

  /**
   * Dissertation 9.6: checks whether this node could win an election, without starting a new term or casting its vote.
   */
  #becomePreCandidate(): void {
    this.#role = 'preCandidate';
    this.#leader = NO_NODE;
    this.#elapsedTicks = 0;
    this.#tracker.clearVotes();
    this.#tracker.useLatestConf(this.#latestConf, this.#log.lastIndex);
    if (this.#tracker.recordVote(this.#config.id, true) === 'won') this.#becomeCandidate(false);
    else this.#requestVotes(T.PRE_VOTE, this.#term + 1, false);
  }

  /**
   * Figure 2, Candidates: starts a new term, votes for itself (the vote counts once it is durable) and requests votes.
   */
  #becomeCandidate(transfer: boolean): void {
    this.#tracker.useLatestConf(this.#latestConf, this.#log.lastIndex);
    this.#reset(this.#term + 1);
    this.#role = 'candidate';
    this.#vote = this.#config.id;
    this.#requestVotes(T.VOTE, this.#term, transfer);
  }

  #requestVotes(type: typeof T.PRE_VOTE | typeof T.VOTE, term: number, transfer: boolean): void {
    for (const { id } of this.#tracker.otherVoters) {
      const message = newMessage(type, id, term);
      message.transfer = transfer;
      message.index = this.#log.lastIndex;
      message.log_term = this.#log.lastTerm;
      this.#outbox.send(message);
    }
  }

  #countVote(from: bigint, granted: boolean): void {
    const result = this.#tracker.recordVote(from, granted);
    if (result === 'lost') this.stepDown();
    if (result !== 'won') return;
    if (this.#role === 'preCandidate') this.#becomeCandidate(false);
    else this.#becomeLeader();
  }

  #becomeLeader(): void {
    assert(this.#outbox.durableHardState.term === this.#term, 'raft: leading in a term that a crash would forget');
    this.#reset(this.#term);
    this.#role = 'leader';
    this.#leader = this.#config.id;
    this.#leadership.begin(this.#term);
  }

  /** Handles a message that only the leader of this term sends. */
  follow(leader: bigint): void {
    assert(this.#role !== 'leader', 'raft: two leaders in one term');
    if (this.#role !== 'follower') this.#becomeFollower(this.#term, leader);
    this.#leader = leader;
    this.#elapsedTicks = 0;
  }

  /**
   * Called when the leader confirms that the refill is complete (refill.ts). Records this node's vote in the current
   * term as cast for that leader.
   */
  completeRefill(): void {
    assert(this.#role === 'follower' && this.#leader !== NO_NODE, 'raft: a refill ended by nobody');
    this.#vote = this.#leader;
    this.#refill.end();
  }

  // ---- terms (5.1)

  /** Handles a message from a higher term (5.1). Returns false if the message must be ignored. */
  enterTerm(message: Message): boolean {
    const { type, term } = message;
    if (type === T.VOTE || type === T.PRE_VOTE) {
      // 4.2.3: a node that hears from a leader does not help to depose it, unless that leader asked for the election.
      const hasRecentLeader = this.#leader !== NO_NODE && this.#elapsedTicks < this.#config.electionTicks;
      if (this.#config.checkQuorum && hasRecentLeader && !message.transfer) return false;
    }
    // A PreVote carries a term that no node has entered yet.
    if (type === T.PRE_VOTE || (type === T.PRE_VOTE_RESPONSE && !message.reject)) return true;
    const { role } = this;
    const [elapsed, timeout] = [this.#elapsedTicks, this.#timeoutTicks];
    this.#becomeFollower(term, isFromLeader(type) ? message.from : NO_NODE);
    if (!isFromLeader(type) && role !== 'leader') {
      // Only a message from a leader or a granted vote resets the election timer (figure 2). Otherwise, a node with a
      // faster timer but a log too short to win could keep blocking the nodes that can win.
      [this.#elapsedTicks, this.#timeoutTicks] = [elapsed, timeout];
    }
    return true;
  }

  /** Rejects or ignores a message from a lower term (5.1). */
  handleStaleTerm(message: Message): void {
    if (isFromLeader(message.type) && (this.#config.checkQuorum || this.#config.preVote)) {
      // That leader never accepts our vote requests, and we never accept its entries. Sending our term forces it to
      // step down; otherwise this node would stay locked out.
      const response = newMessage(T.APPEND_RESPONSE, message.from, this.#term);
      response.refill = this.#refill.incarnation;
      this.#outbox.send(response);
    } else if (message.type === T.PRE_VOTE || message.type === T.VOTE) {
      // RequestVote receiver, rule 1: the candidate learns the current term. Without a response, it could campaign in
      // stale terms forever, while a node with a shorter log, which cannot win, keeps raising the term ahead of it.
      const type = message.type === T.PRE_VOTE ? T.PRE_VOTE_RESPONSE : T.VOTE_RESPONSE;
      const response = newMessage(type, message.from, this.#term);
      response.reject = true;
      this.#outbox.send(response);
    }
  }

  // ---- votes

  /**
   * RequestVote receiver (figure 2; 5.4.1 for the log check). PreVote runs the same check without casting a vote. Every
   * request gets a response, even from a learner and regardless of the local configuration (4.1): either side may be
   * one configuration change behind, and only the candidate's configuration decides which votes count.
   */
  handleVoteRequest(message: Message): void {
    const isPreVote = message.type === T.PRE_VOTE;
    const canVote =
      this.#vote === message.from ||
      (this.#vote === NO_NODE && this.#leader === NO_NODE) ||
      (isPreVote && message.term > this.#term);
    const granted = canVote && !this.#refill.isActive && this.#log.isUpToDate(message.index, message.log_term);
    const type = isPreVote ? T.PRE_VOTE_RESPONSE : T.VOTE_RESPONSE;
    const response = newMessage(type, message.from, granted ? message.term : this.#term);
    response.reject = !granted;
    if (granted && !isPreVote) {
      this.#elapsedTicks = 0;
      this.#vote = message.from;
    } else if (!isPreVote && this.#role === 'candidate' && this.#log.isBehind(message.index, message.log_term)) {
      // The other candidate has a better chance, so let it go first. Otherwise, a rejoining member that knows only
      // former members could start each term just ahead of the candidate that can win.
      this.#elapsedTicks = 0;
    }
    this.#outbox.send(response);
  }

  handleVoteResponse(message: Message): void {
    const isPreVote = message.type === T.PRE_VOTE_RESPONSE;
    if (this.#role !== (isPreVote ? 'preCandidate' : 'candidate')) return;
    // A granted PreVote carries the next term, while a rejection carries the voter's own term.
    if (isPreVote && !message.reject && message.term !== this.#term + 1) return;
    this.#countVote(message.from, !message.reject);
  }

  /** Called when a write becomes durable, since it may include this node's vote for itself. */
  onPersisted(): void {
    if (this.#role !== 'candidate') return;
    const { term, vote } = this.#outbox.durableHardState;
    const { id } = this.#config;
    if (term === this.#term && vote === id && !this.#tracker.hasVoted(id)) this.#countVote(id, true);
  }
}

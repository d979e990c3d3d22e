/**
 * Tracks the configuration, each member's progress and the votes in the current election, and computes quorums. In a
 * joint configuration, a quorum requires a majority of both the old and the new voters (paper section 6). Learners
 * never count.
 */
import { createConfState, hasVote } from './conf-change.ts';
import type { RaftConfig } from './config.ts';
import type { ConfState } from './messages.ts';
import { Progress } from './progress.ts';
import { computeQuorumValue, majority, tallyVotes, type VoteResult } from './quorum.ts';
import { NO_INCARNATION } from './refill.ts';

export class Tracker {
  /** This node's own progress, whether or not it is a member. */
  readonly self: Progress;
  readonly #config: RaftConfig;
  readonly #votes = new Map<bigint, boolean>();
  readonly #scratch: number[] = [];
  #conf: ConfState;
  #peers: readonly Progress[] = [];
  /** The voter sets. Elections, commits, read confirmations and quorum checks require a majority of each set. */
  #quorums: readonly (readonly Progress[])[] = [];

  constructor(config: RaftConfig, conf: ConfState | undefined) {
    this.#config = config;
    this.self = this.#newProgress(config.id);
    this.#conf = conf ?? createConfState(config.voters);
    this.switchToConf(this.#conf, 0);
  }

  #newProgress(id: bigint): Progress {
    return new Progress(id, this.#config.inflightAppendsMax, this.#config.inflightBytesMax);
  }

  // ---- configuration

  get conf(): ConfState {
    return this.#conf;
  }

  /** Every member but this node, including learners. */
  get peers(): readonly Progress[] {
    return this.#peers;
  }

  /**
   * Activates `conf`. Keeps the progress of existing members, and assumes that a new member's log matches the leader's.
   */
  switchToConf(conf: ConfState, lastIndex: number): void {
    this.#conf = conf;
    this.#rebuildQuorums(conf, lastIndex);
  }

  /**
   * Called before an election. `latest` is the last configuration in the log, at most one change ahead of the active
   * one.
   *
   * A candidate uses `latest`, committed or not, and keeps using it as leader (dissertation 4.1), because the members
   * that know the change is committed may be the very ones it removed. A change that the leader appended itself takes
   * effect only once it is applied, as in etcd, because a newly added member has not been started yet. This is safe,
   * since no other member can get further ahead before this leader has applied the change or lost its majority.
   */
  useLatestConf(latest: ConfState, lastIndex: number): void {
    this.#rebuildQuorums(latest, lastIndex);
  }

  #rebuildQuorums(latest: ConfState, lastIndex: number): void {
    const known = new Map(this.#peers.map((peer) => [peer.id, peer]));
    known.set(this.self.id, this.self);
    const members = new Set<Progress>();
    const ensureProgress = (id: bigint): Progress => {
      let found = known.get(id);
      if (found === undefined) {
        found = this.#newProgress(id);
        found.next = lastIndex + 1;
        // Count a new member as active: it must not cause the leader to step down before it can respond.
        found.recentActive = true;
        known.set(id, found);
      }
      members.add(found);
      return found;
    };
    const buildVoterSets = ({ voters, voters_outgoing, learners }: ConfState): Progress[][] => {
      for (const id of learners) ensureProgress(id);
      return [voters, voters_outgoing].filter((half) => half.length > 0).map((half) => half.map(ensureProgress));
    };
    this.#quorums = buildVoterSets(latest);
    members.delete(this.self);
    this.#peers = [...members];
  }

  /** Whether the node has no configuration yet because it was just created to join a cluster. */
  get isUnconfigured(): boolean {
    return this.#quorums.length === 0;
  }

  /** Whether this node is the only voter. */
  get isSoleVoter(): boolean {
    return this.#quorums.length === 1 && this.#quorums[0]!.length === 1 && this.#quorums[0]![0] === this.self;
  }

  /** Whether `id` is a voter in the active configuration. */
  isVoter(id: bigint): boolean {
    return hasVote(this.#conf, id);
  }

  /** The members to request votes from. */
  get otherVoters(): ReadonlySet<Progress> {
    const voters = new Set(this.#quorums.flat());
    voters.delete(this.self);
    return voters;
  }

  peer(id: bigint): Progress | undefined {
    return this.#peers.find((progress) => progress.id === id);
  }

  /** Resets votes and progress for a new term. */
  reset(lastIndex: number, committed: number): void {
    this.#votes.clear();
    this.self.reset(lastIndex, committed);
    for (const peer of this.#peers) peer.reset(lastIndex, committed);
  }

  // ---- elections (5.2)

  clearVotes(): void {
    this.#votes.clear();
  }

  hasVoted(id: bigint): boolean {
    return this.#votes.has(id);
  }

  /** Records a vote. Repeated responses from the same voter are ignored. */
  recordVote(id: bigint, granted: boolean): VoteResult {
    if (!this.#votes.has(id)) this.#votes.set(id, granted);
    let result: VoteResult = 'won';
    for (const voters of this.#quorums) {
      const half = this.#tally(voters);
      if (half === 'lost') return half;
      if (half === 'pending') result = half;
    }
    return result;
  }

  #tally(voters: readonly Progress[]): VoteResult {
    let granted = 0;
    let rejected = 0;
    for (const { id } of voters) {
      const vote = this.#votes.get(id);
      if (vote === true) granted++;
      else if (vote === false) rejected++;
    }
    return tallyVotes(voters.length, granted, rejected);
  }

  // ---- leadership

  /** The last index that is durable on a majority (5.3). The leader decides whether that commits the entry. */
  majorityMatch(): number {
    if (this.isSoleVoter) return this.self.match;
    return this.#computeMajorityValue((progress) => progress.effectiveMatch);
  }

  /** The last ReadIndex round acknowledged by a majority, counting this node. */
  majorityReadRound(current: number): number {
    this.self.readRound = current;
    return this.#computeMajorityValue((progress) => progress.readRound);
  }

  #computeMajorityValue(value: (progress: Progress) => number): number {
    let reached = Infinity;
    for (const voters of this.#quorums) {
      const values = this.#scratch;
      values.length = 0;
      for (const voter of voters) values.push(value(voter));
      reached = Math.min(reached, computeQuorumValue(values));
    }
    return reached;
  }

  /** Whether a majority, including this node, has been active since the last call. */
  checkAndResetQuorumActivity(): boolean {
    this.self.recentActive = true;
    const active = this.#quorums.every((voters) => {
      const activeVoters = voters.filter((voter) => voter.recentActive && voter.refilling === NO_INCARNATION);
      return activeVoters.length >= majority(voters.length);
    });
    for (const peer of this.#peers) peer.recentActive = false;
    return active;
  }
}

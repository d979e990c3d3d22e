/**
 * Refill: a member whose log was corrupted fetches it again from its peers. Before the corruption, it may have cast
 * votes and acknowledged entries that it no longer has any record of. This file defines such a member's state and when
 * a refill is allowed; the leader's side is in progress.ts and leadership.ts. Based on Viewstamped Replication
 * Revisited, 4.3, and Michael et al., Recovering Shared Objects Without Stable Storage (DISC 2017).
 */
import type { HardState } from '../wire/stored.ts';
import type { ConfState } from './messages.ts';
import { majority } from './quorum.ts';

/** The incarnation of a member that is not refilling. */
export const NO_INCARNATION = 0n;

/**
 * Whether `id` may drop its log and fetch it from its peers, which requires the other voters in `conf` to form a
 * majority. Never true in a cluster of one or two voters, where no other member is guaranteed to have the entries that
 * `id` acknowledged, or for a member that has no configuration.
 */
export function canRefill({ voters, voters_outgoing: outgoing }: ConfState, id: bigint): boolean {
  const othersFormMajority = (half: readonly bigint[]) =>
    half.filter((voter) => voter !== id).length >= majority(half.length);
  return othersFormMajority(voters) && (outgoing.length === 0 || othersFormMajority(outgoing));
}

/**
 * The member starts with an empty log after its applied state, identified by a new random number (its *incarnation*)
 * that is stored in its hard state. Until the leader confirms that the refill is complete, the member grants no votes,
 * starts no elections, ignores the commit index in heartbeats (which may refer to the lost log), and attaches its
 * incarnation to every message to a leader.
 *
 * A leader that sees a new incarnation resets the member's progress, appends an empty entry (the *fence*), and
 * replicates as usual, but does not count the member toward commits, reads or quorum checks. Once the other members
 * have committed the fence and the member has stored it durably, an APPEND echoes the incarnation. The member then
 * writes a hard state without the incarnation and with a vote for this leader. From then on, its messages carry no
 * incarnation and count again.
 *
 * Safety argument: let E be the fence, L its leader and t its term. Consider a member that never lost its log but has
 * been unreachable since the corruption. The other members cannot tell the two cases apart until the refill is
 * complete, because messages with an incarnation never count. In that history E is committed, so every leader of a
 * later term has E (Leader Completeness, paper 5.4.3; with membership changes, dissertation 4).
 * - Votes cast before the corruption. In a term after t, the candidate requested the vote before E existed, so it lacks
 *   E, and no candidate without E can win a term after t, with or without this vote. The member may therefore vote
 *   again. In t, L is the leader and the member's vote goes to L. The member no longer votes in earlier terms, because
 *   its own term is t.
 * - Entries acknowledged before the corruption. A leader of a term after t cannot have received such an acknowledgment,
 *   as it would have been elected before E existed, without E. Entries acknowledged to L precede E in L's log. Entries
 *   acknowledged to an earlier leader, if committed, are also in L's log before E. The refilled log therefore has every
 *   entry that this member helped commit. Delayed acknowledgments are harmless too: they carry no incarnation, and
 *   until the refill is complete the member cannot help elect a leader that lacks those entries.
 * - Losing the log again produces a new incarnation and a new fence.
 *
 * The tradeoff is that the other members must form a majority of the voters ({@link canRefill}).
 */
export class Refill {
  readonly #wasActiveAtStartup: boolean;
  #incarnation: bigint;

  constructor(hardState: HardState) {
    this.#incarnation = hardState.refilling ?? NO_INCARNATION;
    this.#wasActiveAtStartup = this.isActive;
  }

  get isActive(): boolean {
    return this.#incarnation !== NO_INCARNATION;
  }

  /** The incarnation that this member's messages carry. */
  get incarnation(): bigint {
    return this.#incarnation;
  }

  /** Called when the leader confirms that the refill is complete. */
  end(): void {
    this.#incarnation = NO_INCARNATION;
  }

  /** Adds the refill state to `hardState` before it is written. The end of a refill is recorded explicitly. */
  annotate(hardState: HardState): HardState {
    return this.#wasActiveAtStartup ? { ...hardState, refilling: this.#incarnation } : hardState;
  }
}

/**
 * The membership change queue. Only one change is in flight at a time, and the leader validates each against etcd's
 * rules right before proposing it. Followers forward their changes to the leader.
 */
import { GrpcStatus, otherError, type RosterError, rosterError } from '../errors.ts';
import type { ClusterView, Machine } from '../machine/machine.ts';
import { type ConfChange, ConfChangeType, ConfTransition } from '../raft/conf-change.ts';
import type { Raft } from '../raft/raft.ts';
import { encode } from '../wire/binary.ts';
import { MemberChange } from '../wire/stored.ts';
import type { Proposal, Proposals } from './proposals.ts';

/** Maximum number of queued changes. There is rarely more than one. */
export const MEMBER_CHANGES_WAITING_MAX = 64;

export class MemberChanges {
  readonly #proposals: Proposals;
  #queuedChanges: Proposal[] = [];

  constructor(proposals: Proposals) {
    this.#proposals = proposals;
  }

  get isFull(): boolean {
    return this.#queuedChanges.length >= MEMBER_CHANGES_WAITING_MAX;
  }

  add(proposal: Proposal): void {
    this.#proposals.admit(proposal);
    this.#queuedChanges.push(proposal);
  }

  /** On the leader: proposes the next change if Raft allows one now. */
  append(raft: Raft, machine: Pick<Machine, 'checkMemberChange'>, view: ClusterView): void {
    while (this.#queuedChanges.length > 0 && raft.mayChangeConf) {
      const proposal = this.#queuedChanges.shift()!;
      const change = proposal.change!;
      const isBoundToOtherTerm = proposal.boundTerm > 0 && proposal.boundTerm !== raft.term;
      const error = isBoundToOtherTerm
        ? rosterError('LeaderChanged')
        : (machine.checkMemberChange(change, view) ?? raft.proposeConfChange(toConfChange(change)));
      if (error === undefined) this.#proposals.markAppended([proposal], raft.log.lastIndex, raft.term);
      else this.#proposals.reject([proposal], error);
    }
  }

  /**
   * On a follower: removes and returns the changes to forward to the leader. Changes received from other members are
   * not forwarded again.
   */
  take(): Proposal[] {
    const waiting = this.#queuedChanges;
    this.#queuedChanges = [];
    const bound = waiting.filter((proposal) => proposal.boundTerm > 0);
    if (bound.length === 0) return waiting;
    this.#proposals.reject(bound, rosterError('LeaderChanged'));
    return waiting.filter((proposal) => proposal.boundTerm === 0);
  }

  get hasWaiting(): boolean {
    return this.#queuedChanges.length > 0;
  }

  expire(tick: number): void {
    if (this.#queuedChanges.length === 0) return;
    const expired = this.#queuedChanges.filter((proposal) => proposal.deadlineTick <= tick);
    if (expired.length === 0) return;
    this.#queuedChanges = this.#queuedChanges.filter((proposal) => proposal.deadlineTick > tick);
    this.#proposals.reject(expired, rosterError('Timeout'));
  }

  rejectAll(error: RosterError): void {
    const waiting = this.#queuedChanges;
    this.#queuedChanges = [];
    this.#proposals.reject(waiting, error);
  }
}

function toConfChange(change: MemberChange): ConfChange {
  const { ADD_VOTER, ADD_LEARNER, REMOVE } = ConfChangeType.values;
  const { add, promote, remove } = change;
  const single =
    add !== undefined
      ? { type: add.isLearner ? ADD_LEARNER : ADD_VOTER, node: add.ID }
      : promote !== undefined
        ? { type: ADD_VOTER, node: promote }
        : { type: REMOVE, node: remove ?? 0n };
  return { transition: ConfTransition.values.AUTO, changes: [single], context: encode(MemberChange, change) };
}

/** A membership change must have exactly one action. */
export function validateChangeShape({ add, promote, remove }: Omit<MemberChange, 'id'>): RosterError | undefined {
  if ([add, promote, remove].filter((part) => part !== undefined).length === 1) return undefined;
  return otherError(GrpcStatus.INVALID_ARGUMENT, 'a membership change must add, promote or remove exactly one member');
}

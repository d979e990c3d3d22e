/**
 * Tracks this node's pending requests, including their order, limits and deadlines. A request first waits to be
 * appended to the log, then for its entry to be applied. Every `done` is called exactly once; nothing more is reported
 * after a timeout. A request whose entry is known to have been overwritten is proposed again.
 */
import { type RosterError, rosterError } from '../errors.ts';
import type { ApplyResult } from '../machine/machine.ts';
import { assert } from '../util/assert.ts';
import type { InternalRequest, MemberChange } from '../wire/stored.ts';
import type { NodeLimits } from './deps.ts';

/** The deadline for requests forwarded by another member, which enforces its own deadline. */
export const NO_DEADLINE_TICK: number = Number.MAX_SAFE_INTEGER;

export type ProposalCallback = (result: ApplyResult) => void;

export interface Proposal {
  readonly id: bigint;
  /**
   * Retained so that the entry does not have to be decoded again when it is applied locally. `undefined` for a
   * membership change.
   */
  readonly request: InternalRequest | undefined;
  readonly change: MemberChange | undefined;
  readonly data: Uint8Array;
  /** `undefined` once called, and for requests forwarded by another member. */
  done: ProposalCallback | undefined;
  readonly deadlineTick: number;
  /** If nonzero, only this node may propose the request, as the leader of this term. 0 allows any leader. */
  readonly boundTerm: number;
}

/** Proposals appended to the log together: `proposals[i]` is entry `firstIndex + i`. */
interface Batch {
  readonly firstIndex: number;
  readonly term: number;
  readonly proposals: readonly Proposal[];
  /** Proposals before this offset have been applied. */
  appliedCount: number;
  /** Proposals before this offset have timed out. */
  expiredCount: number;
}

/** Delivers the result to the caller, unless one was already delivered. */
export function completeProposal(proposal: Proposal, result: ApplyResult): void {
  const { done } = proposal;
  proposal.done = undefined;
  done?.(result);
}

export class Proposals {
  readonly #limits: NodeLimits;
  /** Not in any log yet, oldest first. */
  #queuedProposals: Proposal[] = [];
  /** In the log but not applied, in index order. */
  readonly #batches: Batch[] = [];
  #count = 0;
  #bytes = 0;

  constructor(limits: NodeLimits) {
    this.#limits = limits;
  }

  /** The number of unresolved requests, including those whose caller has already timed out. */
  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get hasWaiting(): boolean {
    return this.#queuedProposals.length > 0;
  }

  /** Whether adding `count` requests totaling `bytes` would exceed a limit. */
  isFull(bytes: number, count = 1): boolean {
    const { proposalsPendingMax, proposalBytesPendingMax } = this.#limits;
    return this.#count + count > proposalsPendingMax || this.#bytes + bytes > proposalBytesPendingMax;
  }

  /** Counts the proposal toward the limits without queuing it. The caller must queue it. */
  admit(proposal: Proposal): void {
    this.#count++;
    this.#bytes += proposal.data.length;
  }

  add(proposal: Proposal): void {
    this.admit(proposal);
    this.#queuedProposals.push(proposal);
  }

  /**
   * Dequeues the next batch, rejecting any requests bound to another term. The caller must propose or reject the batch.
   */
  takeBatch(term: number, bytesMax: number): readonly Proposal[] {
    let taken = 0;
    let bytes = 0;
    let hasTermBound = false;
    while (taken < this.#queuedProposals.length) {
      const proposal = this.#queuedProposals[taken]!;
      bytes += proposal.data.length;
      if (bytes > bytesMax && taken > 0) break;
      hasTermBound ||= proposal.boundTerm > 0;
      taken++;
    }
    let batch = this.#queuedProposals;
    if (taken === batch.length) this.#queuedProposals = [];
    else batch = batch.splice(0, taken);
    return hasTermBound ? this.#rejectOtherTerms(batch, term) : batch;
  }

  #rejectOtherTerms(batch: readonly Proposal[], term: number): readonly Proposal[] {
    const isBoundToOtherTerm = (proposal: Proposal) => proposal.boundTerm > 0 && proposal.boundTerm !== term;
    // This is rare, and only happens after a leader change.
    if (!batch.some(isBoundToOtherTerm)) return batch;
    this.reject(batch.filter(isBoundToOtherTerm), rosterError('LeaderChanged'));
    return batch.filter((proposal) => !isBoundToOtherTerm(proposal));
  }

  /** Returns a batch to the front of the queue when the log has no room for it. */
  putBack(batch: readonly Proposal[]): void {
    this.#queuedProposals = [...batch, ...this.#queuedProposals];
  }

  /** Records that the batch was appended in `term`, starting at `firstIndex`. */
  markAppended(batch: readonly Proposal[], firstIndex: number, term: number): void {
    this.#batches.push({ firstIndex, term, proposals: batch, appliedCount: 0, expiredCount: 0 });
  }

  reject(proposals: readonly Proposal[], error: RosterError): void {
    for (const proposal of proposals) {
      this.markSettled(proposal);
      completeProposal(proposal, error);
    }
  }

  /** Rejects all queued requests. */
  rejectAll(error: RosterError): void {
    for (const batch of this.#batches.splice(0)) this.reject(batch.proposals.slice(batch.appliedCount), error);
    const waiting = this.#queuedProposals;
    this.#queuedProposals = [];
    this.reject(waiting, error);
  }

  /**
   * Handles proposals that are known never to commit. Requests whose caller is still waiting are proposed again, except
   * for term-bound requests and membership changes.
   */
  requeue(proposals: readonly Proposal[]): void {
    const retries: Proposal[] = [];
    for (const proposal of proposals) {
      if (proposal.done !== undefined && proposal.boundTerm === 0 && proposal.change === undefined)
        retries.push(proposal);
      else this.reject([proposal], rosterError('LeaderChanged'));
    }
    this.#queuedProposals = [...retries, ...this.#queuedProposals].sort((a, b) => a.deadlineTick - b.deadlineTick);
  }

  /**
   * Called before entry `index` of `term` is applied. Returns the originating proposal if the entry was proposed
   * locally. Indexes must arrive in order, without gaps.
   */
  take(index: number, term: number): Proposal | undefined {
    this.#requeueOverwritten(term);
    const batch = this.#batches[0];
    // An entry from an older term at this index means that the batch was overwritten, but the batch's own term may not
    // have ended yet.
    if (batch === undefined || index < batch.firstIndex || batch.term > term) return undefined;
    const offset = index - batch.firstIndex;
    assert(offset < batch.proposals.length, 'proposals: an entry was left out');
    const proposal = batch.proposals[offset]!;
    batch.appliedCount = offset + 1;
    if (batch.appliedCount === batch.proposals.length) this.#batches.shift();
    this.markSettled(proposal);
    return proposal;
  }

  /**
   * Terms never decrease along a log: once an entry of `term` is applied, uncommitted entries of earlier terms have
   * been overwritten and will never be committed.
   */
  #requeueOverwritten(term: number): void {
    if (this.#batches.length === 0 || this.#batches[0]!.term >= term) return;
    const overwritten: Proposal[] = [];
    for (let batch = this.#batches[0]; batch !== undefined && batch.term < term; batch = this.#batches[0]) {
      this.#batches.shift();
      overwritten.push(...batch.proposals.slice(batch.appliedCount));
    }
    this.requeue(overwritten);
  }

  /**
   * Called after installing a snapshot whose last entry is from `term`. Proposals appended up to that term fail with
   * Timeout, because their outcome is unknown.
   */
  abandonUpToTerm(term: number): void {
    for (let batch = this.#batches[0]; batch !== undefined && batch.term <= term; batch = this.#batches[0]) {
      this.#batches.shift();
      this.reject(batch.proposals.slice(batch.appliedCount), rosterError('Timeout'));
    }
  }

  /** Stops counting the proposal toward the limits. */
  markSettled(proposal: Proposal): void {
    this.#count--;
    this.#bytes -= proposal.data.length;
  }

  /** Fails every request past its deadline with Timeout. Deadlines are in order within a batch. */
  expire(tick: number): void {
    for (const batch of this.#batches) {
      while (batch.expiredCount < batch.proposals.length) {
        const proposal = batch.proposals[batch.expiredCount]!;
        if (proposal.done !== undefined && proposal.deadlineTick > tick) break;
        batch.expiredCount++;
        completeProposal(proposal, rosterError('Timeout'));
      }
    }
    const expired = this.#queuedProposals.filter((proposal) => proposal.deadlineTick <= tick);
    if (expired.length === 0) return;
    this.#queuedProposals = this.#queuedProposals.filter((proposal) => proposal.deadlineTick > tick);
    this.reject(expired, rosterError('Timeout'));
  }
}

/**
 * Tracks the requests that a follower has forwarded to the leader: the term in which each batch was sent, the leader's
 * reply, and the mapping from entries to requests. A batch is resent until the leader of its term replies, and is never
 * sent to the leader of another term. Requests that can no longer commit because their term has ended are proposed
 * again (see Proposals.requeue).
 */
import { type RosterError, rosterError } from '../errors.ts';
import { IdTable } from '../util/id-table.ts';
import { fromPeerError } from './peer-error.ts';
import type { Forward, ForwardReply } from './peer-message.ts';
import { completeProposal, type Proposal, type Proposals } from './proposals.ts';

/** Maximum number of unacknowledged batches. Beyond it, requests queue up for later batches. */
export const FORWARDS_UNACKED_MAX = 16;
/** Maximum total size of the requests in a batch. A batch always holds at least one request. */
export const FORWARD_BYTES_MAX = 1024 * 1024;
/** Ticks before an unacknowledged batch is resent, in case the batch or its reply was lost. */
const RESEND_TICKS = 3;

interface Batch {
  readonly id: bigint;
  readonly term: number;
  readonly proposals: readonly Proposal[];
  /** The number of requests not yet applied. */
  unappliedCount: number;
  /** The leader has the batch in its log, or soon will. */
  accepted: boolean;
  sentTick: number;
}

interface SentRequest {
  /** The request ID. */
  readonly id: bigint;
  readonly batch: Batch;
  readonly proposal: Proposal;
}

export class Forwards {
  readonly #proposals: Proposals;
  readonly #runId: bigint;
  /** In the order in which they were first sent. */
  #batches: Batch[] = [];
  readonly #byRequest = new IdTable<bigint, SentRequest>((id) => Number(BigInt.asIntN(32, id)));
  #unackedCount = 0;

  /** `run` must not have been used by this member before. */
  constructor(proposals: Proposals, run: bigint) {
    this.#proposals = proposals;
    this.#runId = run;
  }

  get isFull(): boolean {
    return this.#unackedCount >= FORWARDS_UNACKED_MAX;
  }

  /** Takes ownership of `proposals` and returns the message to send to the leader of `term`. `id` must be unique. */
  begin(proposals: readonly Proposal[], id: bigint, term: number, tick: number): Forward {
    const batch: Batch = { id, term, proposals, unappliedCount: proposals.length, accepted: false, sentTick: tick };
    this.#batches.push(batch);
    this.#unackedCount++;
    for (const proposal of proposals) this.#byRequest.add({ id: proposal.id, batch, proposal });
    return this.#buildMessage(batch);
  }

  #buildMessage(batch: Batch): Forward {
    const [first] = batch.proposals;
    const floor = this.#batches[0]?.id ?? batch.id;
    const message: Forward = { term: batch.term, batch: batch.id, floor, requests: [], run: this.#runId };
    if (first?.change !== undefined) message.member_change = first.change;
    else message.requests = batch.proposals.map((proposal) => proposal.data);
    return message;
  }

  /** Called on every tick. Returns the messages to resend to the leader of `term`. */
  resend(term: number, tick: number): Forward[] {
    const messages: Forward[] = [];
    if (this.#unackedCount === 0) return messages;
    for (const batch of this.#batches) {
      if (batch.accepted || batch.term !== term || tick - batch.sentTick < RESEND_TICKS) continue;
      batch.sentTick = tick;
      messages.push(this.#buildMessage(batch));
    }
    return messages;
  }

  /**
   * Handles the leader's reply to a batch. A rejected batch had no effect. During a leadership transfer, the batch
   * waits for the outcome.
   */
  handleReply({ batch: id, term, error }: ForwardReply): void {
    const batch = this.#batches.find((candidate) => candidate.id === id);
    if (batch === undefined || batch.term !== term || batch.accepted) return;
    if (error === undefined) {
      batch.accepted = true;
      this.#unackedCount--;
      return;
    }
    const rejection = fromPeerError(error);
    const unapplied = this.#removeBatch(batch);
    if (rejection.code === 'LeaderChanged') this.#proposals.requeue(unapplied);
    else this.#proposals.reject(unapplied, rejection);
  }

  /** Called before the entry for this request is applied. Returns the proposal if it originated on this node. */
  take(request: bigint): Proposal | undefined {
    const found = this.#byRequest.get(request);
    if (found === undefined) return undefined;
    this.#byRequest.delete(request);
    if (--found.batch.unappliedCount === 0) this.#removeBatch(found.batch);
    this.#proposals.markSettled(found.proposal);
    return found.proposal;
  }

  get isEmpty(): boolean {
    return this.#batches.length === 0;
  }

  /**
   * Called before an entry of `term` is applied. Proposals sent to earlier leaders that have not appeared in the log by
   * now never will.
   */
  requeueOverwritten(term: number): void {
    if (this.#batches.length === 0 || this.#batches[0]!.term >= term) return;
    const overwritten: Proposal[] = [];
    for (const batch of this.#batches) if (batch.term < term) overwritten.push(...this.#removeBatch(batch));
    if (overwritten.length > 0) this.#proposals.requeue(overwritten);
  }

  /**
   * Called after installing a snapshot whose last entry is from `term`. Requests sent up to that term fail with
   * Timeout, because their outcome is unknown.
   */
  abandonUpToTerm(term: number): void {
    for (const batch of this.#batches)
      if (batch.term <= term) this.#proposals.reject(this.#removeBatch(batch), rosterError('Timeout'));
  }

  rejectAll(error: RosterError): void {
    for (const batch of this.#batches) this.#proposals.reject(this.#removeBatch(batch), error);
  }

  /** Fails every request past its deadline with Timeout. The request's outcome remains unknown. */
  expire(tick: number): void {
    for (const { proposals } of this.#batches) {
      // Deadlines are in order within a batch.
      for (const proposal of proposals) {
        if (proposal.deadlineTick > tick) break;
        completeProposal(proposal, rosterError('Timeout'));
      }
    }
  }

  /** Removes the batch and returns its unapplied proposals. */
  #removeBatch(batch: Batch): Proposal[] {
    // Create a new array, because callers may be iterating over the old one.
    this.#batches = this.#batches.filter((other) => other !== batch);
    if (!batch.accepted) this.#unackedCount--;
    return batch.proposals.filter((proposal) => this.#byRequest.delete(proposal.id));
  }
}

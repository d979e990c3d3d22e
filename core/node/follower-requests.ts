/**
 * The leader's handling of requests from other members: proposes each forwarded batch at most once, and serves
 * leader-only queries. A node that is not the leader rejects queries and ignores forwarded requests.
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../errors.ts';
import type { Raft } from '../raft/raft.ts';
import { decode } from '../wire/binary.ts';
import { InternalRequest } from '../wire/stored.ts';
import { ForwardInbox } from './forward-inbox.ts';
import type { LeaseCalls } from './lease-calls.ts';
import type { MemberChanges } from './member-changes.ts';
import { peerError } from './peer-error.ts';
import type { Answer, Ask, Forward } from './peer-message.ts';
import type { Post } from './post.ts';
import { NO_DEADLINE_TICK, type Proposal, type Proposals } from './proposals.ts';
import type { Reads } from './reads.ts';
import type { Requests } from './requests.ts';

export interface FollowerRequestsParts {
  readonly id: bigint;
  readonly raft: Raft;
  readonly proposals: Proposals;
  readonly changes: MemberChanges;
  readonly reads: Reads;
  readonly leases: LeaseCalls;
  readonly requests: Requests;
  readonly post: Post;
}

export class FollowerRequests {
  readonly #parts: FollowerRequestsParts;
  readonly #inbox = new ForwardInbox();
  /** Maps each member with uncommitted requests to the lowest index that its entries can have. */
  readonly #awaited = new Map<bigint, number>();
  /** Batches to acknowledge with the next `flush`. */
  #taken: { from: bigint; forward: Forward }[] = [];

  constructor(parts: FollowerRequestsParts) {
    this.#parts = parts;
  }

  /** Handles requests forwarded by another member. That member waits for the resulting entries itself. */
  forwarded(from: bigint, forward: Forward): void {
    if (this.#parts.raft.role !== 'leader') return;
    const verdict = this.#inbox.look(from, forward, this.#parts.raft.term);
    if (verdict === 'ignore' || verdict === 'pending') return;
    if (verdict !== 'new') this.#reply(from, forward, verdict === 'taken' ? undefined : verdict);
    else if (forward.member_change !== undefined) this.#takeChange(from, forward);
    else {
      const refusal = this.#take(forward);
      this.#inbox.remember(from, forward, refusal ?? 'taken');
      if (refusal !== undefined) this.#reply(from, forward, refusal);
      else {
        this.#taken.push({ from, forward });
        if (!this.#awaited.has(from)) this.#awaited.set(from, this.#parts.raft.log.lastIndex + 1);
      }
    }
  }

  /**
   * Removes and returns the members that may have requests among the entries up to `committed`. This is only a hint for
   * notifying them early.
   */
  takeAwaited(committed: number): bigint[] {
    const found: bigint[] = [];
    for (const [id, index] of this.#awaited) {
      if (index > committed) continue;
      found.push(id);
      if (committed >= this.#parts.raft.log.lastIndex) this.#awaited.delete(id);
      else this.#awaited.set(id, committed + 1);
    }
    return found;
  }

  /**
   * Acknowledges the batches accepted since the last call. The acknowledgments go out in the same turn as the entries.
   */
  flush(): void {
    if (this.#taken.length === 0) return;
    for (const { from, forward } of this.#taken) this.#reply(from, forward, undefined);
    this.#taken = [];
  }

  #take({ requests, term }: Forward): RosterError | undefined {
    let bytes = 0;
    for (const data of requests) bytes += data.length;
    if (this.#parts.requests.isFull(bytes, requests.length)) return rosterError('RequestTooManyRequests');
    const taken: Proposal[] = [];
    const base = { change: undefined, done: undefined, deadlineTick: NO_DEADLINE_TICK, boundTerm: term };
    for (const data of requests) {
      const request = decoded(data);
      // Reject an undecodable request, which would halt every member that applied it.
      if (request instanceof RosterError) return request;
      taken.push({ id: request.id, request, data, ...base });
    }
    for (const proposal of taken) this.#parts.proposals.add(proposal);
    return undefined;
  }

  /** Queues a membership change. The sender gets a reply once the result is known. */
  #takeChange(from: bigint, forward: Forward): void {
    if (this.#parts.changes.isFull) {
      const refusal = rosterError('RequestTooManyRequests');
      this.#inbox.remember(from, forward, refusal);
      this.#reply(from, forward, refusal);
      return;
    }
    const change = forward.member_change!;
    this.#inbox.remember(from, forward, 'pending');
    const base = { id: change.id, request: undefined, change, data: new Uint8Array(0), boundTerm: forward.term };
    this.#parts.changes.add({
      ...base,
      deadlineTick: NO_DEADLINE_TICK,
      done: (result) => {
        // After a timeout, an installed snapshot may still include the change. The sender learns the outcome from its
        // own log.
        const isFinal = result instanceof RosterError && result.code !== 'Timeout' && result.code !== 'Stopped';
        if (!isFinal) return;
        this.#inbox.remember(from, forward, result);
        this.#reply(from, forward, result);
      },
    });
  }

  #reply(to: bigint, { term, batch }: Forward, error: RosterError | undefined): void {
    const forward_reply = { term, batch, ...(error === undefined ? {} : { error: peerError(error) }) };
    this.#parts.post.send([{ from: this.#parts.id, to, forward_reply, snapshot: 0n }]);
  }

  /** Handles a query from another member. */
  asked(from: bigint, ask: Ask): void {
    const reply = (answer: Omit<Answer, 'number'>) =>
      this.#parts.post.send([
        { from: this.#parts.id, to: from, answer: { number: ask.number, ...answer }, snapshot: 0n },
      ]);
    if (this.#parts.raft.role !== 'leader') reply({ error: peerError(rosterError('NotLeader')) });
    else if (ask.read_index === true) this.#parts.reads.askForOther((index) => reply({ read_index: index }));
    else if (ask.renew_lease !== undefined)
      this.#parts.leases.renew(ask.renew_lease, (result) =>
        reply(result instanceof RosterError ? { error: peerError(result) } : { renewed_ttl: result }),
      );
    else if (ask.time_to_live !== undefined)
      this.#parts.leases.timeToLive(ask.time_to_live.lease, ask.time_to_live.keys, (result) =>
        reply(result instanceof RosterError ? { error: peerError(result) } : { time_to_live: result }),
      );
    else
      reply({
        error: peerError(
          otherError(
            GrpcStatus.UNIMPLEMENTED,
            'unknown request type: the requesting member is running a newer version',
          ),
        ),
      });
  }
}

function decoded(data: Uint8Array): InternalRequest | RosterError {
  try {
    return decode(InternalRequest, data);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return error;
  }
}

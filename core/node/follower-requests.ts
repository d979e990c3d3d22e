/**
 * The leader's handling of requests from other members: proposes each forwarded batch at most once, and serves
 * leader-only queries. A node that is not the leader rejects queries and ignores forwarded requests.
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../errors.ts';
import type { Raft } from '../raft/raft.ts';
import { decode } from '../wire/binary.ts';
import { InternalRequest } from '../wire/stored.ts';
import { ForwardInbox } from './forward-inbox.ts';
import type { LeaseOperations } from './lease-operations.ts';
import type { MemberChanges } from './member-changes.ts';
import type { PeerOutbox } from './outbox.ts';
import { toPeerError } from './peer-error.ts';
import type { Forward, LeaderQuery, LeaderQueryResponse } from './peer-message.ts';
import { NO_DEADLINE_TICK, type Proposal, type Proposals } from './proposals.ts';
import type { Reads } from './reads.ts';
import type { Requests } from './requests.ts';

export interface FollowerRequestsDeps {
  readonly id: bigint;
  readonly raft: Raft;
  readonly proposals: Proposals;
  readonly changes: MemberChanges;
  readonly reads: Reads;
  readonly leases: LeaseOperations;
  readonly requests: Requests;
  readonly post: PeerOutbox;
}

export class FollowerRequests {
  readonly #deps: FollowerRequestsDeps;
  readonly #inbox = new ForwardInbox();
  /** Maps each member with uncommitted requests to the lowest index that its entries can have. */
  readonly #awaitedIndexByMember = new Map<bigint, number>();
  /** Batches to acknowledge with the next `flush`. */
  #acceptedBatches: { from: bigint; forward: Forward }[] = [];

  constructor(deps: FollowerRequestsDeps) {
    this.#deps = deps;
  }

  /** Handles requests forwarded by another member. That member waits for the resulting entries itself. */
  handleForward(from: bigint, forward: Forward): void {
    if (this.#deps.raft.role !== 'leader') return;
    const outcome = this.#inbox.lookup(from, forward, this.#deps.raft.term);
    if (outcome === 'ignore' || outcome === 'pending') return;
    if (outcome !== 'new') this.#reply(from, forward, outcome === 'taken' ? undefined : outcome);
    else if (forward.member_change !== undefined) this.#acceptMemberChange(from, forward);
    else {
      const error = this.#acceptRequests(forward);
      this.#inbox.record(from, forward, error ?? 'taken');
      if (error !== undefined) this.#reply(from, forward, error);
      else {
        this.#acceptedBatches.push({ from, forward });
        if (!this.#awaitedIndexByMember.has(from))
          this.#awaitedIndexByMember.set(from, this.#deps.raft.log.lastIndex + 1);
      }
    }
  }

  /**
   * Removes and returns the members that may have requests among the entries up to `committed`. This is only a hint for
   * notifying them early.
   */
  takeWaitingMembers(committed: number): bigint[] {
    const found: bigint[] = [];
    for (const [id, index] of this.#awaitedIndexByMember) {
      if (index > committed) continue;
      found.push(id);
      if (committed >= this.#deps.raft.log.lastIndex) this.#awaitedIndexByMember.delete(id);
      else this.#awaitedIndexByMember.set(id, committed + 1);
    }
    return found;
  }

  /**
   * Acknowledges the batches accepted since the last call. The acknowledgments go out in the same turn as the entries.
   */
  flush(): void {
    if (this.#acceptedBatches.length === 0) return;
    for (const { from, forward } of this.#acceptedBatches) this.#reply(from, forward, undefined);
    this.#acceptedBatches = [];
  }

  #acceptRequests({ requests, term }: Forward): RosterError | undefined {
    let bytes = 0;
    for (const data of requests) bytes += data.length;
    if (this.#deps.requests.isFull(bytes, requests.length)) return rosterError('RequestTooManyRequests');
    const accepted: Proposal[] = [];
    const base = { change: undefined, done: undefined, deadlineTick: NO_DEADLINE_TICK, boundTerm: term };
    for (const data of requests) {
      const request = tryDecodeRequest(data);
      // Reject an undecodable request, which would halt every member that applied it.
      if (request instanceof RosterError) return request;
      accepted.push({ id: request.id, request, data, ...base });
    }
    for (const proposal of accepted) this.#deps.proposals.add(proposal);
    return undefined;
  }

  /** Queues a membership change. The sender gets a reply once the result is known. */
  #acceptMemberChange(from: bigint, forward: Forward): void {
    if (this.#deps.changes.isFull) {
      const error = rosterError('RequestTooManyRequests');
      this.#inbox.record(from, forward, error);
      this.#reply(from, forward, error);
      return;
    }
    const change = forward.member_change!;
    this.#inbox.record(from, forward, 'pending');
    const base = { id: change.id, request: undefined, change, data: new Uint8Array(0), boundTerm: forward.term };
    this.#deps.changes.add({
      ...base,
      deadlineTick: NO_DEADLINE_TICK,
      done: (result) => {
        // After a timeout, an installed snapshot may still include the change. The sender learns the outcome from its
        // own log.
        const isFinal = result instanceof RosterError && result.code !== 'Timeout' && result.code !== 'Stopped';
        if (!isFinal) return;
        this.#inbox.record(from, forward, result);
        this.#reply(from, forward, result);
      },
    });
  }

  #reply(to: bigint, { term, batch }: Forward, error: RosterError | undefined): void {
    const forward_reply = { term, batch, ...(error === undefined ? {} : { error: toPeerError(error) }) };
    this.#deps.post.send([{ from: this.#deps.id, to, forward_reply, snapshot: 0n }]);
  }

  /** Handles a query from another member. */
  handleQuery(from: bigint, query: LeaderQuery): void {
    const reply = (response: Omit<LeaderQueryResponse, 'number'>) =>
      this.#deps.post.send([
        { from: this.#deps.id, to: from, answer: { number: query.number, ...response }, snapshot: 0n },
      ]);
    if (this.#deps.raft.role !== 'leader') reply({ error: toPeerError(rosterError('NotLeader')) });
    else if (query.read_index === true) this.#deps.reads.enqueueRemote((index) => reply({ read_index: index }));
    else if (query.renew_lease !== undefined)
      this.#deps.leases.renew(query.renew_lease, (result) =>
        reply(result instanceof RosterError ? { error: toPeerError(result) } : { renewed_ttl: result }),
      );
    else if (query.time_to_live !== undefined)
      this.#deps.leases.timeToLive(query.time_to_live.lease, query.time_to_live.keys, (result) =>
        reply(result instanceof RosterError ? { error: toPeerError(result) } : { time_to_live: result }),
      );
    else
      reply({
        error: toPeerError(
          otherError(
            GrpcStatus.UNIMPLEMENTED,
            'unknown request type: the requesting member is running a newer version',
          ),
        ),
      });
  }
}

function tryDecodeRequest(data: Uint8Array): InternalRequest | RosterError {
  try {
    return decode(InternalRequest, data);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return error;
  }
}

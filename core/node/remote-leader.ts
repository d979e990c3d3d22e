/**
 * The follower's client for the leader: forwards requests, sends ReadIndex and lease queries, and resends messages
 * until the current leader responds. The leader's side is in follower-requests.ts.
 */
import { RosterError, rosterError } from '../errors.ts';
import { NO_NODE } from '../raft/config.ts';
import type { Raft } from '../raft/raft.ts';
import type { NodeLimits } from './deps.ts';
import { FORWARD_BYTES_MAX, Forwards } from './forwards.ts';
import type { IdGenerator } from './id-generator.ts';
import { LeaderQueries } from './leader-queries.ts';
import type { RenewCallback, TimeToLiveDone } from './lease-operations.ts';
import type { NodeLifecycle } from './lifecycle.ts';
import type { MemberChanges } from './member-changes.ts';
import type { PeerOutbox } from './outbox.ts';
import type { Forward, LeaderQuery, PeerMessage } from './peer-message.ts';
import type { Proposals } from './proposals.ts';
import type { Reads } from './reads.ts';

/** A sentinel that matches no term, so that term-bound requests are never forwarded. */
const NO_TERM = -1;

export interface RemoteLeaderDeps {
  readonly id: bigint;
  readonly limits: NodeLimits;
  readonly life: NodeLifecycle;
  readonly raft: Raft;
  readonly ids: IdGenerator;
  readonly proposals: Proposals;
  readonly changes: MemberChanges;
  readonly reads: Reads;
  readonly post: PeerOutbox;
}

export class RemoteLeader {
  readonly forwards: Forwards;
  readonly queries: LeaderQueries;
  readonly #id: bigint;
  readonly #raft: Raft;
  readonly #proposals: Proposals;
  readonly #memberChanges: MemberChanges;
  readonly #reads: Reads;
  readonly #ids: IdGenerator;
  readonly #outbox: PeerOutbox;
  readonly #timeoutTicks: number;
  #tick = 0;

  constructor({ id, limits, life, raft, ids, proposals, changes, reads, post }: RemoteLeaderDeps) {
    this.forwards = new Forwards(proposals, ids.next());
    this.queries = new LeaderQueries(limits.readsPendingMax);
    this.#id = id;
    this.#raft = raft;
    this.#proposals = proposals;
    this.#memberChanges = changes;
    this.#reads = reads;
    this.#ids = ids;
    this.#outbox = post;
    this.#timeoutTicks = life.timeoutTicks;
  }

  renewLease(lease: bigint, done: RenewCallback): void {
    this.#enqueueQuery({ renew_lease: lease }, (response) =>
      done(response instanceof RosterError ? response : (response.renewed_ttl ?? 0)),
    );
  }

  timeToLive(lease: bigint, keys: boolean, done: TimeToLiveDone): void {
    this.#enqueueQuery({ time_to_live: { lease, keys } }, (response) => {
      if (response instanceof RosterError) done(response);
      else if (response.time_to_live !== undefined) done(response.time_to_live);
      else done(rosterError('LeaseNotFound'));
    });
  }

  #enqueueQuery(query: Omit<LeaderQuery, 'number'>, done: Parameters<LeaderQueries['add']>[1]): void {
    if (this.queries.isFull) done(rosterError('RequestTooManyRequests'));
    else this.queries.add({ number: this.#ids.next(), ...query }, done, this.#tick + this.#timeoutTicks);
  }

  /** Sends everything that has accumulated since the last call, if a leader is known. */
  flush(): void {
    const { leader } = this.#raft;
    if (leader === NO_NODE || leader === this.#id) return;
    const messages: PeerMessage[] = [];
    this.#forwardRequests(leader, messages);
    this.#requestReadIndex();
    if (this.queries.hasUnsent)
      for (const ask of this.queries.takeUnsent(leader, this.#tick))
        messages.push(this.#buildQueryMessage(leader, ask));
    if (messages.length > 0) this.#outbox.send(messages);
  }

  #forwardRequests(leader: bigint, messages: PeerMessage[]): void {
    const { term } = this.#raft;
    const addMessage = (forward: Forward) => messages.push({ from: this.#id, to: leader, forward, snapshot: 0n });
    while (this.#proposals.hasWaiting && !this.forwards.isFull) {
      const batch = this.#proposals.takeBatch(NO_TERM, FORWARD_BYTES_MAX);
      if (batch.length > 0) addMessage(this.forwards.begin(batch, this.#ids.next(), term, this.#tick));
    }
    if (!this.#memberChanges.hasWaiting) return;
    for (const change of this.#memberChanges.take())
      addMessage(this.forwards.begin([change], this.#ids.next(), term, this.#tick));
  }

  /** A single query serves all queued reads. */
  #requestReadIndex(): void {
    const context = this.#reads.beginRound();
    if (context === undefined) return;
    this.#enqueueQuery({ read_index: true }, (response) => {
      if (response instanceof RosterError) this.#reads.retryRound(context);
      else this.#reads.confirmRound(context, response.read_index ?? Number.POSITIVE_INFINITY);
    });
  }

  #buildQueryMessage(leader: bigint, query: LeaderQuery): PeerMessage {
    return { from: this.#id, to: leader, ask: query, snapshot: 0n };
  }

  /** Resends possibly lost messages to the current leader, and times out old requests. */
  tick(): void {
    this.#tick++;
    this.forwards.expire(this.#tick);
    this.queries.expire(this.#tick);
    const { leader, term } = this.#raft;
    if (leader === NO_NODE) return;
    const queries = this.queries.takeRetries(leader, this.#tick);
    // If this node has become the leader, serve unsent queries locally. Queries sent to another leader are retried on
    // the next tick.
    if (leader === this.#id) queries.push(...this.queries.takeUnsent(leader, this.#tick));
    const messages = queries.map((ask) => this.#buildQueryMessage(leader, ask));
    for (const forward of this.forwards.resend(term, this.#tick))
      messages.push({ from: this.#id, to: leader, forward, snapshot: 0n });
    if (messages.length > 0) this.#outbox.send(messages);
  }

  rejectAll(error: RosterError): void {
    this.forwards.rejectAll(error);
    this.queries.rejectAll(error);
  }
}

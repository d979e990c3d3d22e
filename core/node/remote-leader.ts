/**
 * The follower's client for the leader: forwards requests, sends ReadIndex and lease queries, and resends messages
 * until the current leader responds. The leader's side is in follower-requests.ts.
 */
import { RosterError, rosterError } from '../errors.ts';
import { NO_NODE } from '../raft/config.ts';
import type { Raft } from '../raft/raft.ts';
import { FORWARD_BYTES_MAX, Forwards } from './forwards.ts';
import type { IdGenerator } from './id-generator.ts';
import { LeaderQuestions } from './leader-questions.ts';
import type { RenewDone, TimeToLiveDone } from './lease-calls.ts';
import type { Life } from './life.ts';
import type { MemberChanges } from './member-changes.ts';
import type { Ask, Forward, PeerMessage } from './peer-message.ts';
import type { Post } from './post.ts';
import type { Proposals } from './proposals.ts';
import type { Reads } from './reads.ts';
import type { NodeLimits } from './world.ts';

/** A sentinel that matches no term, so that term-bound requests are never forwarded. */
const NO_TERM = -1;

export interface RemoteLeaderParts {
  readonly id: bigint;
  readonly limits: NodeLimits;
  readonly life: Life;
  readonly raft: Raft;
  readonly ids: IdGenerator;
  readonly proposals: Proposals;
  readonly changes: MemberChanges;
  readonly reads: Reads;
  readonly post: Post;
}

export class RemoteLeader {
  readonly forwards: Forwards;
  readonly questions: LeaderQuestions;
  readonly #id: bigint;
  readonly #raft: Raft;
  readonly #proposals: Proposals;
  readonly #changes: MemberChanges;
  readonly #reads: Reads;
  readonly #ids: IdGenerator;
  readonly #post: Post;
  readonly #timeoutTicks: number;
  #tick = 0;

  constructor({ id, limits, life, raft, ids, proposals, changes, reads, post }: RemoteLeaderParts) {
    this.forwards = new Forwards(proposals, ids.next());
    this.questions = new LeaderQuestions(limits.readsPendingMax);
    this.#id = id;
    this.#raft = raft;
    this.#proposals = proposals;
    this.#changes = changes;
    this.#reads = reads;
    this.#ids = ids;
    this.#post = post;
    this.#timeoutTicks = life.timeoutTicks;
  }

  renewLease(lease: bigint, done: RenewDone): void {
    this.#ask({ renew_lease: lease }, (answer) =>
      done(answer instanceof RosterError ? answer : (answer.renewed_ttl ?? 0)),
    );
  }

  timeToLive(lease: bigint, keys: boolean, done: TimeToLiveDone): void {
    this.#ask({ time_to_live: { lease, keys } }, (answer) => {
      if (answer instanceof RosterError) done(answer);
      else if (answer.time_to_live !== undefined) done(answer.time_to_live);
      else done(rosterError('LeaseNotFound'));
    });
  }

  #ask(question: Omit<Ask, 'number'>, done: Parameters<LeaderQuestions['add']>[1]): void {
    if (this.questions.isFull) done(rosterError('RequestTooManyRequests'));
    else this.questions.add({ number: this.#ids.next(), ...question }, done, this.#tick + this.#timeoutTicks);
  }

  /** Sends everything that has accumulated since the last call, if a leader is known. */
  flush(): void {
    const { leader } = this.#raft;
    if (leader === NO_NODE || leader === this.#id) return;
    const messages: PeerMessage[] = [];
    this.#passOn(leader, messages);
    this.#askAboutReads();
    if (this.questions.hasFresh)
      for (const ask of this.questions.fresh(leader, this.#tick)) messages.push(this.#asking(leader, ask));
    if (messages.length > 0) this.#post.send(messages);
  }

  #passOn(leader: bigint, messages: PeerMessage[]): void {
    const { term } = this.#raft;
    const pass = (forward: Forward) => messages.push({ from: this.#id, to: leader, forward, snapshot: 0n });
    while (this.#proposals.hasWaiting && !this.forwards.isFull) {
      const batch = this.#proposals.takeBatch(NO_TERM, FORWARD_BYTES_MAX);
      if (batch.length > 0) pass(this.forwards.begin(batch, this.#ids.next(), term, this.#tick));
    }
    if (!this.#changes.hasWaiting) return;
    for (const change of this.#changes.take()) pass(this.forwards.begin([change], this.#ids.next(), term, this.#tick));
  }

  /** A single query serves all queued reads. */
  #askAboutReads(): void {
    const context = this.#reads.beginRound();
    if (context === undefined) return;
    this.#ask({ read_index: true }, (answer) => {
      if (answer instanceof RosterError) this.#reads.reopenRound(context);
      else this.#reads.confirmed(context, answer.read_index ?? Number.POSITIVE_INFINITY);
    });
  }

  #asking(leader: bigint, ask: Ask): PeerMessage {
    return { from: this.#id, to: leader, ask, snapshot: 0n };
  }

  /** Resends possibly lost messages to the current leader, and times out old requests. */
  tick(): void {
    this.#tick++;
    this.forwards.expire(this.#tick);
    this.questions.expire(this.#tick);
    const { leader, term } = this.#raft;
    if (leader === NO_NODE) return;
    const asks = this.questions.again(leader, this.#tick);
    // If this node has become the leader, serve unsent queries locally. Queries sent to another leader are retried on
    // the next tick.
    if (leader === this.#id) asks.push(...this.questions.fresh(leader, this.#tick));
    const messages = asks.map((ask) => this.#asking(leader, ask));
    for (const forward of this.forwards.resend(term, this.#tick))
      messages.push({ from: this.#id, to: leader, forward, snapshot: 0n });
    if (messages.length > 0) this.#post.send(messages);
  }

  refuseAll(error: RosterError): void {
    this.forwards.refuseAll(error);
    this.questions.refuseAll(error);
  }
}

/**
 * Tracks pending queries to the leader. Queries are idempotent, so each is resent to the current leader until it gets a
 * response or times out. The caller does the actual sending.
 */
import { type RosterError, rosterError } from '../errors.ts';
import { NO_NODE } from '../raft/config.ts';
import { errorOf } from './peer-error.ts';
import type { Answer, Ask } from './peer-message.ts';

/** Ticks before a query with no response is resent. */
const RESEND_TICKS = 3;

/** Errors from a member that is not the leader or is shutting down. The query is retried on the next leader. */
const ASK_ELSEWHERE: ReadonlySet<string> = new Set(['NotLeader', 'NoLeader', 'LeaderChanged', 'Stopped']);

export type AskDone = (answer: Answer | RosterError) => void;

interface Pending {
  readonly ask: Ask;
  readonly done: AskDone;
  readonly deadlineTick: number;
  /** The member that the query was last sent to, and when. */
  to: bigint;
  sentTick: number;
}

export class LeaderQuestions {
  readonly #max: number;
  readonly #pending = new Map<bigint, Pending>();
  #fresh: Pending[] = [];

  constructor(max: number) {
    this.#max = max;
  }

  get count(): number {
    return this.#pending.size;
  }

  get isFull(): boolean {
    return this.#pending.size >= this.#max;
  }

  /** Queues a query for the next `takeUnsent` call. `ask.number` must be unique. */
  add(ask: Ask, done: AskDone, deadlineTick: number): void {
    const pending = { ask, done, deadlineTick, to: NO_NODE, sentTick: 0 };
    this.#pending.set(ask.number, pending);
    this.#fresh.push(pending);
  }

  get hasFresh(): boolean {
    return this.#fresh.length > 0;
  }

  /** Returns the queries added since the last call and marks them as sent to `leader`. */
  fresh(leader: bigint, tick: number): Ask[] {
    const fresh = this.#fresh;
    this.#fresh = [];
    return fresh.map((pending) => sent(pending, leader, tick));
  }

  /** Called on every tick. Returns the queries to resend because the leader has changed or the response is overdue. */
  again(leader: bigint, tick: number): Ask[] {
    const asks: Ask[] = [];
    for (const pending of this.#pending.values()) {
      if (pending.to === NO_NODE || (pending.to === leader && tick - pending.sentTick < RESEND_TICKS)) continue;
      asks.push(sent(pending, leader, tick));
    }
    return asks;
  }

  /**
   * Handles a response. If the responder is not the leader, the query is resent a few ticks later, or immediately if
   * there is a new leader.
   */
  answered(answer: Answer): void {
    const pending = this.#pending.get(answer.number);
    if (pending === undefined) return;
    const error = answer.error === undefined ? undefined : errorOf(answer.error);
    if (error !== undefined && ASK_ELSEWHERE.has(error.code)) return;
    this.#pending.delete(answer.number);
    pending.done(error ?? answer);
  }

  expire(tick: number): void {
    for (const [number, { deadlineTick, done }] of this.#pending) {
      if (deadlineTick > tick) continue;
      this.#pending.delete(number);
      done(rosterError('Timeout'));
    }
    this.#fresh = this.#fresh.filter(({ ask }) => this.#pending.has(ask.number));
  }

  refuseAll(error: RosterError): void {
    for (const [number, { done }] of this.#pending) {
      this.#pending.delete(number);
      done(error);
    }
    this.#fresh = [];
  }
}

function sent(pending: Pending, leader: bigint, tick: number): Ask {
  pending.to = leader;
  pending.sentTick = tick;
  return pending.ask;
}

/**
 * Tracks pending queries to the leader. Queries are idempotent, so each is resent to the current leader until it gets a
 * response or times out. The caller does the actual sending.
 */
import { type RosterError, rosterError } from '../errors.ts';
import { NO_NODE } from '../raft/config.ts';
import { fromPeerError } from './peer-error.ts';
import type { LeaderQuery, LeaderQueryResponse } from './peer-message.ts';

/** Ticks before a query with no response is resent. */
const RESEND_TICKS = 3;

/** Errors from a member that is not the leader or is shutting down. The query is retried on the next leader. */
const RETRYABLE_CODES: ReadonlySet<string> = new Set(['NotLeader', 'NoLeader', 'LeaderChanged', 'Stopped']);

export type QueryCallback = (response: LeaderQueryResponse | RosterError) => void;

interface PendingQuery {
  readonly ask: LeaderQuery;
  readonly done: QueryCallback;
  readonly deadlineTick: number;
  /** The member that the query was last sent to, and when. */
  to: bigint;
  sentTick: number;
}

export class LeaderQueries {
  readonly #pendingMax: number;
  readonly #pending = new Map<bigint, PendingQuery>();
  #unsentQueries: PendingQuery[] = [];

  constructor(max: number) {
    this.#pendingMax = max;
  }

  get count(): number {
    return this.#pending.size;
  }

  get isFull(): boolean {
    return this.#pending.size >= this.#pendingMax;
  }

  /** Queues a query for the next `takeUnsent` call. `ask.number` must be unique. */
  add(query: LeaderQuery, done: QueryCallback, deadlineTick: number): void {
    const pending = { ask: query, done, deadlineTick, to: NO_NODE, sentTick: 0 };
    this.#pending.set(query.number, pending);
    this.#unsentQueries.push(pending);
  }

  get hasUnsent(): boolean {
    return this.#unsentQueries.length > 0;
  }

  /** Returns the queries added since the last call and marks them as sent to `leader`. */
  takeUnsent(leader: bigint, tick: number): LeaderQuery[] {
    const unsent = this.#unsentQueries;
    this.#unsentQueries = [];
    return unsent.map((pending) => markSent(pending, leader, tick));
  }

  /** Called on every tick. Returns the queries to resend because the leader has changed or the response is overdue. */
  takeRetries(leader: bigint, tick: number): LeaderQuery[] {
    const asks: LeaderQuery[] = [];
    for (const pending of this.#pending.values()) {
      if (pending.to === NO_NODE || (pending.to === leader && tick - pending.sentTick < RESEND_TICKS)) continue;
      asks.push(markSent(pending, leader, tick));
    }
    return asks;
  }

  /**
   * Handles a response. If the responder is not the leader, the query is resent a few ticks later, or immediately if
   * there is a new leader.
   */
  handleResponse(response: LeaderQueryResponse): void {
    const pending = this.#pending.get(response.number);
    if (pending === undefined) return;
    const error = response.error === undefined ? undefined : fromPeerError(response.error);
    if (error !== undefined && RETRYABLE_CODES.has(error.code)) return;
    this.#pending.delete(response.number);
    pending.done(error ?? response);
  }

  expire(tick: number): void {
    for (const [number, { deadlineTick, done }] of this.#pending) {
      if (deadlineTick > tick) continue;
      this.#pending.delete(number);
      done(rosterError('Timeout'));
    }
    this.#unsentQueries = this.#unsentQueries.filter(({ ask }) => this.#pending.has(ask.number));
  }

  rejectAll(error: RosterError): void {
    for (const [number, { done }] of this.#pending) {
      this.#pending.delete(number);
      done(error);
    }
    this.#unsentQueries = [];
  }
}

function markSent(pending: PendingQuery, leader: bigint, tick: number): LeaderQuery {
  pending.to = leader;
  pending.sentTick = tick;
  return pending.ask;
}

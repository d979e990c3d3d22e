/**
 * Renews leases: one stream for all leases of a client, with a renewal per lease every third of its TTL. Reports a
 * lease as lost when the server says so, or before the server can have ended it. The time counts from when the last
 * answered renewal was sent, because the server counts from when it arrived.
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../core/wire/messages.ts';
import { SleepAwareClock } from '../../lib/host/sleep-aware-clock.ts';
import type { CallOptions, KeepLeaseOptions, KeptLease } from '../kv/api.ts';
import { checkedSignal } from '../kv/checked-signal.ts';
import type { EndpointSet } from '../transport/endpoint-set.ts';
import { LastingStream } from '../transport/persistent-stream.ts';

/** Limit on the leases renewed by one client. */
export const KEPT_LEASES_MAX = 10_000;

const RENEWALS_PER_TTL = 3;
/** Minimum time without a response before the stream is replaced. */
const SILENCE_MS_MIN = 1_000;
/** Interval at which leases are checked even if none is due, because timers stop while the machine sleeps. */
const CHECK_MS = 250;
/** A lease counts as lost this long before its end, to allow for late timers and clocks that run at different rates. */
const MARGIN_MS_MIN = 50;
const MARGIN_SHARE = 0.01;

export type LeaseHooks = Pick<KeepLeaseOptions, 'onUnreachable' | 'onResumed' | 'onOverdue'>;

/** A lease with the keeper's own data. Times are those of the keeper's clock. */
class Lease implements KeptLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  readonly hooks: LeaseHooks;
  readonly #keeper: LeaseKeeper;
  readonly #lost = new AbortController();
  /** The server cannot have ended the lease before this time. */
  lostAt = 0;
  renewAt = 0;
  /** Closed or revoked by its holder, who has not lost it therefore. */
  isGivenUp = false;
  isInterrupted = false;
  /** When the oldest unanswered renewal on the current stream was sent. */
  unansweredSince: number | undefined;

  constructor(keeper: LeaseKeeper, id: bigint, ttlSeconds: number, sentAt: number, hooks: LeaseHooks) {
    this.hooks = hooks;
    this.#keeper = keeper;
    this.id = id;
    this.ttlSeconds = ttlSeconds;
    this.extend(sentAt, ttlSeconds);
    this.renewAt = sentAt + this.renewalMs;
    checkedSignal(this.#lost.signal, () => keeper.check(this));
  }

  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  get renewalMs(): number {
    return (this.ttlSeconds * 1_000) / RENEWALS_PER_TTL;
  }

  /** Renewals that are sent together share a packet, and a round trip to the leader. */
  mayRenewEarly(now: number): boolean {
    return this.unansweredSince === undefined && this.renewAt - now <= this.renewalMs / 2;
  }

  /** The server has granted `ttlSeconds` in response to a request sent at `sentAt`. */
  extend(sentAt: number, ttlSeconds: number): void {
    const ttlMs = ttlSeconds * 1_000;
    this.lostAt = sentAt + ttlMs - Math.max(MARGIN_MS_MIN, ttlMs * MARGIN_SHARE);
  }

  close(): void {
    this.isGivenUp = true;
    this.#keeper.forget(this);
  }

  revoke(options?: CallOptions): Promise<void> {
    this.close();
    return this.#keeper.revoke(this.id, options);
  }

  /** The server may have ended the lease by now. */
  becomeOverdue(): void {
    if (this.hooks.onOverdue === undefined) {
      const { code, status } = rosterError('LeaseNotFound');
      const text = `the lease was not renewed within its TTL of ${this.ttlSeconds} s, and may have expired`;
      this.lose(new RosterError(code, status, text));
      return;
    }
    this.lostAt = Number.POSITIVE_INFINITY;
    this.isInterrupted = true;
    this.hooks.onOverdue();
  }

  lose(reason = rosterError('LeaseNotFound')): void {
    this.close();
    this.#lost.abort(reason);
  }
}

export class LeaseKeeper {
  /** Revokes the lease on the server. One that no longer exists counts as revoked. */
  readonly revoke: (id: bigint, options?: CallOptions) => Promise<void>;
  readonly #stream: LastingStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  readonly #clock: { nowMs(): number };
  readonly #leases = new Map<bigint, Lease>();
  /** When the first renewal after the latest response was sent. */
  #silentSince = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;

  constructor(
    endpoints: EndpointSet,
    revoke: (id: bigint, options?: CallOptions) => Promise<void>,
    clock: { nowMs(): number } = new SleepAwareClock(),
  ) {
    this.revoke = revoke;
    this.#clock = clock;
    this.#stream = new LastingStream(
      endpoints,
      rpcs.leaseKeepAlive,
      {
        opened: () => this.#opened(),
        message: (response) => this.#answered(response),
        broken: () => {
          for (const lease of this.#leases.values()) lease.isInterrupted = true;
        },
        unreachable: (error) => {
          for (const lease of [...this.#leases.values()]) lease.hooks.onUnreachable?.(error);
        },
      },
      {},
    );
  }

  /** Must be read right before a lease is requested: see `keep`. */
  nowMs(): number {
    return this.#clock.nowMs();
  }

  /** Throws RESOURCE_EXHAUSTED if no more leases can be renewed. Call it before granting one. */
  refuseWhenFull(): void {
    if (this.#leases.size < KEPT_LEASES_MAX) return;
    throw otherError(GrpcStatus.RESOURCE_EXHAUSTED, `a client can keep at most ${KEPT_LEASES_MAX} leases alive`);
  }

  /** Renews a lease that was granted in response to a request sent at `sentAt`. */
  keep(id: bigint, ttlSeconds: number, sentAt = this.nowMs(), hooks: LeaseHooks = {}): KeptLease {
    const lease = new Lease(this, id, ttlSeconds, sentAt, hooks);
    this.#leases.set(id, lease);
    this.#stream.start();
    // After a slow grant, or on a stream that may be dead, the usual schedule would leave little time to recover.
    if (this.nowMs() >= Math.min(lease.renewAt, this.#silentSince + SILENCE_MS_MIN)) this.#renew(lease);
    this.#tickIn(0);
    return lease;
  }

  /** Reports a lease as lost if its time is over, also after the client was closed, which ends the renewals. */
  check(lease: Lease): void {
    if (!lease.isGivenUp && this.nowMs() >= lease.lostAt) lease.becomeOverdue();
  }

  forget(lease: Lease): void {
    if (this.#leases.get(lease.id) !== lease) return;
    this.#leases.delete(lease.id);
    if (this.#leases.size > 0) return;
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#stream.stop();
  }

  close(): void {
    for (const lease of [...this.#leases.values()]) this.forget(lease);
  }

  #opened(): void {
    for (const lease of this.#leases.values()) this.#renew(lease);
  }

  #renew(lease: Lease): void {
    const now = this.nowMs();
    lease.renewAt = now + lease.renewalMs;
    lease.unansweredSince = this.#stream.send({ ID: lease.id }) ? now : undefined;
    this.#silentSince = Math.min(this.#silentSince, now);
  }

  #answered(response: LeaseKeepAliveResponse): void {
    this.#silentSince = Number.POSITIVE_INFINITY;
    const lease = this.#leases.get(response.ID);
    if (lease === undefined) return;
    if (response.TTL <= 0) {
      lease.lose();
      return;
    }
    if (lease.unansweredSince === undefined) return;
    lease.extend(lease.unansweredSince, response.TTL);
    lease.unansweredSince = undefined;
    if (!lease.isInterrupted) return;
    lease.isInterrupted = false;
    lease.hooks.onResumed?.();
  }

  /** Checks all leases, and schedules the next check. */
  #tick(): void {
    const now = this.nowMs();
    let next = now + CHECK_MS;
    const isSending = this.#isAnyDue(now);
    for (const lease of this.#leases.values()) {
      if (now >= lease.lostAt) lease.becomeOverdue();
      if (lease.isGivenUp) continue;
      if (now >= lease.renewAt) this.#renewalDue(lease, now);
      else if (isSending && lease.mayRenewEarly(now)) this.#renew(lease);
      next = Math.min(next, lease.lostAt, lease.renewAt);
    }
    if (this.#leases.size > 0) this.#tickIn(next - now);
  }

  #isAnyDue(now: number): boolean {
    for (const { renewAt } of this.#leases.values()) if (now >= renewAt) return true;
    return false;
  }

  #tickIn(ms: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#tick(), Math.max(ms, 0));
  }

  #renewalDue(lease: Lease, now: number): void {
    if (lease.unansweredSince === undefined) {
      this.#renew(lease);
      return;
    }
    const silentUntil = lease.unansweredSince + SILENCE_MS_MIN;
    if (now < silentUntil) {
      lease.renewAt = silentUntil;
      return;
    }
    lease.renewAt = now + lease.renewalMs;
    const { unansweredSince } = lease;
    // After a stall of this process, timers run before the sockets are read.
    setImmediate(() => {
      if (lease.isGivenUp) return;
      // The next stream renews every lease when it opens.
      if (lease.unansweredSince === unansweredSince) this.#stream.restart();
      else if (lease.unansweredSince === undefined) this.#renew(lease);
    });
  }
}

/**
 * Renews all of a client's leases over one stream, each at intervals of a third of its TTL. Reports a lease as lost
 * when the server reports it missing, or just before the server could expire it. The TTL is measured from when the last
 * acknowledged renewal was sent, because the server measures it from when that renewal arrived.
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../core/wire/messages.ts';
import { SleepAwareClock } from '../../lib/host/sleep-aware-clock.ts';
import type { CallOptions, KeepLeaseOptions, KeptLease } from '../kv/api.ts';
import { withAbortCheck } from '../kv/checked-signal.ts';
import type { EndpointSet } from '../transport/endpoint-set.ts';
import { PersistentStream } from '../transport/persistent-stream.ts';

/** Maximum number of leases that one client can keep alive. */
export const KEPT_LEASES_MAX = 10_000;

const RENEWALS_PER_TTL = 3;
/** Minimum time without a response before the stream is replaced. */
const RESPONSE_TIMEOUT_MS_MIN = 1_000;
/** Leases are checked at this interval even if none is due, because timers pause while the host is suspended. */
const CHECK_INTERVAL_MS = 250;
/** Safety margin before expiry at which a lease counts as lost, to allow for late timers and clock drift. */
const MARGIN_MS_MIN = 50;
const MARGIN_FRACTION = 0.01;
/** A larger margin would leave no time for a renewal. */
const MARGIN_FRACTION_MAX = 0.5;

export type LeaseHooks = Pick<KeepLeaseOptions, 'onUnreachable' | 'onResumed' | 'onOverdue' | 'marginRatio'>;

export function checkLeaseMargin({ marginRatio = MARGIN_FRACTION }: LeaseHooks = {}): void {
  if (marginRatio >= MARGIN_FRACTION && marginRatio <= MARGIN_FRACTION_MAX) return;
  const text = `marginRatio must be from ${MARGIN_FRACTION} to ${MARGIN_FRACTION_MAX}, not ${marginRatio}`;
  throw otherError(GrpcStatus.INVALID_ARGUMENT, text);
}

/** A lease and its renewal state. Timestamps use the keeper's clock. */
class Lease implements KeptLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  readonly hooks: LeaseHooks;
  readonly #keeper: LeaseKeeper;
  readonly #lostController = new AbortController();
  /** The server cannot have expired the lease before this time. */
  lostAt = 0;
  renewAt = 0;
  /** Whether the holder closed or revoked the lease, in which case it does not count as lost. */
  isReleased = false;
  isInterrupted = false;
  /** Send time of the oldest unacknowledged renewal on the current stream. */
  pendingSince: number | undefined;

  constructor(keeper: LeaseKeeper, id: bigint, ttlSeconds: number, sentAt: number, hooks: LeaseHooks) {
    this.hooks = hooks;
    this.#keeper = keeper;
    this.id = id;
    this.ttlSeconds = ttlSeconds;
    this.extend(sentAt, ttlSeconds);
    this.renewAt = sentAt + this.renewalMs;
    withAbortCheck(this.#lostController.signal, () => keeper.check(this));
  }

  get lost(): AbortSignal {
    return this.#lostController.signal;
  }

  get renewalMs(): number {
    return (this.ttlSeconds * 1_000) / RENEWALS_PER_TTL;
  }

  /** Renewing early lets renewals share a packet and a round trip to the leader. */
  mayRenewEarly(now: number): boolean {
    return this.pendingSince === undefined && this.renewAt - now <= this.renewalMs / 2;
  }

  /** Records that the server granted `ttlSeconds` in response to a request sent at `sentAt`. */
  extend(sentAt: number, ttlSeconds: number): void {
    const ttlMs = ttlSeconds * 1_000;
    this.lostAt = sentAt + ttlMs - Math.max(MARGIN_MS_MIN, ttlMs * (this.hooks.marginRatio ?? MARGIN_FRACTION));
  }

  close(): void {
    this.isReleased = true;
    this.#keeper.forget(this);
  }

  revoke(options?: CallOptions): Promise<void> {
    this.close();
    return this.#keeper.revoke(this.id, options);
  }

  /** Called once the server may have expired the lease. */
  markOverdue(): void {
    if (this.hooks.onOverdue === undefined) {
      const { code, status } = rosterError('LeaseNotFound');
      const text = `the lease was not renewed within its TTL of ${this.ttlSeconds} s, and may have expired`;
      this.markLost(new RosterError(code, status, text));
      return;
    }
    this.lostAt = Number.POSITIVE_INFINITY;
    this.isInterrupted = true;
    this.hooks.onOverdue();
  }

  markLost(reason = rosterError('LeaseNotFound')): void {
    this.close();
    this.#lostController.abort(reason);
  }
}

export class LeaseKeeper {
  /** Revokes the lease on the server. Succeeds if the lease no longer exists. */
  readonly revoke: (id: bigint, options?: CallOptions) => Promise<void>;
  readonly #stream: PersistentStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  readonly #clock: { nowMs(): number };
  readonly #leases = new Map<bigint, Lease>();
  /** Send time of the first renewal since the latest response. */
  #awaitingResponseSince = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;

  constructor(
    endpoints: EndpointSet,
    revoke: (id: bigint, options?: CallOptions) => Promise<void>,
    clock: { nowMs(): number } = new SleepAwareClock(),
  ) {
    this.revoke = revoke;
    this.#clock = clock;
    this.#stream = new PersistentStream(
      endpoints,
      rpcs.leaseKeepAlive,
      {
        opened: () => this.#onStreamOpened(),
        message: (response) => this.#onResponse(response),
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

  /** Read this immediately before requesting a lease, and pass it to `keepAlive` as `sentAt`. */
  nowMs(): number {
    return this.#clock.nowMs();
  }

  /** Throws RESOURCE_EXHAUSTED if the lease limit has been reached. Call this before granting a lease. */
  assertHasCapacity(): void {
    if (this.#leases.size < KEPT_LEASES_MAX) return;
    throw otherError(GrpcStatus.RESOURCE_EXHAUSTED, `a client can keep at most ${KEPT_LEASES_MAX} leases alive`);
  }

  /** Starts renewing a lease that was granted in response to a request sent at `sentAt`. */
  keepAlive(id: bigint, ttlSeconds: number, sentAt = this.nowMs(), hooks: LeaseHooks = {}): KeptLease {
    const lease = new Lease(this, id, ttlSeconds, sentAt, hooks);
    this.#leases.set(id, lease);
    this.#stream.start();
    // After a slow grant, or on a stream that may be dead, the usual schedule would leave little time to recover.
    if (this.nowMs() >= Math.min(lease.renewAt, this.#awaitingResponseSince + RESPONSE_TIMEOUT_MS_MIN))
      this.#renew(lease);
    this.#scheduleTick(0);
    return lease;
  }

  /**
   * Reports a lease as lost if its deadline has passed. Works even after the client is closed and renewals have
   * stopped.
   */
  check(lease: Lease): void {
    if (!lease.isReleased && this.nowMs() >= lease.lostAt) lease.markOverdue();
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

  #onStreamOpened(): void {
    for (const lease of this.#leases.values()) this.#renew(lease);
  }

  #renew(lease: Lease): void {
    const now = this.nowMs();
    lease.renewAt = now + lease.renewalMs;
    lease.pendingSince = this.#stream.send({ ID: lease.id }) ? now : undefined;
    this.#awaitingResponseSince = Math.min(this.#awaitingResponseSince, now);
  }

  #onResponse(response: LeaseKeepAliveResponse): void {
    this.#awaitingResponseSince = Number.POSITIVE_INFINITY;
    const lease = this.#leases.get(response.ID);
    if (lease === undefined) return;
    if (response.TTL <= 0) {
      lease.markLost();
      return;
    }
    if (lease.pendingSince === undefined) return;
    lease.extend(lease.pendingSince, response.TTL);
    lease.pendingSince = undefined;
    if (!lease.isInterrupted) return;
    lease.isInterrupted = false;
    lease.hooks.onResumed?.();
  }

  /** Checks all leases and schedules the next check. */
  #tick(): void {
    const now = this.nowMs();
    let next = now + CHECK_INTERVAL_MS;
    const isSending = this.#isAnyDue(now);
    for (const lease of this.#leases.values()) {
      if (now >= lease.lostAt) lease.markOverdue();
      if (lease.isReleased) continue;
      if (now >= lease.renewAt) this.#handleDueRenewal(lease, now);
      else if (isSending && lease.mayRenewEarly(now)) this.#renew(lease);
      next = Math.min(next, lease.lostAt, lease.renewAt);
    }
    if (this.#leases.size > 0) this.#scheduleTick(next - now);
  }

  #isAnyDue(now: number): boolean {
    for (const { renewAt } of this.#leases.values()) if (now >= renewAt) return true;
    return false;
  }

  #scheduleTick(ms: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#tick(), Math.max(ms, 0));
  }

  #handleDueRenewal(lease: Lease, now: number): void {
    if (lease.pendingSince === undefined) {
      this.#renew(lease);
      return;
    }
    const silentUntil = lease.pendingSince + RESPONSE_TIMEOUT_MS_MIN;
    if (now < silentUntil) {
      lease.renewAt = silentUntil;
      return;
    }
    lease.renewAt = now + lease.renewalMs;
    const { pendingSince } = lease;
    // After a process stall, timers fire before sockets are polled, so let pending responses arrive first.
    setImmediate(() => {
      if (lease.isReleased) return;
      // The next stream renews every lease when it opens.
      if (lease.pendingSince === pendingSince) this.#stream.restart();
      else if (lease.pendingSince === undefined) this.#renew(lease);
    });
  }
}

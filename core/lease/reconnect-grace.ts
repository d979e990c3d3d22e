/**
 * After a restart or an election, a large fleet can take longer than a TTL to reconnect. Expiring the leases of clients
 * that are still waiting would add their rewrites to the load. As long as first renewals keep arriving, a new leader
 * therefore postpones the expiry of leases that it has not yet seen renewed.
 */

/** Up to this many clients can reconnect without delaying each other, so they need no grace period. */
export const RENEWALS_WITHOUT_GRACE = 100;
/** The grace period continues as long as at least four leases per second get their first renewal. */
export const GRACE_MS_PER_RENEWAL = 250;
/**
 * The grace period ends at most this long after the latest first renewal. Clients back off for the same time when a
 * member has too many logins.
 */
export const GRACE_LEAD_MS_MAX = 10_000;
/** Limits how long a dead holder can keep a lease, such as a lock. */
export const GRACE_TTLS_MAX = 4;

export class ReconnectGrace {
  #renewals = 0;
  /** Start and end of the current or most recent uninterrupted grace period. */
  #sinceMs = Number.NEGATIVE_INFINITY;
  #untilMs = Number.NEGATIVE_INFINITY;

  recordFirstRenewal(nowMs: number): void {
    if (++this.#renewals <= RENEWALS_WITHOUT_GRACE) return;
    // Renewals arrive in bursts, so the first period starts with the maximum credit.
    const creditMs = this.#renewals === RENEWALS_WITHOUT_GRACE + 1 ? GRACE_LEAD_MS_MAX : GRACE_MS_PER_RENEWAL;
    if (nowMs >= this.#untilMs) this.#sinceMs = nowMs;
    this.#untilMs = Math.min(Math.max(this.#untilMs, nowMs) + creditMs, nowMs + GRACE_LEAD_MS_MAX);
  }

  /** A lease that expired before the grace period began stays expired, because its revocation might be in progress. */
  postpone(expiresAtMs: number, ttlSeconds: number): number {
    if (expiresAtMs <= this.#sinceMs || expiresAtMs >= this.#untilMs) return expiresAtMs;
    return Math.min(this.#untilMs, expiresAtMs + GRACE_TTLS_MAX * ttlSeconds * 1000);
  }
}

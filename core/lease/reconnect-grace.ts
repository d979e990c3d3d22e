/**
 * After a restart or an election, a large fleet can take longer than a TTL to reconnect. Expiring the leases of those
 * that are still waiting would add their rewrites to the load. So while first renewals keep arriving, a new leader
 * postpones the expiry of the leases that it has not yet seen renewed.
 */

/** So few clients do not delay each other. */
export const RENEWALS_WITHOUT_GRACE = 100;
/** The grace lasts while at least four leases per second are renewed for the first time. */
export const GRACE_MS_PER_RENEWAL = 250;
/** It ends at most this long after the last one. Clients back off for as long from a member with too many logins. */
export const GRACE_LEAD_MS_MAX = 10_000;
/** Limits how long a dead holder can keep a lease, such as a lock. */
export const GRACE_TTLS_MAX = 4;

export class ReconnectGrace {
  #renewals = 0;
  /** The current or latest uninterrupted period. */
  #sinceMs = Number.NEGATIVE_INFINITY;
  #untilMs = Number.NEGATIVE_INFINITY;

  noteFirstRenewal(nowMs: number): void {
    if (++this.#renewals <= RENEWALS_WITHOUT_GRACE) return;
    // Renewals arrive in bursts, so the first period starts with the full lead.
    const creditMs = this.#renewals === RENEWALS_WITHOUT_GRACE + 1 ? GRACE_LEAD_MS_MAX : GRACE_MS_PER_RENEWAL;
    if (nowMs >= this.#untilMs) this.#sinceMs = nowMs;
    this.#untilMs = Math.min(Math.max(this.#untilMs, nowMs) + creditMs, nowMs + GRACE_LEAD_MS_MAX);
  }

  /** A lease that expired before the period began stays expired, because its revocation may be under way. */
  postpone(expiresAtMs: number, ttlSeconds: number): number {
    if (expiresAtMs <= this.#sinceMs || expiresAtMs >= this.#untilMs) return expiresAtMs;
    return Math.min(this.#untilMs, expiresAtMs + GRACE_TTLS_MAX * ttlSeconds * 1000);
  }
}

/** Staggers the expiry of leases that were all extended at the same time. */

/** Maximum expirations per second after a leader change: 75% of the revocation rate limit. */
export const EXPIRIES_PER_SECOND_MAX = 3750;

/**
 * Delays expirations as needed to stay within the per-second limit, and never moves one earlier. `leases` must be
 * sorted by expiry.
 */
export function spreadExpiries(leases: readonly { expiresAtMs: number }[]): void {
  for (let i = EXPIRIES_PER_SECOND_MAX; i < leases.length; i++) {
    const earliest = leases[i - EXPIRIES_PER_SECOND_MAX]!.expiresAtMs + 1000;
    const lease = leases[i]!;
    if (lease.expiresAtMs < earliest) lease.expiresAtMs = earliest;
  }
}

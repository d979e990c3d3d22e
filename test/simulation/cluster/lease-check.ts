/**
 * Checks that no lease expires before the time promised to its holder, and that leases do eventually expire. All times
 * are true time. Member clocks may run fast by up to the run's drift, so the promise is shortened accordingly.
 */

import type { AppliedEntry } from './state-check.ts';
import { check } from './violation.ts';

const CHECKER_NAME = 'leases';

export class LeaseCheck {
  readonly #drift: number;
  readonly #revokedIds = new Set<bigint>();
  readonly #ttlGuarantees: { id: bigint; fromMs: number; ttlSeconds: number }[] = [];
  renewals = 0;

  constructor(drift: number) {
    this.#drift = drift;
  }

  /** Records that a client is about to revoke the lease. */
  recordRevoke(id: bigint): void {
    this.#revokedIds.add(id);
  }

  /**
   * Records the remaining TTL returned to a client for a request sent at `fromMs`. `renewed` is true if the request was
   * a renewal.
   */
  recordTtlGuarantee(id: bigint, fromMs: number, ttlSeconds: number, renewed: boolean): void {
    if (renewed) this.renewals++;
    this.#ttlGuarantees.push({ id, fromMs, ttlSeconds });
  }

  /** Returns the number of leases that have expired. */
  check(entries: readonly AppliedEntry[]): number {
    const promisedUntil = new Map<bigint, number>();
    const toLifetimeMs = (ttlSeconds: number) => (ttlSeconds * 1000) / (1 + this.#drift);
    const expiries = new Map<bigint, number>();
    for (const { request, result, atMs } of entries.slice(1)) {
      if (result.includes('"refused"')) continue;
      const grant = request?.lease_grant;
      if (grant !== undefined) promisedUntil.set(grant.ID, atMs + toLifetimeMs(Number(grant.TTL)));
      const revoke = request?.lease_revoke;
      if (revoke !== undefined && !this.#revokedIds.has(revoke.ID)) expiries.set(revoke.ID, atMs);
    }
    for (const { id, fromMs, ttlSeconds } of this.#ttlGuarantees) {
      const end = expiries.get(id);
      // A renewal must not succeed after the lease has expired.
      promisedUntil.set(id, Math.max(promisedUntil.get(id) ?? 0, fromMs + toLifetimeMs(ttlSeconds)));
      check(
        end === undefined || fromMs <= end,
        CHECKER_NAME,
        () => `${id} was promised more at ${fromMs}, it had ended at ${end}`,
      );
    }
    for (const [id, endMs] of expiries) {
      const promisedMs = promisedUntil.get(id);
      check(promisedMs !== undefined, CHECKER_NAME, () => `${id} ended and was never granted`);
      check(endMs >= promisedMs, CHECKER_NAME, () => `${id} ended at ${endMs} ms, promised until ${promisedMs} ms`);
    }
    return expiries.size;
  }
}

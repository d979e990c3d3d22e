/**
 * Checks that no lease expires before the time promised to its holder, and that leases do eventually expire. All times
 * are true time. Member clocks may run fast by up to the run's drift, so the promise is shortened accordingly.
 */

import type { AppliedEntry } from './state-check.ts';
import { check } from './violation.ts';

const LEASES = 'leases';

export class Leases {
  readonly #drift: number;
  readonly #revoking = new Set<bigint>();
  readonly #promises: { id: bigint; fromMs: number; ttlSeconds: number }[] = [];
  renewals = 0;

  constructor(drift: number) {
    this.#drift = drift;
  }

  /** Records that a client is about to revoke the lease. */
  revoking(id: bigint): void {
    this.#revoking.add(id);
  }

  /**
   * Records the remaining TTL returned to a client for a request sent at `fromMs`. `renewed` is true if the request was
   * a renewal.
   */
  promised(id: bigint, fromMs: number, ttlSeconds: number, renewed: boolean): void {
    if (renewed) this.renewals++;
    this.#promises.push({ id, fromMs, ttlSeconds });
  }

  /** Returns the number of leases that have expired. */
  check(entries: readonly AppliedEntry[]): number {
    const until = new Map<bigint, number>();
    const lifeMs = (ttlSeconds: number) => (ttlSeconds * 1000) / (1 + this.#drift);
    const ends = new Map<bigint, number>();
    for (const { request, result, atMs } of entries.slice(1)) {
      if (result.includes('"refused"')) continue;
      const grant = request?.lease_grant;
      if (grant !== undefined) until.set(grant.ID, atMs + lifeMs(Number(grant.TTL)));
      const revoke = request?.lease_revoke;
      if (revoke !== undefined && !this.#revoking.has(revoke.ID)) ends.set(revoke.ID, atMs);
    }
    for (const { id, fromMs, ttlSeconds } of this.#promises) {
      const end = ends.get(id);
      // A renewal must not succeed after the lease has expired.
      until.set(id, Math.max(until.get(id) ?? 0, fromMs + lifeMs(ttlSeconds)));
      check(
        end === undefined || fromMs <= end,
        LEASES,
        () => `${id} was promised more at ${fromMs}, it had ended at ${end}`,
      );
    }
    for (const [id, endMs] of ends) {
      const promisedMs = until.get(id);
      check(promisedMs !== undefined, LEASES, () => `${id} ended and was never granted`);
      check(endMs >= promisedMs, LEASES, () => `${id} ended at ${endMs} ms, promised until ${promisedMs} ms`);
    }
    return ends.size;
  }
}

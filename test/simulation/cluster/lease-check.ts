/**
 * Checks that no lease ends before the time promised to its holder. Times are true times; since the clocks of members
 * may be fast by the drift of the run, the promise is shorter by that much. Also checks that leases do end.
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
   * Records that a client, which had asked at `fromMs`, was told the remaining time of the lease. `renewed` if it had
   * asked for a renewal.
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
      // A renewal may not succeed after the end of the lease.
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

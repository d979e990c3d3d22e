/**
 * Finds the keys that earlier agent processes on this host have left behind, without reading those of other hosts.
 *
 * A lease is from the previous run if it held a wanted key. Other agents on this host, such as `exec`, have leases of
 * their own, so their keys are never removed. Keys that cannot be attributed expire with their lease.
 */
import type { CallOptions } from '../../client/api.ts';
import { isIdOfHost } from '../service.ts';
import type { Layout } from './layouts.ts';
import { batches, type LeaseFacts, type StoredPair } from './plan.ts';
import { ignoreDenial } from './refusal.ts';
import { listLeasedKeys, type Registry, type StoredKey, type Write } from './registry.ts';

/** Keys without a lease can only be found by a scan, which is limited to this unless there is a reason to expect some. */
export const SCANNED_KEYS_MAX = 100;

export interface SweepOptions {
  readonly hostname: string;
  /** Also remove keys without a lease that gliderlabs/registrator wrote for this host name. */
  readonly sweepUnleased: boolean;
  /** Look for those among all keys, even if no wanted key was one of them. */
  readonly scansAll?: boolean | undefined;
}

export class PreviousRun {
  readonly #registry: Registry;
  readonly #options: SweepOptions;
  readonly #own: LeaseFacts;
  /** Includes 0 if a wanted key had no lease. */
  readonly #leases = new Set<bigint>();

  constructor(registry: Registry, options: SweepOptions, own: LeaseFacts) {
    this.#registry = registry;
    this.#options = options;
    this.#own = own;
  }

  /** Must be called before wanted keys are taken over. */
  note(stored: ReadonlyMap<string, StoredPair>): void {
    for (const [key, { lease }] of stored) {
      if (!this.#own.isOwn(lease) && this.#isOfHost(key)) this.#leases.add(lease);
    }
  }

  /** Returns the removals of the keys that are no longer wanted. */
  async planSweep(
    layouts: readonly Layout[],
    wanted: ReadonlyMap<string, unknown>,
    options: CallOptions,
  ): Promise<Write[]> {
    const swept = layouts.filter(({ endsWithId }) => endsWithId);
    const isLeftover = (key: string): boolean =>
      !wanted.has(key) && this.#isOfHost(key) && swept.some(({ root }) => key.startsWith(root));
    const leases = [...this.#leases].filter((lease) => lease !== 0n);
    const found = (await this.#listUnleased(swept, options)).filter(({ key }) => isLeftover(key));
    for (const batch of batches((await listLeasedKeys(this.#registry, leases, options)).filter(isLeftover))) {
      for (const seen of await this.#registry.read(batch, options)) {
        if (seen !== undefined && leases.includes(seen.lease)) found.push(seen);
      }
    }
    return found.map((seen) => ({ kind: 'sweep', key: seen.key, seen }));
  }

  async #listUnleased(layouts: readonly Layout[], options: CallOptions): Promise<StoredKey[]> {
    const { sweepUnleased, scansAll } = this.#options;
    if (!sweepUnleased) return [];
    const limit = scansAll || this.#leases.has(0n) ? undefined : SCANNED_KEYS_MAX;
    const lists = await Promise.all(
      layouts
        .filter(({ isImplicit }) => !isImplicit)
        .map(({ root }) => this.#registry.list(root, options, limit).catch(ignoreDenial)),
    );
    return lists.flatMap((keys = []) => keys.filter(({ lease }) => lease === 0n));
  }

  #isOfHost(key: string): boolean {
    return isIdOfHost(key.slice(key.lastIndexOf('/') + 1), this.#options.hostname);
  }
}

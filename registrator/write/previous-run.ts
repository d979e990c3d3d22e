/**
 * Finds keys left behind by previous agent processes on this host, without reading other hosts' keys.
 *
 * A lease belongs to the previous run if it was handed over, or if it held a desired key with one of this host's
 * default IDs. Other agents on this host, such as `exec`, have their own leases, so their keys are never removed. Keys
 * that cannot be attributed expire with their lease.
 */
import type { CallOptions } from '../../client/kv/api.ts';
import { ignoreDenial } from '../../client/kv/denial.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { parseInstanceRecord } from '../../model/services/layout.ts';
import type { Layout } from '../layouts/layout.ts';
import { isGeneratedByHost } from '../service/service.ts';
import { type LeaseLookup, type StoredPair, toBatches } from './plan.ts';
import { listLeasedKeys, type Registry, type RegistryWrite, type StoredKey } from './registries/registry.ts';

/**
 * Unleased keys can be found only by scanning. The scan stops at this many keys unless there is reason to expect
 * unleased keys.
 */
export const SCANNED_KEYS_MAX = 100;

export interface SweepOptions {
  readonly hostname: string;
  /** Also remove keys without a lease that gliderlabs/registrator wrote for this host name. */
  readonly sweepUnleased: boolean;
  /** Scan all keys for unleased leftovers, even if none of the desired keys was unleased. */
  readonly scansAll?: boolean | undefined;
  /** Leases handed over by the previous process. */
  readonly inheritedLeases?: readonly bigint[];
}

export class PreviousRun {
  readonly #registry: Registry;
  readonly #options: SweepOptions;
  readonly #ownLeases: LeaseLookup;
  /** Includes 0 if a desired key had no lease. */
  readonly #leases: Set<bigint>;
  /**
   * Leases that hold another node's instance. That node may be using this host's IDs or a copy of its state directory.
   */
  readonly #foreignLeases = new Set<bigint>();

  constructor(registry: Registry, options: SweepOptions, own: LeaseLookup) {
    this.#registry = registry;
    this.#options = options;
    this.#ownLeases = own;
    this.#leases = new Set(options.inheritedLeases);
  }

  /** Must be called before the desired keys are taken over. */
  recordLeases(stored: ReadonlyMap<string, StoredPair>): void {
    for (const [key, { value = '', lease }] of stored) {
      if (this.#ownLeases.isOwn(lease)) continue;
      if (this.#belongsToHost(key)) this.#leases.add(lease);
      if (this.#belongsToOtherNode(key, value)) this.#foreignLeases.add(lease);
    }
  }

  /** Restoring a snapshot can revive leases that this process has lost. */
  addLeases(ids: Iterable<bigint>): void {
    for (const id of ids) this.#leases.add(id);
  }

  /** Plans the removal of keys that are no longer desired, and of all failure records. */
  async planSweep(
    layouts: readonly Layout[],
    desired: ReadonlyMap<string, unknown>,
    options: CallOptions,
  ): Promise<RegistryWrite[]> {
    const roots = [FAILURES_PREFIX, ...layouts.map(({ root }) => root)];
    const isLeftover = (key: string): boolean => !desired.has(key) && roots.some((root) => key.startsWith(root));
    const isCurrent = (lease: bigint): boolean => this.#ownLeases.isOwn(lease) && this.#ownLeases.isLive(lease);
    const leases = [...this.#leases].filter((lease) => lease !== 0n && !isCurrent(lease));
    const found = (await this.#listUnleasedKeys(layouts, options)).filter(
      ({ key }) => isLeftover(key) && this.#belongsToHost(key),
    );
    for (const batch of toBatches((await listLeasedKeys(this.#registry, leases, options)).filter(isLeftover))) {
      for (const seen of (await this.#registry.read(batch, options).catch(ignoreDenial)) ?? []) {
        if (seen === undefined || !leases.includes(seen.lease)) continue;
        if (this.#belongsToOtherNode(seen.key, seen.value)) this.#foreignLeases.add(seen.lease);
        found.push(seen);
      }
    }
    return found
      .filter(({ lease }) => lease === 0n || !this.#foreignLeases.has(lease))
      .map((seen) => ({ kind: 'sweep', key: seen.key, seen }));
  }

  async #listUnleasedKeys(layouts: readonly Layout[], options: CallOptions): Promise<StoredKey[]> {
    const { sweepUnleased, scansAll } = this.#options;
    if (!sweepUnleased) return [];
    const limit = scansAll || this.#leases.has(0n) ? undefined : SCANNED_KEYS_MAX;
    const lists = await Promise.all(
      layouts
        .filter(({ endsWithId, isImplicit }) => endsWithId && !isImplicit)
        .map(({ root }) => this.#registry.list(root, options, limit).catch(ignoreDenial)),
    );
    return lists.flatMap((keys = []) => keys.filter(({ lease }) => lease === 0n));
  }

  #belongsToOtherNode(key: string, value: string): boolean {
    const record = parseInstanceRecord(key.split('/').slice(-2).join('/'), value);
    if (record instanceof InvalidRecord) return false;
    const { hostname } = this.#options;
    const { id, node } = record.instance;
    if (node !== undefined) return node !== hostname;
    return !isGeneratedByHost(id, hostname) && isGeneratedByHost(id, id.split(':')[0]!);
  }

  #belongsToHost(key: string): boolean {
    return isGeneratedByHost(key.slice(key.lastIndexOf('/') + 1), this.#options.hostname);
  }
}

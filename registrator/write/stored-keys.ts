/** Caches the store keys relevant to this agent: the keys that it owns, and desired keys that another agent holds. */

import type { CallOptions } from '../../client/kv/api.ts';
import type { Logger } from '../../lib/log/log.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { parseInstanceRecord } from '../../model/services/layout.ts';
import { type PreviousValues, pickChanged } from '../service/tracked-map.ts';
import { type LeaseLookup, type StoredPair, toBatches } from './plan.ts';
import type { Registry, RegistryWrite, StoredKey } from './registries/registry.ts';

interface DesiredKeys {
  has(key: string): boolean;
  get(key: string): { readonly value: string } | undefined;
  keys(): Iterable<string>;
}

export class StoredKeys {
  readonly #registry: Registry;
  readonly #hostname: string;
  readonly #leases: LeaseLookup;
  readonly #log: Logger;
  readonly #pairs = new Map<string, StoredPair>();
  readonly #countsByLease = new Map<bigint, number>();

  constructor(registry: Registry, hostname: string, leases: LeaseLookup, log: Logger) {
    this.#registry = registry;
    this.#hostname = hostname;
    this.#leases = leases;
    this.#log = log;
  }

  get pairs(): ReadonlyMap<string, StoredPair> {
    return this.#pairs;
  }

  countKeys(lease: bigint): number {
    return this.#countsByLease.get(lease) ?? 0;
  }

  /** Reads the desired keys, the cached keys and `others`. */
  verify(desired: DesiredKeys, options: CallOptions, others: readonly string[] = []): Promise<void> {
    return this.read([...new Set([...desired.keys(), ...this.#pairs.keys(), ...others])], desired, options);
  }

  async read(keys: readonly string[], desired: DesiredKeys, options: CallOptions): Promise<void> {
    for (const batch of toBatches(keys)) {
      const found = await this.#registry.read(batch, options);
      for (const [at, key] of batch.entries()) this.#observe(key, found[at], desired);
    }
  }

  /** Records writes that the store has acknowledged. */
  recordWritten(writes: readonly RegistryWrite[]): void {
    for (const write of writes) {
      if (write.kind !== 'put') this.#delete(write.key);
      else this.#set(write.key, { value: write.value, lease: write.lease, yielded: false });
    }
  }

  /** Records writes whose outcome is unknown. */
  recordUncertain(writes: readonly RegistryWrite[]): void {
    for (const write of writes) {
      if (write.kind === 'put') this.assume(write.key, write.lease);
    }
  }

  /** Records that a key may be on a lease of this agent, with an unknown value. */
  assume(key: string, lease: bigint): void {
    this.#set(key, { value: undefined, lease, yielded: false });
  }

  /** Drops other agents' keys that this agent no longer needs. */
  forgetForeignKeys(desired: DesiredKeys, changes?: PreviousValues<unknown>): void {
    for (const [key, { lease }] of pickChanged(this.#pairs, changes)) {
      if (!desired.has(key) && !this.#leases.isOwn(lease)) this.#delete(key);
    }
  }

  /** Drops the matching keys and returns their leases. */
  forget(isDropped: (key: string) => boolean): Set<bigint> {
    const leases = new Set<bigint>();
    for (const [key, { lease }] of this.#pairs) {
      if (!isDropped(key)) continue;
      leases.add(lease);
      this.#delete(key);
    }
    return leases;
  }

  forgetAll(): void {
    this.#pairs.clear();
    this.#countsByLease.clear();
  }

  #set(key: string, pair: StoredPair): void {
    this.#count(this.#pairs.get(key), -1);
    this.#count(pair, 1);
    this.#pairs.set(key, pair);
  }

  #delete(key: string): void {
    this.#count(this.#pairs.get(key), -1);
    this.#pairs.delete(key);
  }

  #count(pair: StoredPair | undefined, step: 1 | -1): void {
    if (pair === undefined) return;
    const count = this.countKeys(pair.lease) + step;
    if (count === 0) this.#countsByLease.delete(pair.lease);
    else this.#countsByLease.set(pair.lease, count);
  }

  /** Records a key's stored value, and detects when another agent has taken over the key. */
  #observe(key: string, found: StoredKey | undefined, desired: DesiredKeys): void {
    const previous = this.#pairs.get(key);
    if (found === undefined) {
      if (previous?.value !== undefined && !previous.yielded && this.#leases.isLive(previous.lease))
        this.#log.warn(
          { key },
          'restoring a service key that was deleted from the store; to take an instance out of service, drain it',
        );
      this.#delete(key);
      return;
    }
    const { value, lease } = found;
    const foreign = lease !== 0n && !this.#leases.isOwn(lease);
    const wasTaken = previous !== undefined && (previous.yielded || this.#leases.isOwn(previous.lease));
    const yielded = foreign && (wasTaken || (value !== desired.get(key)?.value && this.#belongsToOtherNode(found)));
    if (yielded && !previous?.yielded) {
      this.#log.warn(
        { key, lease: lease.toString(16) },
        'key is owned by another agent that registered the same service name and ID; change the ID of one of the ' +
          'services',
      );
    }
    this.#set(key, { value, lease, yielded });
  }

  /** An ID that starts with a node's name belongs to that node. Any other ID may move between nodes. */
  #belongsToOtherNode({ key, value }: StoredKey): boolean {
    const record = parseInstanceRecord(key.split('/').slice(-2).join('/'), value);
    if (record instanceof InvalidRecord) return false;
    const { id, node } = record.instance;
    return node !== undefined && node !== this.#hostname && id.startsWith(`${node}:`);
  }
}

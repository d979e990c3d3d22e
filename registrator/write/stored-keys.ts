/**
 * Tracks the keys in the store that concern this agent: its own, those it wants but another agent holds, and those of a
 * previous run. Only reads from the store.
 */

import type { CallOptions } from '../../client/api.ts';
import type { Logger } from '../../lib/host/log.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { readInstance } from '../../model/services/layout.ts';
import { isIdOfHost } from '../service.ts';
import type { Layout } from './layouts.ts';
import { batches, type LeaseFacts, type StoredPair } from './plan.ts';
import type { Registry, StoredKey, Write } from './registry.ts';

interface Wanted {
  has(key: string): boolean;
  get(key: string): { readonly value: string } | undefined;
  keys(): Iterable<string>;
}

export class StoredKeys {
  readonly #registry: Registry;
  readonly #hostname: string;
  readonly #leases: LeaseFacts;
  readonly #log: Logger;
  readonly #pairs = new Map<string, StoredPair>();
  /** Keys with an id of this host, as found by the first listing; `undefined` before it. */
  #found: Map<string, StoredKey> | undefined;
  #listed = false;

  constructor(registry: Registry, hostname: string, leases: LeaseFacts, log: Logger) {
    this.#registry = registry;
    this.#hostname = hostname;
    this.#leases = leases;
    this.#log = log;
  }

  get pairs(): ReadonlyMap<string, StoredPair> {
    return this.#pairs;
  }

  /** Reads all keys of every layout. Needed at the start, and after writes whose outcome is unknown. */
  async list(layouts: readonly Layout[], wanted: Wanted, options: CallOptions): Promise<void> {
    const first = this.#listed ? undefined : new Map<string, StoredKey>();
    const seen = new Set<string>();
    for (const { root, endsWithId } of layouts) {
      for (const found of await this.#registry.list(root, options)) {
        const { key, lease } = found;
        if (endsWithId && isIdOfHost(key.slice(key.lastIndexOf('/') + 1), this.#hostname)) {
          first?.set(key, found);
        }
        if (!wanted.has(key) && !this.#leases.isOwn(lease)) continue;
        seen.add(key);
        this.#observe(key, found, wanted);
      }
    }
    for (const key of this.#pairs.keys()) if (!seen.has(key)) this.#pairs.delete(key);
    this.#found ??= first;
    this.#listed = true;
  }

  /** Reads only the keys that concern this agent. */
  async verify(wanted: Wanted, options: CallOptions): Promise<void> {
    const keys = [...new Set([...wanted.keys(), ...this.#pairs.keys()])];
    for (const batch of batches(keys)) {
      const found = await this.#registry.read(batch, options);
      for (const [at, key] of batch.entries()) this.#observe(key, found[at], wanted);
    }
  }

  /** Records writes that the store has acknowledged. */
  written(writes: readonly Write[]): void {
    for (const write of writes) {
      if (write.kind !== 'put') this.#pairs.delete(write.key);
      else this.#pairs.set(write.key, { value: write.value, lease: write.lease, yielded: false });
    }
  }

  /** Records writes whose outcome is unknown. */
  uncertain(writes: readonly Write[]): void {
    for (const write of writes) {
      if (write.kind === 'put') this.#pairs.set(write.key, { value: undefined, lease: write.lease, yielded: false });
    }
  }

  /** Drops the keys of other agents that are no longer wanted. */
  forgetForeign(wanted: Wanted): void {
    for (const [key, { lease }] of this.#pairs) {
      if (!wanted.has(key) && !this.#leases.isOwn(lease)) this.#pairs.delete(key);
    }
  }

  /** Drops the keys of a layout that is no longer written, and returns their leases. */
  forgetLayout({ root }: Layout): Set<bigint> {
    const leases = new Set<bigint>();
    for (const [key, { lease }] of this.#pairs) {
      if (!key.startsWith(root)) continue;
      leases.add(lease);
      this.#pairs.delete(key);
    }
    for (const key of this.#found?.keys() ?? []) if (key.startsWith(root)) this.#found?.delete(key);
    return leases;
  }

  /** A restore can bring back the keys of previous runs, which must be taken over or removed as at startup. */
  startOver(): void {
    this.#pairs.clear();
    this.#found = undefined;
    this.#listed = false;
  }

  forgetAll(): void {
    this.#pairs.clear();
  }

  /**
   * Returns the removals of unwanted keys from a previous run. A key is from the previous run if its lease also holds a
   * wanted key. Other agents on this host, such as `exec`, have leases of their own, so their keys are never removed.
   * Keys that cannot be attributed expire with their lease. With `unleased`, keys without a lease are removed, too;
   * gliderlabs/registrator leaves them behind.
   */
  leftovers(wanted: Wanted, unleased: boolean): Write[] {
    const found = this.#found ?? new Map<string, StoredKey>();
    const predecessors = new Set<bigint>();
    for (const [key, { lease }] of found) if (wanted.has(key) && lease !== 0n) predecessors.add(lease);
    const writes: Write[] = [];
    for (const [key, seen] of found) {
      if (wanted.has(key) || this.#pairs.has(key)) continue;
      if (seen.lease === 0n ? unleased : predecessors.has(seen.lease)) writes.push({ kind: 'sweep', key, seen });
    }
    return writes;
  }

  /** Records the stored value of a key, and detects that another agent has taken over a key of this one. */
  #observe(key: string, found: StoredKey | undefined, wanted: Wanted): void {
    const before = this.#pairs.get(key);
    if (found === undefined) {
      if (before !== undefined && !before.yielded && this.#leases.isLive(before.lease))
        this.#log.warn(
          { key },
          'restoring a service key that was deleted from the store; to take an instance out of service, drain it',
        );
      this.#pairs.delete(key);
      return;
    }
    const { value, lease } = found;
    const foreign = lease !== 0n && !this.#leases.isOwn(lease);
    const wasTaken = before !== undefined && (before.yielded || this.#leases.isOwn(before.lease));
    const yielded = foreign && (wasTaken || (value !== wanted.get(key)?.value && this.#belongsToOtherNode(found)));
    if (yielded && !before?.yielded) {
      this.#log.warn(
        { key, lease: lease.toString(16) },
        'key is owned by another agent that registered the same service name and ID; change the ID of one of the ' +
          'services',
      );
    }
    this.#pairs.set(key, { value, lease, yielded });
  }

  /** An ID that starts with a node's name belongs to that node. Any other ID may move from node to node. */
  #belongsToOtherNode({ key, value }: StoredKey): boolean {
    const record = readInstance(key.split('/').slice(-2).join('/'), value);
    if (record instanceof InvalidRecord) return false;
    const { id, node } = record.instance;
    return node !== undefined && node !== this.#hostname && id.startsWith(`${node}:`);
  }
}

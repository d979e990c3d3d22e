/**
 * The registry interface: a store of leased keys in which an agent registers its services. Every implementation must
 * pass test/conformance/registry.ts.
 */

import type { CallOptions, KeepLeaseOptions, KeptLease } from '../../../client/kv/api.ts';
import { ignoreDenial } from '../../../client/kv/denial.ts';

/**
 * Maximum number of keys per read or write. This is below etcd's --max-txn-ops (128), because nested transactions get
 * only what remains of that limit.
 */
export const BATCH_KEYS_MAX = 100;

/** A key as stored in the registry. */
export interface StoredKey {
  readonly key: string;
  readonly value: string;
  /** The key's lease, which identifies its owner, or 0 if it has none. */
  readonly lease: bigint;
  /** Changes on every write to the key. Always 0 in a registry without revisions. */
  readonly revision: number;
}

export type RegistryWrite =
  /**
   * `lease` is the live lease to attach the key to. `holder` is the key's lease when it was read, or 0 if the key was
   * missing. If the holder has changed since, nothing is written.
   */
  | {
      readonly kind: 'put';
      readonly key: string;
      readonly value: string;
      readonly lease: bigint;
      readonly holder: bigint;
    }
  /** Applied only if the key is still on `lease`. */
  | { readonly kind: 'delete'; readonly key: string; readonly lease: bigint }
  /** Applied only if the key has not changed since it was read. */
  | { readonly kind: 'sweep'; readonly key: string; readonly seen: StoredKey };

export type WatchEnd = 'interrupted' | 'rejected';

/** All promises reject with a RosterError. */
export interface Registry {
  /** Returns the keys under `prefix`, in order. May stop after `limit` keys. */
  list(prefix: string, options: CallOptions, limit?: number): Promise<StoredKey[]>;
  /** Reads up to {@link BATCH_KEYS_MAX} keys and returns them in order, with `undefined` for missing keys. */
  read(keys: readonly string[], options: CallOptions): Promise<(StoredKey | undefined)[]>;
  /**
   * Applies up to {@link BATCH_KEYS_MAX} writes atomically. Resolves to false and writes nothing if the holder of any
   * put has changed. Rejects with `LeaseNotFound` if a put's lease has expired.
   */
  write(writes: readonly RegistryWrite[], options: CallOptions): Promise<boolean>;
  /**
   * Calls `listener` on each subsequent change to a key, until `signal` aborts or the watch ends. Resolves to
   * `interrupted` if changes may have been missed, or `rejected` if the registry does not allow the watch. Never
   * rejects. Undefined if the registry does not support watches.
   */
  watch?(key: string, signal: AbortSignal, listener: (found: StoredKey | undefined) => void): Promise<WatchEnd>;
  /** Grants a lease and keeps it alive. When it expires, the registry removes its keys. */
  keepLease(ttlSeconds: number, options: KeepLeaseOptions): Promise<KeptLease>;
  /**
   * Takes over renewal of an existing lease. Resolves to `undefined` if the lease has expired. Not implemented if
   * leases cannot be handed over.
   */
  resumeLease?(id: bigint, options: KeepLeaseOptions): Promise<KeptLease | undefined>;
  /**
   * Returns the keys attached to a lease, possibly including keys that have since been detached. Empty if the lease has
   * expired.
   */
  listLeaseKeys(id: bigint, options: CallOptions): Promise<string[]>;
  /** Returns the lease's remaining TTL in milliseconds, or `undefined` if it has expired. */
  readLeaseTtlMs(id: bigint, options: CallOptions): Promise<number | undefined>;
}

/** Lists the keys attached to `leases`, skipping any lease that holds a key the user cannot read. */
export async function listLeasedKeys(
  registry: Registry,
  leases: readonly bigint[],
  options: CallOptions,
): Promise<string[]> {
  const lists = await Promise.all(leases.map((id) => registry.listLeaseKeys(id, options).catch(ignoreDenial)));
  return lists.flatMap((keys = []) => keys);
}

/**
 * Probes write permission without modifying anything. The store checks permissions for a conditional write even if its
 * condition fails.
 */
export async function isWritable(registry: Registry, keys: readonly string[], options: CallOptions): Promise<boolean> {
  const probes = keys.map(
    (key): RegistryWrite => ({ kind: 'sweep', key, seen: { key, value: '', lease: 0n, revision: 0 } }),
  );
  return (await registry.write(probes, options).catch(ignoreDenial)) !== undefined;
}

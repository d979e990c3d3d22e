/**
 * The contract of a registry: a store of keys on leases, in which an agent registers its services. Every
 * implementation passes test/conformance/registry.ts.
 */

import type { CallOptions, KeepLeaseOptions, KeptLease } from '../../../client/kv/api.ts';
import { ignoreDenial } from '../../../client/kv/denial.ts';

/**
 * Limit on the keys of one read or write. It is below etcd's --max-txn-ops (128), because etcd allows nested
 * transactions only the remaining operations.
 */
export const BATCH_KEYS_MAX = 100;

/** A key as the registry holds it. */
export interface StoredKey {
  readonly key: string;
  readonly value: string;
  /** The lease that the key is on, which identifies its owner; 0 if it has none. */
  readonly lease: bigint;
  /** Changes with every write of the key; always 0 in a registry without revisions. */
  readonly revision: number;
}

export type Write =
  /**
   * `lease` is the live lease that the key gets. `holder` is the lease that the key was on when it was read, 0 for a
   * missing key: if it is on another one by now, nothing is written.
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
  /** Returns the keys that begin with `prefix`, in order. May stop after `limit` keys. */
  list(prefix: string, options: CallOptions, limit?: number): Promise<StoredKey[]>;
  /** Reads at most {@link BATCH_KEYS_MAX} keys, in order; `undefined` for a missing one. */
  read(keys: readonly string[], options: CallOptions): Promise<(StoredKey | undefined)[]>;
  /**
   * Applies at most {@link BATCH_KEYS_MAX} writes at once. Resolves with false and writes nothing if a key to put has
   * got another holder. Rejects with `LeaseNotFound` if the lease of a put has ended.
   */
  write(writes: readonly Write[], options: CallOptions): Promise<boolean>;
  /**
   * Calls `listener` with each later state of a key, until `signal` fires or the watch ends: `interrupted` if changes may
   * have been missed, `rejected` if the registry does not allow it. Never rejects. Absent if the registry has no watches.
   */
  watch?(key: string, signal: AbortSignal, listener: (found: StoredKey | undefined) => void): Promise<WatchEnd>;
  /** Grants a lease and renews it. When it ends, the registry removes its keys. */
  keepLease(ttlSeconds: number, options: KeepLeaseOptions): Promise<KeptLease>;
  /** Renews an existing lease from now on; `undefined` if it has ended. Absent if leases cannot be handed over. */
  resumeLease?(id: bigint, options: KeepLeaseOptions): Promise<KeptLease | undefined>;
  /** Returns the keys on a lease, and possibly some that have left it; none if it has ended. */
  leaseKeys(id: bigint, options: CallOptions): Promise<string[]>;
  /** Returns the milliseconds until the lease ends unless it is renewed; `undefined` if it has ended. */
  leaseRestMs(id: bigint, options: CallOptions): Promise<number | undefined>;
}

/** Skips a lease that holds a key which the user may not read. */
export async function listLeasedKeys(
  registry: Registry,
  leases: readonly bigint[],
  options: CallOptions,
): Promise<string[]> {
  const lists = await Promise.all(leases.map((id) => registry.leaseKeys(id, options).catch(ignoreDenial)));
  return lists.flatMap((keys = []) => keys);
}

/** Changes nothing. The store checks the permissions for a conditional write even if its condition fails. */
export async function isWritable(registry: Registry, keys: readonly string[], options: CallOptions): Promise<boolean> {
  const probes = keys.map((key): Write => ({ kind: 'sweep', key, seen: { key, value: '', lease: 0n, revision: 0 } }));
  return (await registry.write(probes, options).catch(ignoreDenial)) !== undefined;
}

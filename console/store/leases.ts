import { type Bytes, prefixEnd } from './bytes.ts';
import { type Pair, readPrefix } from './keys.ts';
import { rpc } from './session.ts';

export interface Lease {
  /** In decimal, as the API expects. */
  readonly id: string;
  /** Remaining TTL in seconds as of `at`. Negative if the lease has expired. */
  readonly left: number;
  readonly granted: number;
  readonly keys: readonly Bytes[];
  readonly at: number;
}

export async function readLeaseIds(): Promise<string[]> {
  const { leases } = await rpc<{ leases?: readonly { ID: string }[] }>('lease/leases');
  return (leases ?? []).map(({ ID }) => ID);
}

export async function readLease(id: string): Promise<Lease> {
  const response = await rpc<{ TTL?: string; grantedTTL?: string; keys?: readonly string[] }>('lease/timetolive', {
    ID: id,
    keys: true,
  });
  return {
    id,
    at: Date.now(),
    left: Number(response.TTL ?? 0),
    granted: Number(response.grantedTTL ?? 0),
    keys: (response.keys ?? []).map(atob),
  };
}

export async function revokeLease(id: string): Promise<void> {
  await rpc('lease/revoke', { ID: id });
}

/** Formats the ID in hexadecimal, as `rosterctl` does. */
export function formatLeaseId(id: string): string {
  return BigInt(id).toString(16);
}

/**
 * Returns the lock or election prefix that `key` belongs to, if any. Each participant has a key `<name>/<its lease>`,
 * and the oldest key is the holder.
 */
export function findLockPrefix(key: Bytes, id: string): Bytes | undefined {
  const slash = key.lastIndexOf('/');
  return key.slice(slash + 1) === formatLeaseId(id) ? key.slice(0, slash + 1) : undefined;
}

/** Returns the participants in order, starting with the holder. */
export async function readQueue(prefix: Bytes): Promise<readonly Pair[]> {
  const { pairs } = await readPrefix(prefix, { limit: '100', sort_order: 'ASCEND', sort_target: 'CREATE' });
  return pairs.filter(({ key, lease }) => key < prefixEnd(prefix) && findLockPrefix(key, lease) === prefix);
}

/** Diffs the desired keys against the stored keys and plans the writes that reconcile them. */
import { BATCH_KEYS_MAX, type RegistryWrite } from './registries/registry.ts';

/** The lease state needed for planning. */
export interface LeaseLookup {
  /** Whether the lease was granted to this agent, even if it has expired. */
  isOwn(id: bigint): boolean;
  isLive(id: bigint): boolean;
}

/** The known state of one key in the store. */
export interface StoredPair {
  /** `undefined` if the outcome of the last write is unknown. */
  readonly value: string | undefined;
  readonly lease: bigint;
  /** True if another agent has taken over the key. This agent does not write it until the other agent releases it. */
  readonly yielded: boolean;
}

/** A write whose key may still need a live lease. */
export type PlannedWrite =
  | Exclude<RegistryWrite, { kind: 'put' }>
  | (Omit<Extract<RegistryWrite, { kind: 'put' }>, 'lease'> & { readonly lease: bigint | undefined });

/**
 * Returns the writes that turn `stored` into `desired`, with every key on a live lease; empty if nothing differs.
 * Deletes come first. A key is deleted only if it is on a lease of this agent.
 */
export function planWrites(
  desired: ReadonlyMap<string, { readonly value: string }>,
  stored: ReadonlyMap<string, StoredPair>,
  leases: LeaseLookup,
): PlannedWrite[] {
  const removals: PlannedWrite[] = [];
  for (const [key, pair] of stored) {
    if (!desired.has(key) && leases.isOwn(pair.lease)) removals.push({ kind: 'delete', key, lease: pair.lease });
  }
  const puts: PlannedWrite[] = [];
  for (const [key, { value }] of desired) {
    const pair = stored.get(key);
    if (pair?.yielded) continue;
    const holder = pair?.lease ?? 0n;
    const lease = pair !== undefined && leases.isLive(holder) ? holder : undefined;
    if (pair?.value !== value || lease === undefined) puts.push({ kind: 'put', key, value, lease, holder });
  }
  // Sort by key so that clients that read between two transactions see most services in full.
  if (puts.length > BATCH_KEYS_MAX) puts.sort((a, b) => (a.key < b.key ? -1 : 1));
  return [...removals, ...puts];
}

export function toBatches<T>(items: readonly T[], size = BATCH_KEYS_MAX): T[][] {
  const result: T[][] = [];
  for (let at = 0; at < items.length; at += size) result.push(items.slice(at, at + size));
  return result;
}

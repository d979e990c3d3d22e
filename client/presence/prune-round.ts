/** Lets one process at a time prune the leftovers under a prefix. See model/pruning.ts. */
import { hasCode, RosterError } from '../../core/errors.ts';
import type { Compare } from '../../core/wire/messages.ts';
import { withTimeout } from '../../lib/async/wait.ts';
import { formatPruneClaimKey, PRUNE_INTERVAL_SECONDS } from '../../model/pruning.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { splitIntoBatches } from '../kv/batches.ts';
import { prefixRange } from '../kv/key.ts';
import { absent, get, getKeyValueAt, linearizableCheck, put } from '../kv/txn.ts';

/** Long enough for a typical round, and short enough not to hold up a drain. */
const ROUND_WAIT_MS = 1_000;
const PARALLEL_REVOCATIONS_MAX = 64;

export type PruneClient = Pick<EtcdClient, 'range' | 'txn' | 'keepLease'> & {
  leaseRevoke(id: bigint, options?: CallOptions): Promise<void>;
};

/** Resolves with true if `prefix` has more than `keysMax` keys, and no other round has begun within the interval. */
export async function claimRound(client: PruneClient, prefix: string, keysMax: number): Promise<boolean> {
  const key = formatPruneClaimKey(prefix);
  // Every process asks at startup. A stale answer only postpones a round, so it does not need a quorum.
  const reads = [get(key, { serializable: true }), get(prefixRange(prefix), { serializable: true, count_only: true })];
  const read = await client.txn({ success: reads });
  if (getKeyValueAt(read, 0) !== undefined || read.responses[1]!.response_range!.count <= keysMax) return false;
  const lease = await client.keepLease(PRUNE_INTERVAL_SECONDS);
  lease.close();
  let succeeded = false;
  try {
    ({ succeeded } = await client.txn({ compare: [absent(key)], success: [put(key, undefined, lease.id)] }));
  } finally {
    if (!succeeded) await revokeLeases(client, [lease.id], {});
  }
  return succeeded;
}

/**
 * Waits briefly, because a short-lived process would otherwise exit before every round ends. A slower round continues
 * until the client is closed. Store errors are ignored, because the next round does the work.
 */
export async function waitForRound(round: Promise<unknown>): Promise<void> {
  await withTimeout(round, ROUND_WAIT_MS).catch((error: unknown) => {
    if (!(error instanceof RosterError)) throw error;
  });
}

/** Skips leases that no longer exist. */
export async function revokeLeases(
  client: Pick<PruneClient, 'leaseRevoke'>,
  leases: readonly bigint[],
  options: CallOptions,
): Promise<void> {
  const revoke = (lease: bigint): Promise<void> =>
    client.leaseRevoke(lease, options).catch((error: unknown) => {
      if (!hasCode(error, 'LeaseNotFound')) throw error;
    });
  for (const batch of splitIntoBatches(leases, PARALLEL_REVOCATIONS_MAX, () => 0)) await Promise.all(batch.map(revoke));
}

export interface Leftover {
  readonly lease: bigint;
  /** Holds only while the owner has not returned. */
  readonly compare: [Compare, ...Compare[]];
}

/** Revocation cannot be conditional, so each leftover is checked immediately before its lease is revoked. */
export async function revokeLeftovers(client: PruneClient, leftovers: readonly Leftover[]): Promise<void> {
  const revoke = async ({ lease, compare }: Leftover): Promise<void> => {
    if ((await client.txn(linearizableCheck(compare))).succeeded) await revokeLeases(client, [lease], {});
  };
  for (const batch of splitIntoBatches(leftovers, PARALLEL_REVOCATIONS_MAX, () => 0))
    await Promise.all(batch.map(revoke));
}

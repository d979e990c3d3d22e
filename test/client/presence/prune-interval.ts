import type { Client } from '../../../client/etcd/client.ts';
import { formatPruneClaimKey } from '../../../model/pruning.ts';

/** Has the effect of waiting for the interval between two rounds of pruning. */
export async function skipPruneInterval(client: Client): Promise<void> {
  const { kvs } = await client.getPrefix('/_roster/');
  for (const { key, lease } of kvs) if (key.endsWith(formatPruneClaimKey(''))) await client.leaseRevoke(lease);
}

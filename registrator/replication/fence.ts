/** Fencing: makes the store reject a deposed leader's writes, including those already in flight. */
import type { Client } from '../../client/etcd/client.ts';
import { created, linearizableCheck } from '../../client/kv/txn.ts';
import type { QueueEntry } from '../../client/recipes/wait-queue.ts';
import type { MarkerClient } from '../../client/registration/marker-writer.ts';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import type { StoreClient } from '../write/registries/etcd-registry.ts';

export type FencedClient = StoreClient & MarkerClient;

/**
 * Makes every write conditional on `electionKey`, the leader's key in the election. Calls `onDeposed` when that
 * condition fails.
 */
export function fenceClient(client: Client, electionKey: QueueEntry, onDeposed: () => void): FencedClient {
  const isLeader = created(electionKey.key, electionKey.revision);
  const txnIfLeader: FencedClient['txn'] = async (request, options) => {
    const response = await client.txn({ ...request, compare: [isLeader] }, options);
    if (response.succeeded) return response;
    onDeposed();
    throw otherError(GrpcStatus.CANCELLED, 'this replica is no longer the leader');
  };
  return {
    getPrefix: client.getPrefix.bind(client),
    range: client.range.bind(client),
    watch: client.watch.bind(client),
    keepLease: client.keepLease.bind(client),
    resumeLease: client.resumeLease.bind(client),
    leaseTimeToLive: client.leaseTimeToLive.bind(client),
    async txn({ compare = [], success = [], failure = [] }, options) {
      const request = { compare, success, failure };
      // Skip the fence for read-only transactions, because etcd would replicate a nested read like a write.
      if ([...success, ...failure].every((op) => op.request_range)) return client.txn(request, options);
      // Nest the caller's transaction, so that a failed fence is distinguishable from a failed comparison of its own.
      const outer = await txnIfLeader({ success: [{ request_txn: request }] }, options);
      const { succeeded, responses } = outer.responses[0]!.response_txn!;
      return { ...outer, succeeded, responses };
    },
    // Revocation cannot be conditional, so check leadership first. A lease listed before a successful check cannot
    // belong to a successor.
    async leaseRevoke(id, options) {
      await txnIfLeader(linearizableCheck([isLeader]), options);
      await client.leaseRevoke(id, options);
    },
  };
}

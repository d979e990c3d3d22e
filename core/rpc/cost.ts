/**
 * Estimates how many bytes a request may add to the store, the same way etcd does for its quota
 * (etcdserver/storage/quota.go). Requests that add nothing cost 0, so that they can still be used to free space when
 * the store is full.
 */
import type { PutRequest, RequestOp, TxnRequest } from '../wire/messages.ts';
import { type InternalRequest, V2Op, type V2Request } from '../wire/stored.ts';

/** Overhead of a put beyond its key and value. */
const PUT_OVERHEAD_BYTES = 256;
/** The cost of a lease, regardless of its attached keys. */
export const LEASE_BYTES = 64;

export function estimateEntryCost({
  put,
  txn,
  lease_grant,
  v2,
}: Pick<InternalRequest, 'put' | 'txn' | 'lease_grant' | 'v2'>): number {
  if (put !== undefined) return estimatePutCost(put);
  if (txn !== undefined) return estimateTxnCost(txn);
  if (v2 !== undefined) return estimateV2Cost(v2);
  return lease_grant === undefined ? 0 : LEASE_BYTES;
}

export function estimatePutCost({ key, value }: PutRequest): number {
  return PUT_OVERHEAD_BYTES + key.length + value.length;
}

/** A v2 request may add a record and a lease along with the key-value pair. */
export function estimateV2Cost({ op, path, value, has_ttl }: V2Request): number {
  if (op === V2Op.values.DELETE || op === V2Op.values.COMPARE_AND_DELETE) return 0;
  return PUT_OVERHEAD_BYTES + path.length + value.length + (has_ttl ? LEASE_BYTES : 0);
}

/** The cost of the more expensive branch, nested transactions included. */
export function estimateTxnCost({ success, failure }: TxnRequest): number {
  return Math.max(estimateBranchCost(success), estimateBranchCost(failure));
}

function estimateBranchCost(ops: readonly RequestOp[]): number {
  let cost = 0;
  for (const { request_put: put, request_txn: txn } of ops) {
    if (put !== undefined) cost += estimatePutCost(put);
    else if (txn !== undefined) cost += estimateTxnCost(txn);
  }
  return cost;
}

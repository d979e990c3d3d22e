/**
 * Estimates the memory used by the key-value pairs that a request returns along with its result: a transaction's ranges
 * and previous values. Sizes come from the index, so no data is read.
 */

import type { KvStore } from '../mvcc/kv-store.ts';
import { toExclusiveEnd } from '../util/bytes.ts';
import type { DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest } from '../wire/messages.ts';
import { computeReadLimit } from './range.ts';

/** Memory overhead of a key-value object, excluding its bytes. */
const PAIR_OBJECT_BYTES = 600;
/** Up to this many keys, each pair's size is looked up. Above it, the store's mean pair size is used. */
const MEASURED_KEYS_MAX = 1000;
/** Single-key reads are not measured in transactions with at most this many operations. Most transactions are small. */
const SMALL_TXN_OPS_MAX = 8;

type StoreSizeSource = Pick<KvStore, 'revision' | 'bytes' | 'keyCount' | 'measure' | 'knownCount'>;

/** Uses the more expensive branch, including nested transactions. */
export function estimateTxnReadBytes(store: StoreSizeSource, { success, failure }: TxnRequest): number {
  return Math.max(estimateBranchBytes(store, success), estimateBranchBytes(store, failure));
}

export function estimateDeleteReadBytes(
  store: StoreSizeSource,
  { key, range_end, prev_kv }: DeleteRangeRequest,
): number {
  return prev_kv ? estimateSpanBytes(store, key, range_end, 0) : 0;
}

function estimateBranchBytes(store: StoreSizeSource, ops: readonly RequestOp[]): number {
  let bytes = 0;
  for (const { request_range: range, request_txn: txn, request_delete_range: deletion } of ops) {
    if (range?.range_end === '' && ops.length <= SMALL_TXN_OPS_MAX) continue;
    if (range !== undefined) bytes += estimateRangeBytes(store, range);
    else if (txn !== undefined) bytes += estimateTxnReadBytes(store, txn);
    else if (deletion !== undefined) bytes += estimateDeleteReadBytes(store, deletion);
  }
  return bytes;
}

function estimateRangeBytes(store: StoreSizeSource, request: RangeRequest): number {
  return request.count_only ? 0 : estimateSpanBytes(store, request.key, request.range_end, computeReadLimit(request));
}

/** A `limit` of 0 means no limit. */
function estimateSpanBytes(store: StoreSizeSource, key: string, end: string, limit: number): number {
  const to = toExclusiveEnd(key, end);
  if (to !== undefined && to <= key) return 0;
  const { revision } = store;
  const count = end === '' ? 1 : (store.knownCount(key, to, revision) ?? store.keyCount);
  const pairs = limit > 0 ? Math.min(count, limit) : count;
  if (pairs > MEASURED_KEYS_MAX) return pairs * (PAIR_OBJECT_BYTES + store.bytes.live / Math.max(1, store.keyCount));
  const { sizes } = store.measure(key, to, revision, { pairs, bytes: 0, looks: pairs });
  return sizes.reduce((sum, size) => sum + size + PAIR_OBJECT_BYTES, 0);
}

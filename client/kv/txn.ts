/** Builders for the comparisons and operations of a transaction. */
import { type ByteString, EMPTY_BYTES } from '../../core/util/bytes.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import {
  Compare,
  CompareResult,
  CompareTarget,
  DeleteRangeRequest,
  type KeyValue,
  PutRequest,
  RangeRequest,
  type RequestOp,
  type TxnRequest,
  type TxnResponse,
} from '../../core/wire/messages.ts';
import type { Key } from './api.ts';
import { keyBytes } from './key.ts';

/** A key, or an already encoded key or range, such as a stored key-value pair or the result of `prefixRange`. */
export type TxnTarget = Key | { readonly key: ByteString; readonly range_end?: ByteString };

const { CREATE, LEASE, MOD, VALUE } = CompareTarget.values;
const { GREATER, LESS } = CompareResult.values;

export function put(
  target: TxnTarget,
  value: Uint8Array = EMPTY_BYTES,
  lease = 0n,
  options: Partial<PutRequest> = {},
): RequestOp {
  return { request_put: { ...createDefaultMessage(PutRequest), ...options, key: toRange(target).key, value, lease } };
}

export function get(target: TxnTarget, options: Partial<RangeRequest> = {}): RequestOp {
  return { request_range: { ...createDefaultMessage(RangeRequest), ...options, ...toRange(target) } };
}

export function del(target: TxnTarget): RequestOp {
  return { request_delete_range: { ...createDefaultMessage(DeleteRangeRequest), ...toRange(target) } };
}

/** An unconditional nested transaction. */
export function nested(success: RequestOp[]): RequestOp {
  return { request_txn: { compare: [], success, failure: [] } };
}

/** A nested transaction that runs `operation` only if `condition` holds. */
export function guarded(condition: Compare, operation: RequestOp): RequestOp {
  return { request_txn: { compare: [condition], success: [operation], failure: [] } };
}

/**
 * A transaction that only evaluates `conditions`. It includes a read, because a member would otherwise evaluate them
 * on its local state, which can be stale.
 */
export function linearizableCheck(conditions: [Compare, ...Compare[]]): Pick<TxnRequest, 'compare' | 'success'> {
  return { compare: conditions, success: [get({ key: conditions[0].key }, { count_only: true })] };
}

/** True if the key does not exist, or the range is empty. */
export function absent(target: TxnTarget): Compare {
  return created(target, 0);
}

export function present(target: TxnTarget): Compare {
  return compare(target, { target: CREATE, result: GREATER, create_revision: 0 });
}

/** True if the key was created at `createRevision`; 0 for a missing key. */
export function created(target: TxnTarget, createRevision: number): Compare {
  return compare(target, { target: CREATE, create_revision: createRevision });
}

/** True if the key was last written at `modRevision`; 0 for a missing key. */
export function unchanged(target: TxnTarget, modRevision: number): Compare {
  return compare(target, { target: MOD, mod_revision: modRevision });
}

/** True if no key was written after `revision`. Does not detect deletions. */
export function unchangedSince(target: TxnTarget, revision: number): Compare {
  return compare(target, { target: MOD, result: LESS, mod_revision: revision + 1 });
}

/** True if the key exists and has this value. */
export function hasValue(target: TxnTarget, value: Uint8Array): Compare {
  return compare(target, { target: VALUE, value });
}

/** True if the key is attached to `lease`. 0 matches a missing key or a key without a lease. */
export function hasLease(target: TxnTarget, lease: bigint): Compare {
  return compare(target, { target: LEASE, lease });
}

/** Returns the key-value pair that the get operation at `index` found, if any. */
export function getKeyValueAt(response: TxnResponse, index: number): KeyValue | undefined {
  return response.responses[index]?.response_range?.kvs[0];
}

function compare(target: TxnTarget, condition: Partial<Compare>): Compare {
  return { ...createDefaultMessage(Compare), ...toRange(target), ...condition };
}

function toRange(target: TxnTarget): { key: ByteString; range_end: ByteString } {
  // `keyBytes` rejects whatever else a JavaScript caller may pass.
  const isEncoded = typeof target === 'object' && target !== null && 'key' in target;
  return isEncoded ? { key: target.key, range_end: target.range_end ?? '' } : { key: keyBytes(target), range_end: '' };
}

/** Building blocks for the transactions of the recipes. */
import { EMPTY_BYTES } from '../../core/util/bytes.ts';
import { defaults } from '../../core/wire/binary.ts';
import {
  Compare,
  CompareTarget,
  DeleteRangeRequest,
  type KeyValue,
  PutRequest,
  RangeRequest,
  type RequestOp,
  type TxnResponse,
} from '../../core/wire/messages.ts';
import type { Key } from '../api.ts';
import { keyBytes } from '../key.ts';

export function put(key: Key, value: Uint8Array = EMPTY_BYTES, lease = 0n): RequestOp {
  return { request_put: { ...defaults(PutRequest), key: keyBytes(key), value, lease } };
}

export function get(key: Key, options: Partial<RangeRequest> = {}): RequestOp {
  return { request_range: { ...defaults(RangeRequest), ...options, key: keyBytes(key) } };
}

export function del(key: Key): RequestOp {
  return { request_delete_range: { ...defaults(DeleteRangeRequest), key: keyBytes(key) } };
}

/** True if the key does not exist. */
export function absent(key: Key): Compare {
  return created(key, 0);
}

/** True if the key was created at `createRevision`; 0 for a missing key. */
export function created(key: Key, createRevision: number): Compare {
  const target = CompareTarget.values.CREATE;
  return { ...defaults(Compare), key: keyBytes(key), target, create_revision: createRevision };
}

/** True if the key was last written at `modRevision`; 0 for a missing key. */
export function unchanged(key: Key, modRevision: number): Compare {
  return { ...defaults(Compare), key: keyBytes(key), target: CompareTarget.values.MOD, mod_revision: modRevision };
}

/** The pair found by the get at `index` of a transaction. */
export function pairAt(response: TxnResponse, index: number): KeyValue | undefined {
  return response.responses[index]?.response_range?.kvs[0];
}

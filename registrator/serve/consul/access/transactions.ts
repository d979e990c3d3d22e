/** Transaction helpers of the KV store: spans, deletions with exceptions, and more operations than etcd's limit. */
import { prefixRange } from '../../../../client/kv/key.ts';
import { del, type Target } from '../../../../client/kv/txn.ts';
import { prefixEnd, utf8ToByteString } from '../../../../core/util/bytes.ts';
import type { RequestOp, ResponseOp } from '../../../../core/wire/messages.ts';

/** A key, or all keys that begin with it. */
export interface Span {
  readonly key: string;
  readonly isPrefix: boolean;
}

/** etcd's default limit on the operations of a transaction. A nested one gets what its parent leaves. */
const OPS_MAX = 128;

export function toTarget({ key, isPrefix }: Span): Target {
  return isPrefix ? prefixRange(key) : key;
}

/** Deletes all keys below the prefix, except for these: a transaction can change a key only once. */
export function deleteTree(prefix: string, except: Iterable<string>): RequestOp[] {
  const kept = [...except].map(utf8ToByteString).sort((a, b) => (a < b ? -1 : 1));
  const start = utf8ToByteString(prefix);
  const starts = [start, ...kept.map((key) => `${key}\0`)];
  return starts.flatMap((key, at) => {
    const range_end = kept[at] ?? prefixEnd(start);
    return key === range_end ? [] : [del({ key, range_end })];
  });
}

/**
 * Returns the operations as few nested ones, so that a transaction can have more of them than the store allows. Undefined
 * if it cannot, because of its comparisons.
 */
export function packed(ops: readonly RequestOp[], compares = 0): RequestOp[] | undefined {
  if (Math.max(ops.length, compares) <= OPS_MAX) return [...ops];
  for (let groups = 2; Math.max(groups, compares) < OPS_MAX; groups++) {
    const size = Math.ceil(ops.length / groups);
    if (size + Math.max(groups, compares) > OPS_MAX) continue;
    return Array.from({ length: groups }, (_, at) => {
      const success = ops.slice(at * size, (at + 1) * size);
      return { request_txn: { compare: [], success, failure: [] } };
    });
  }
  return undefined;
}

/** Returns the responses to {@link packed} operations in their order. */
export function unpacked(responses: readonly ResponseOp[]): ResponseOp[] {
  return responses.flatMap((one) => one.response_txn?.responses ?? [one]);
}

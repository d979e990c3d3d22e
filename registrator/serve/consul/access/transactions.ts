/**
 * Transaction helpers for the KV store: key spans, prefix deletes with exclusions, and nesting to exceed etcd's
 * operation limit.
 */
import { prefixRange } from '../../../../client/kv/key.ts';
import { del, type TxnTarget } from '../../../../client/kv/txn.ts';
import { prefixEnd, utf8ToByteString } from '../../../../core/util/bytes.ts';
import type { RequestOp, ResponseOp } from '../../../../core/wire/messages.ts';

/** A single key or a prefix. */
export interface KeySelector {
  readonly key: string;
  readonly isPrefix: boolean;
}

/** etcd's default limit on operations per transaction. A nested transaction gets whatever its parent does not use. */
const OPS_MAX = 128;

export function toTarget({ key, isPrefix }: KeySelector): TxnTarget {
  return isPrefix ? prefixRange(key) : key;
}

/** Deletes all keys under `prefix` other than those in `except`, since a transaction can modify each key only once. */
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
 * Packs operations into as few nested transactions as possible, to exceed the store's per-transaction limit. Returns
 * undefined if they do not fit alongside the comparisons.
 */
export function packOps(ops: readonly RequestOp[], compares = 0): RequestOp[] | undefined {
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

/** Flattens the responses to operations from {@link packOps}, preserving their order. */
export function unpackResponses(responses: readonly ResponseOp[]): ResponseOp[] {
  return responses.flatMap((response) => response.response_txn?.responses ?? [response]);
}

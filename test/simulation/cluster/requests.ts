/** Builds client requests and derives their effect on each key. */

import type { ProposedRequest } from '../../../core/machine/machine.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import type { InternalRequest } from '../../../core/wire/stored.ts';
import type { KeyAction } from './history.ts';
import type { Member } from './member.ts';

const toBytes = (text: string) => Uint8Array.from(Buffer.from(text, 'latin1'));

export function buildPut(key: string, value: string, lease = 0n): m.PutRequest {
  return { ...createDefaultMessage(m.PutRequest), key, value: toBytes(value), lease };
}

export function buildDelete(key: string): m.DeleteRangeRequest {
  return { ...createDefaultMessage(m.DeleteRangeRequest), key };
}

function buildRange(key: string): m.RangeRequest {
  return { ...createDefaultMessage(m.RangeRequest), key };
}

/**
 * Builds a transaction that writes `value` to all keys if the first key equals `expected`, and otherwise reads them.
 */
export function buildCas(keys: readonly string[], expected: string | undefined, value: string): m.TxnRequest {
  const { CREATE, VALUE } = m.CompareTarget.values;
  const base = { ...createDefaultMessage(m.Compare), key: keys[0]!, result: m.CompareResult.values.EQUAL };
  const absent = { ...base, target: CREATE, create_revision: 0 };
  const compare = expected === undefined ? absent : { ...base, target: VALUE, value: toBytes(expected) };
  return {
    compare: [compare],
    success: keys.map((key) => ({ request_put: buildPut(key, value) })),
    failure: keys.map((key) => ({ request_range: buildRange(key) })),
  };
}

/**
 * Builds a replicated transaction that reads the key at an earlier revision, which must yield the same result on every
 * member.
 */
export function buildHistoricalReadTxn(key: string, revision: number, value: string): m.TxnRequest {
  const past = { request_range: { ...buildRange(key), revision } };
  return { compare: [], success: [past, { request_put: buildPut(key, value) }], failure: [] };
}

/** Reads all keys from the member's local state. */
export function readAll(member: Member): { seen: Map<string, string>; revision: number } {
  const result = member.machine!.range({ ...buildRange('\0'), range_end: '\0' });
  if (result instanceof Error) throw result;
  const seen = new Map(result.kvs.map((kv) => [kv.key, Buffer.from(kv.value).toString('latin1')]));
  return { seen, revision: result.header!.revision };
}

interface ResultShape {
  refused?: string;
  deleted?: number;
  succeeded?: boolean;
  responses?: { response_range?: { kvs: { value: string }[] } }[];
}

/** Returns a write's effect on each of its keys, given its serialized result. */
export function deriveKeyActions(
  request: Omit<InternalRequest, 'id'> | ProposedRequest,
  text: string,
): [string, KeyAction][] {
  const result = JSON.parse(text) as ResultShape;
  if (result.refused !== undefined) return [];
  const { put, delete_range, txn } = request;
  const decodeValue = (value: Uint8Array) => Buffer.from(value).toString('latin1');
  if (put !== undefined) return [[put.key, { kind: 'put', value: decodeValue(put.value) }]];
  if (delete_range !== undefined) return [[delete_range.key, { kind: 'delete', found: result.deleted === 1 }]];
  if (txn === undefined) return [];
  const [compare] = txn.compare;
  if (compare === undefined) {
    const { request_put } = txn.success[1]!;
    return [[request_put!.key, { kind: 'put', value: decodeValue(request_put!.value) }]];
  }
  const expected = compare.value === undefined ? undefined : decodeValue(compare.value);
  const swapped = result.succeeded === true;
  return txn.success.map(({ request_put }, position) => {
    const { key } = request_put!;
    const value = decodeValue(request_put!.value);
    if (position === 0 && swapped) return [key, { kind: 'cas', expected, value, swapped }];
    if (swapped) return [key, { kind: 'put', value }];
    // The value read is more informative than the failed comparison.
    return [key, { kind: 'read', value: result.responses?.[position]?.response_range?.kvs[0]?.value }];
  });
}

/** Put and DeleteRange within an open write transaction, either standalone or as part of a Txn. */
import { type RosterError, rosterError } from '../errors.ts';
import type { KvReader, KvWriter } from '../mvcc/kv-store.ts';
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import type { DeleteRangeRequest, DeleteRangeResponse, KeyValue, PutRequest, PutResponse } from '../wire/messages.ts';
import { createHeader } from './header.ts';

/**
 * `request` must have passed checkPut, and its lease must exist. Returns KeyNotFound without making a change if the
 * request keeps the value or lease of a key that does not exist.
 */
export function applyPut(writer: KvWriter, request: PutRequest): PutResponse | RosterError {
  const { key, ignore_value, ignore_lease } = request;
  if (!ignore_value && !ignore_lease && !request.prev_kv) {
    const kv = writer.put(key, request.value, request.lease);
    return { header: createHeader(kv.mod_revision), prev_kv: undefined };
  }
  const previous = readLatest(writer, key);
  if (previous === undefined && (ignore_value || ignore_lease)) return rosterError('KeyNotFound');
  const value = ignore_value ? previous!.value : request.value;
  const lease = ignore_lease ? previous!.lease : request.lease;
  const kv = writer.put(key, value, lease);
  return { header: createHeader(kv.mod_revision), prev_kv: request.prev_kv ? previous : undefined };
}

/** `begin` is the store's revision before the transaction. */
export function applyDeleteRange(writer: KvWriter, request: DeleteRangeRequest, begin: number): DeleteRangeResponse {
  const { key, range_end: rangeEnd } = request;
  const prev_kvs = request.prev_kv ? readRange(writer, key, rangeEnd) : [];
  const deleted = writer.deleteRange(key, rangeEnd);
  return { header: createHeader(writer.changed ? begin + 1 : begin), deleted, prev_kvs };
}

function readLatest(reader: KvReader, key: ByteString): KeyValue | undefined {
  return readRange(reader, key, '')[0];
}

function readRange(reader: KvReader, key: ByteString, rangeEnd: ByteString): KeyValue[] {
  const result = reader.range(key, rangeEnd);
  assert(typeof result !== 'string', 'the latest revision can always be read');
  return result.kvs;
}

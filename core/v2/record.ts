/**
 * v2 node metadata that a key-value pair cannot hold. Records are stored as ordinary pairs in the reserved range and
 * written in the same revision as the node, so history, snapshots, hashes and compaction cover them like any other key.
 * - A directory has a marker. Its value is the record, and its create_revision is the directory's createdIndex.
 * - A file has a record only if its last write was not a plain set. The record is valid while both pairs have the same
 *   mod_revision.
 * - A single key records the last deletion, unless it was a plain file delete.
 */
import type { KvStore } from '../mvcc/kv-store.ts';
import type { ByteString } from '../util/bytes.ts';
import { decode, encode } from '../wire/binary.ts';
import type { KeyValue } from '../wire/messages.ts';
import { V2Action, V2Record } from '../wire/stored.ts';
import type { V2Node } from './node.ts';
import { LAST_DELETION_KEY, toFileRecordKey } from './paths.ts';

/** Looks up a key-value pair, either at the latest revision or at a fixed one. */
export type PairLookup = (key: ByteString) => KeyValue | undefined;

export function createPairLookup(store: Pick<KvStore, 'at'>, revision: number): PairLookup {
  return (key) => store.at(key, revision);
}

export function encodeRecord(record: V2Record): Uint8Array {
  return encode(V2Record, record);
}

/** Decodes the record in `pair`. Returns `undefined` if another client has written something else there. */
export function decodeRecord(pair: KeyValue | undefined): V2Record | undefined {
  if (pair === undefined) return undefined;
  try {
    return decode(V2Record, pair.value);
  } catch {
    return undefined;
  }
}

/** Returns the record for the write that produced `pair`, or `undefined` if it was a plain v2 or v3 set. */
export function readFileRecord(lookup: PairLookup, pair: KeyValue): V2Record | undefined {
  const record = lookup(toFileRecordKey(pair.key));
  return record?.mod_revision === pair.mod_revision ? decodeRecord(record) : undefined;
}

/** Returns the record of a node deletion at `revision`, if there is one. */
export function readDeletionRecord(store: Pick<KvStore, 'at'>, revision: number): V2Record | undefined {
  const pair = store.at(LAST_DELETION_KEY, revision);
  return pair?.mod_revision === revision ? decodeRecord(pair) : undefined;
}

export function createFileNode(pair: KeyValue, record: V2Record | undefined): V2Node {
  const hasV2Expiry = record !== undefined && record.lease === pair.lease;
  return {
    path: pair.key,
    value: pair.value,
    dir: false,
    expiresMs: hasV2Expiry ? record.expires_ms : 0,
    lease: hasV2Expiry ? 0n : pair.lease,
    modified: pair.mod_revision,
    created: record === undefined || record.created === 0 ? pair.mod_revision : record.created,
  };
}

/**
 * `created` is both the createdIndex and the modifiedIndex, because changing a directory's contents or TTL does not
 * modify it.
 */
export function createDirNode(path: ByteString, created: number, expiresMs = 0): V2Node {
  return { path, value: undefined, dir: true, expiresMs, lease: 0n, modified: created, created };
}

/**
 * Builds a directory node from `marker`. Without a marker, the directory dates from `first`, the first key-value pair
 * under it.
 */
export function deriveDirNode(path: ByteString, marker: KeyValue | undefined, first: KeyValue | undefined): V2Node {
  if (marker === undefined) return createDirNode(path, first?.create_revision ?? 0);
  const record = decodeRecord(marker);
  return createDirNode(path, marker.create_revision, record?.lease === marker.lease ? record.expires_ms : 0);
}

export function createEmptyRecord(action: number = V2Action.values.NONE): V2Record {
  return {
    action,
    created: 0,
    expires_ms: 0,
    lease: 0n,
    time_ms: 0,
    refresh: false,
    path: '',
    dir: false,
    modified: 0,
  };
}

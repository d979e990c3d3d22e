/**
 * Reads and writes key-value pairs in the backend's `key` bucket. A new pair is encoded once, and the encoded bytes
 * stay attached to every pair.
 */
import { assert } from '../util/assert.ts';
import { type ByteString, EMPTY_BYTES, SlabAllocator, toByteString } from '../util/bytes.ts';
import { decode, encode, encodeBorrowed } from '../wire/binary.ts';
import { getCachedEncoding, withEncoded } from '../wire/encoded.ts';
import { KeyValue } from '../wire/messages.ts';
import { Reader } from '../wire/reader.ts';
import type { Backend } from './backend.ts';
import type { KeyIndex } from './key-index.ts';
import { PairCache } from './pair-cache.ts';
import { REVISION_BYTES, revisionKey, tombstoneKey } from './revision.ts';

/** Protobuf tags (field number and wire type) of the mvccpb.KeyValue fields. */
const HEAD_TAGS = { key: 0x0a, created: 0x10, modified: 0x18, version: 0x20, lease: 0x30 } as const;

/** Larger pairs are cached on read but not on write, since each would displace a hundred small ones. */
export const CACHED_WRITE_BYTES_MAX = 32 * 1024;

/** Dedicated slabs, so that a cached pair does not retain the requests and responses encoded in the same buffer. */
const slabs = new SlabAllocator();

export class Pairs {
  readonly #backend: Backend;
  readonly #cache: PairCache;

  constructor(backend: Backend, cacheBytesMax?: number) {
    this.#backend = backend;
    this.#cache = new PairCache(cacheBytesMax);
  }

  /** Writes the key-value pair for a put that `entry` has just recorded at (main, sub). */
  write(entry: KeyIndex, main: number, sub: number, value: Uint8Array, lease: bigint): KeyValue {
    const { created, version } = entry.last;
    const { key } = entry;
    const pair: KeyValue = { key, create_revision: created, mod_revision: main, version, value, lease };
    const encoded = encodeBorrowed(KeyValue, pair);
    const bytes = slabs.allocate(encoded.length);
    bytes.set(encoded);
    // `value` is a view into the request. Point it at the copy so that the pair does not retain the whole request.
    const start = computeValueOffset(pair);
    pair.value = value.length === 0 ? EMPTY_BYTES : bytes.subarray(start, start + value.length);
    withEncoded(pair, bytes);
    this.#backend.put('key', revisionKey(main, sub), bytes);
    if (bytes.length <= CACHED_WRITE_BYTES_MAX) this.#cache.set(entry, bytes);
    else this.#cache.invalidate(entry);
    return pair;
  }

  /** Returns the size of the row. */
  writeTombstone(entry: KeyIndex, main: number, sub: number): number {
    this.#cache.invalidate(entry);
    const rowKey = tombstoneKey(main, sub);
    const bytes = encode(KeyValue, { key: entry.key });
    this.#backend.put('key', rowKey, bytes);
    return rowKey.length + bytes.length;
  }

  /** Returns the newest encoded pair of a live key, and caches it because it is likely to be read again. */
  readNewest(entry: KeyIndex): Uint8Array {
    const cached = this.#cache.get(entry);
    if (cached !== undefined) return cached;
    const bytes = this.#load(entry.last.lastMain, entry.last.lastSub);
    this.#cache.set(entry, bytes);
    return bytes;
  }

  /**
   * Returns the encoded pair of `entry` at revision (main, sub), which must not be compacted. Does not populate the
   * cache, so that a long scan does not flush it.
   */
  at(entry: KeyIndex, main: number, sub: number): Uint8Array {
    return findCached(entry, main, sub) ?? this.#load(main, sub);
  }

  /** Like `at`, but the result has the same short lifetime as that of Backend.getBorrowed. */
  borrowAt(entry: KeyIndex, main: number, sub: number): Uint8Array {
    return findCached(entry, main, sub) ?? requireRow(this.#backend.getBorrowed('key', revisionKey(main, sub)));
  }

  #load(main: number, sub: number): Uint8Array {
    return requireRow(this.#backend.get('key', revisionKey(main, sub)));
  }
}

function findCached(entry: KeyIndex, main: number, sub: number): Uint8Array | undefined {
  const newest = entry.last;
  return main === newest.lastMain && sub === newest.lastSub ? entry.cachedPair : undefined;
}

function requireRow(bytes: Uint8Array | undefined): Uint8Array {
  assert(bytes !== undefined, 'the index knows a revision that the backend does not have');
  return bytes;
}

/** Decodes a key-value pair and attaches `bytes` as its cached encoding. */
export function decodePair(bytes: Uint8Array): KeyValue {
  return withEncoded(decode(KeyValue, bytes), bytes);
}

/** Wraps `bytes` in a pair that has no fields and can only be encoded. */
export function toOpaquePair(bytes: Uint8Array): KeyValue {
  return withEncoded({} as KeyValue, bytes);
}

/** Returns the row size of a pair, which must have its encoding attached. */
export function measureRow(pair: KeyValue): number {
  return REVISION_BYTES + getCachedEncoding(pair)!.length;
}

/**
 * Decodes only the key, which is the first field of a stored pair or tombstone. Returns '' for the empty row that
 * etcd's `snapshot restore --bump-revision` writes to raise the revision.
 */
export function decodePairKey(bytes: Uint8Array): ByteString {
  if (bytes.length === 0) return '';
  assert(bytes[0] === 0x0a, 'a stored pair begins with its key');
  let length = 0;
  let at = 1;
  for (let shift = 0; ; shift += 7) {
    const byte = bytes[at++]!;
    length |= (byte & 0x7f) << shift;
    if (byte < 0x80) break;
  }
  return toByteString(bytes, at, at + length);
}

/** A stored pair or tombstone without its value. */
export interface PairHead {
  key: ByteString;
  created: number;
  modified: number;
  version: number;
  lease: bigint;
}

/**
 * Decodes the pair in the first `end` bytes, skipping its value. Three times as fast as `decode`, which matters because
 * startup reads every pair. Throws the same errors as `decode`.
 */
export function decodePairHead(bytes: Uint8Array, end: number = bytes.length): PairHead {
  const head: PairHead = { key: '', created: 0, modified: 0, version: 0, lease: 0n };
  const reader = new Reader(bytes, 0, end);
  while (reader.at < end) {
    const tag = reader.readTag();
    if (tag === HEAD_TAGS.key) head.key = reader.readByteString();
    else if (tag === HEAD_TAGS.created) head.created = reader.readSignedInteger();
    else if (tag === HEAD_TAGS.modified) head.modified = reader.readSignedInteger();
    else if (tag === HEAD_TAGS.version) head.version = reader.readSignedInteger();
    else if (tag === HEAD_TAGS.lease) head.lease = reader.int64();
    else reader.skip(tag & 7);
  }
  return head;
}

/** Builds the key-value pair for a DELETE event. As in etcd, only the key and the revision are set. */
export function createTombstonePair(key: ByteString, main: number): KeyValue {
  return { key, create_revision: 0, mod_revision: main, version: 0, value: EMPTY_BYTES, lease: 0n };
}

/** Returns the offset of the value within an encoded pair. The value must not be empty. */
function computeValueOffset(pair: KeyValue): number {
  const { key, create_revision, mod_revision, version, value } = pair;
  const integers = measureVarint(create_revision) + measureVarint(mod_revision) + measureVarint(version);
  return 5 + measureVarint(key.length) + key.length + integers + measureVarint(value.length);
}

function measureVarint(value: number): number {
  let bytes = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes++;
  return bytes;
}

/**
 * Presents the current keys as the v2 tree. Each key is a file, and a directory exists while it has a marker or any
 * descendants. If v3 clients have created both a file and a directory with the same name, the file wins.
 */
import type { KvReader } from '../mvcc/kv-store.ts';
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import type { KeyValue } from '../wire/messages.ts';
import { V2Code, V2StoreError } from './errors.ts';
import type { V2Node } from './node.ts';
import { isDescendant, ROOT_PATH, toMarkerKey, toMarkerSpan, toSubtreeSpan, visitAncestors } from './paths.ts';
import { createDirNode, deriveDirNode } from './record.ts';

/** Reads the latest key-value pair for `key`. */
export function readLatestPair(reader: KvReader, key: ByteString): KeyValue | undefined {
  return reader.meta(key) === undefined ? undefined : readFirstPair(reader, key, '');
}

function readFirstPair(reader: KvReader, from: ByteString, to: ByteString): KeyValue | undefined {
  const result = reader.range(from, to, { limit: 1 });
  assert(typeof result !== 'string', 'the latest revision can always be read');
  return result.kvs[0];
}

export function isFile(reader: KvReader, path: ByteString): boolean {
  return reader.meta(path) !== undefined;
}

/** Whether directory `path` exists, assuming that no file has that name. */
export function isDir(reader: KvReader, path: ByteString): boolean {
  return path === ROOT_PATH || reader.meta(toMarkerKey(path)) !== undefined || hasDescendants(reader, path);
}

/** Whether there is anything under `path`. */
export function hasDescendants(reader: KvReader, path: ByteString): boolean {
  const keys = toSubtreeSpan(path);
  if (readFirstPair(reader, keys.from, keys.to) !== undefined) return true;
  const markers = toMarkerSpan(path);
  // Skip the marker for `path` itself.
  return readFirstPair(reader, `${markers.from}\0`, markers.to) !== undefined;
}

/** Reads directory `path`, which must exist. */
export function readDirNode(reader: KvReader, path: ByteString): V2Node {
  if (path === ROOT_PATH) return createDirNode(ROOT_PATH, 0);
  const marker = readLatestPair(reader, toMarkerKey(path));
  const { from, to } = toSubtreeSpan(path);
  return deriveDirNode(path, marker, marker === undefined ? readFirstPair(reader, from, to) : undefined);
}

/** Builds the error for a nonexistent `path`, naming the first component that is missing or is a file. */
export function missingPathError(reader: KvReader, path: ByteString, index: number): V2StoreError {
  let error: V2StoreError | undefined;
  visitAncestors(path, (ancestor) => {
    if (isFile(reader, ancestor)) error = new V2StoreError(V2Code.NOT_DIR, ancestor, index);
    else if (!isDir(reader, ancestor)) error = new V2StoreError(V2Code.KEY_NOT_FOUND, ancestor, index);
    return error === undefined;
  });
  return error ?? new V2StoreError(V2Code.KEY_NOT_FOUND, path, index);
}

/** Returns the ancestors of `path` that have no marker, or an error if any ancestor is a file. */
export function findUnmarkedAncestors(reader: KvReader, path: ByteString, index: number): ByteString[] | V2StoreError {
  const unmarked: ByteString[] = [];
  let error: V2StoreError | undefined;
  visitAncestors(path, (ancestor) => {
    if (isFile(reader, ancestor)) error = new V2StoreError(V2Code.NOT_DIR, ancestor, index);
    else if (reader.meta(toMarkerKey(ancestor)) === undefined) unmarked.push(ancestor);
    return error === undefined;
  });
  return error ?? unmarked;
}

/** Whether `path` is `other` or one of its descendants. */
export function isWithin(path: ByteString, other: ByteString): boolean {
  return path === other || isDescendant(path, other);
}

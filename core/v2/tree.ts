/**
 * Presents the current keys as the v2 tree. Each key is a file, and a directory exists while it has a marker or any
 * descendants. If v3 clients have created both a file and a directory with the same name, the file wins.
 */
import type { KvReader } from '../mvcc/kv-store.ts';
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import type { KeyValue } from '../wire/messages.ts';
import { V2Code, V2Refusal } from './errors.ts';
import type { V2Node } from './node.ts';
import { below, isBelow, markerKey, markersAt, ROOT, visitAncestors } from './paths.ts';
import { dirNode, dirNodeOf } from './record.ts';

/** Reads the latest key-value pair for `key`. */
export function newest(reader: KvReader, key: ByteString): KeyValue | undefined {
  return reader.meta(key) === undefined ? undefined : first(reader, key, '');
}

function first(reader: KvReader, from: ByteString, to: ByteString): KeyValue | undefined {
  const result = reader.range(from, to, { limit: 1 });
  assert(typeof result !== 'string', 'the latest revision can always be read');
  return result.kvs[0];
}

export function isFile(reader: KvReader, path: ByteString): boolean {
  return reader.meta(path) !== undefined;
}

/** Whether directory `path` exists, assuming that no file has that name. */
export function isDir(reader: KvReader, path: ByteString): boolean {
  return path === ROOT || reader.meta(markerKey(path)) !== undefined || hasBelow(reader, path);
}

/** Whether there is anything under `path`. */
export function hasBelow(reader: KvReader, path: ByteString): boolean {
  const keys = below(path);
  if (first(reader, keys.from, keys.to) !== undefined) return true;
  const markers = markersAt(path);
  // Skip the marker for `path` itself.
  return first(reader, `${markers.from}\0`, markers.to) !== undefined;
}

/** Reads directory `path`, which must exist. */
export function dirAt(reader: KvReader, path: ByteString): V2Node {
  if (path === ROOT) return dirNode(ROOT, 0);
  const marker = newest(reader, markerKey(path));
  const { from, to } = below(path);
  return dirNodeOf(path, marker, marker === undefined ? first(reader, from, to) : undefined);
}

/** Builds the error for a nonexistent `path`, naming the first component that is missing or is a file. */
export function missing(reader: KvReader, path: ByteString, index: number): V2Refusal {
  let refusal: V2Refusal | undefined;
  visitAncestors(path, (ancestor) => {
    if (isFile(reader, ancestor)) refusal = new V2Refusal(V2Code.NOT_DIR, ancestor, index);
    else if (!isDir(reader, ancestor)) refusal = new V2Refusal(V2Code.KEY_NOT_FOUND, ancestor, index);
    return refusal === undefined;
  });
  return refusal ?? new V2Refusal(V2Code.KEY_NOT_FOUND, path, index);
}

/** Returns the ancestors of `path` that have no marker, or an error if any ancestor is a file. */
export function unmarkedAncestors(reader: KvReader, path: ByteString, index: number): ByteString[] | V2Refusal {
  const unmarked: ByteString[] = [];
  let refusal: V2Refusal | undefined;
  visitAncestors(path, (ancestor) => {
    if (isFile(reader, ancestor)) refusal = new V2Refusal(V2Code.NOT_DIR, ancestor, index);
    else if (reader.meta(markerKey(ancestor)) === undefined) unmarked.push(ancestor);
    return refusal === undefined;
  });
  return refusal ?? unmarked;
}

/** Whether `path` is `other` or one of its descendants. */
export function isWithin(path: ByteString, other: ByteString): boolean {
  return path === other || isBelow(path, other);
}

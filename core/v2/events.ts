/**
 * Converts one revision's changes into v2 events. A v2 write is reported with its original action, which is stored in a
 * record at the same revision. Puts and deletes from v3 clients are reported as `set` and `delete`, one event per key.
 */
import type { KvStore } from '../mvcc/kv-store.ts';
import type { ByteString } from '../util/bytes.ts';
import { type Event, EventType, type KeyValue } from '../wire/messages.ts';
import { V2Action, type V2Record } from '../wire/stored.ts';
import type { V2Node, V2Result } from './node.ts';
import {
  isDescendant,
  isHidden,
  isNodeKey,
  parseMarkerKey,
  ROOT_PATH,
  type Span,
  toMarkerKey,
  toMarkerSpan,
  toSubtreeSpan,
} from './paths.ts';
import {
  createDirNode,
  createFileNode,
  createPairLookup,
  decodeRecord,
  deriveDirNode,
  readDeletionRecord,
  readFileRecord,
} from './record.ts';
import { isWithin } from './tree.ts';

const { NONE, SET, DELETE, UPDATE } = V2Action.values;

/** A watched node, optionally including its subtree. */
export interface V2WatchTarget {
  readonly path: ByteString;
  readonly recursive: boolean;
}

type RevisionReader = Pick<KvStore, 'at'>;

/** Returns the node and directory marker key ranges to watch for `target`. `to` is '' for a single key. */
export function computeWatchSpans({ path, recursive }: V2WatchTarget): { nodes: Span; markers: Span } {
  if (!recursive) return { nodes: { from: path, to: '' }, markers: { from: toMarkerKey(path), to: '' } };
  // Starts at the path itself. Siblings in between, such as `/a-b` for `/a`, are filtered out below.
  return { nodes: { from: path, to: toSubtreeSpan(path).to }, markers: toMarkerSpan(path) };
}

/**
 * `events` must be the events at `revision` within {@link computeWatchSpans}, in order. They usually produce at most
 * one v2 event.
 */
export function toV2Events(
  store: RevisionReader,
  revision: number,
  events: readonly Event[],
  target: V2WatchTarget,
): V2Result[] {
  const results: V2Result[] = [];
  const hasDeletes = events.some(({ type }) => type === EventType.values.DELETE);
  const deletion = hasDeletes ? readDeletionRecord(store, revision) : undefined;
  if (deletion !== undefined && deletionMatchesTarget(deletion, events, target))
    results.push(toDeletionEvent(store, revision, deletion));
  for (const event of events) {
    const key = event.kv!.key;
    const dirPath = parseMarkerKey(key);
    if (!matchesTarget(dirPath ?? key, target)) continue;
    const result =
      dirPath === undefined
        ? toFileEvent(store, revision, event, deletion)
        : toDirEvent(store, revision, event, dirPath);
    if (result !== undefined) results.push(result);
  }
  return results;
}

function matchesTarget(path: ByteString, target: V2WatchTarget): boolean {
  if (path === target.path) return path !== ROOT_PATH;
  return target.recursive && isDescendant(path, target.path) && !isHidden(path, target.path) && isNodeKey(path);
}

/** Deleting a directory also notifies watchers of its descendants. */
function deletionMatchesTarget({ path, dir }: V2Record, events: readonly Event[], target: V2WatchTarget): boolean {
  if (matchesTarget(path, target)) return true;
  if (!dir || !isDescendant(target.path, path)) return false;
  return events.some(({ type, kv }) => {
    return type === EventType.values.DELETE && isWithin(parseMarkerKey(kv!.key) ?? kv!.key, target.path);
  });
}

function toFileEvent(
  store: RevisionReader,
  revision: number,
  event: Event,
  deletion: V2Record | undefined,
): V2Result | undefined {
  const kv = event.kv!;
  if (event.type === EventType.values.DELETE) {
    if (deletion !== undefined && isWithin(kv.key, deletion.path)) return undefined;
    // If a directory replaced the file, the event comes from the directory's marker instead.
    if (wasDirCreatedAt(store, revision, kv.key)) return undefined;
    const prevNode = readPreviousFile(store, revision, kv.key);
    return createResult(DELETE, createDeletedNode(kv.key, false, revision, prevNode?.created ?? revision), prevNode);
  }
  const record = readFileRecord(createPairLookup(store, revision), kv);
  if (record?.refresh) return undefined;
  const prevNode = readPreviousFile(store, revision, kv.key);
  return createResult(record?.action ?? SET, createFileNode(kv, record), prevNode, record?.time_ms);
}

function toDirEvent(
  store: RevisionReader,
  revision: number,
  { type, kv }: Event,
  path: ByteString,
): V2Result | undefined {
  const record = type === EventType.values.DELETE ? undefined : decodeRecord(kv);
  if (record === undefined || record.action === NONE || record.refresh) return undefined;
  const prevNode =
    record.action === UPDATE
      ? deriveDirNode(path, store.at(toMarkerKey(path), revision - 1), undefined)
      : readPreviousFile(store, revision, path);
  const node = { ...createDirNode(path, record.created, record.expires_ms), modified: revision };
  return createResult(record.action, node, prevNode, record.time_ms);
}

function toDeletionEvent(store: RevisionReader, revision: number, deletion: V2Record): V2Result {
  const { path, dir, created, modified, expires_ms, time_ms } = deletion;
  const prevNode = dir
    ? { ...createDirNode(path, created, expires_ms), modified }
    : readPreviousFile(store, revision, path);
  return createResult(deletion.action, createDeletedNode(path, dir, revision, created), prevNode, time_ms);
}

/** Whether a request created a directory at `path` in `revision`. */
function wasDirCreatedAt(store: RevisionReader, revision: number, path: ByteString): boolean {
  const marker = store.at(toMarkerKey(path), revision);
  return marker?.mod_revision === revision && (decodeRecord(marker)?.action ?? NONE) !== NONE;
}

function readPreviousFile(store: RevisionReader, revision: number, path: ByteString): V2Node | undefined {
  const pair: KeyValue | undefined = store.at(path, revision - 1);
  return pair === undefined
    ? undefined
    : createFileNode(pair, readFileRecord(createPairLookup(store, revision - 1), pair));
}

function createDeletedNode(path: ByteString, dir: boolean, modified: number, created: number): V2Node {
  return { path, value: undefined, dir, expiresMs: 0, lease: 0n, modified, created };
}

function createResult(action: number, node: V2Node, prevNode: V2Node | undefined, timeMs = 0): V2Result {
  return { action: action as V2Result['action'], node, prevNode, refresh: false, index: node.modified, timeMs };
}

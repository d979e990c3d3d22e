/**
 * Incrementally reads a file or directory for a v2 GET, at a single revision. Most reads take one step; in a large
 * directory, each step covers a few hundred keys. The cost of listing a directory depends on its direct children, not
 * on their descendants. Compaction never removes data that an open reader needs.
 */
import type { RosterError } from '../errors.ts';
import type { KvStore } from '../mvcc/kv-store.ts';
import { PinnedStore, type StoreSource } from '../mvcc/pinned-store.ts';
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import type { KeyValue } from '../wire/messages.ts';
import type { V2StoreError } from './errors.ts';
import type { V2Node } from './node.ts';
import {
  DEPTH_MAX,
  getParentPath,
  isNodeKey,
  isUtf8,
  parseMarkerKey,
  ROOT_PATH,
  type Span,
  toMarkerKey,
  toMarkerSpan,
  toSubtreeSpan,
} from './paths.ts';
import { createDirNode, createFileNode, deriveDirNode, type PairLookup, readFileRecord } from './record.ts';
import { isDir, missingPathError, readDirNode, readLatestPair } from './tree.ts';

export interface V2Query {
  /** A path normalized by `cleanPath`. */
  readonly path: ByteString;
  readonly recursive: boolean;
  readonly sorted: boolean;
}

/** Maximum number of keys examined per step. A step takes well under a millisecond. */
export const V2_STEP_KEYS_MAX = 500;
const SLICE_PAIRS_MAX = 128;
const SLICE_BYTES_MAX = 256 * 1024;
/** Per-node memory overhead, excluding the path and value. */
const NODE_BYTES = 400;

export class V2Reader {
  /** The revision at which everything is read. */
  readonly revision: number;
  /** Approximate memory used by the nodes read so far. */
  bytes = 0;
  readonly #pinnedStore: PinnedStore;
  readonly #store: KvStore;
  readonly #query: V2Query;
  readonly #lookup: PairLookup;
  readonly #steps: Iterator<void, void>;
  /** Directory nodes by path. The value is undefined if a file has that name. */
  readonly #dirs = new Map<ByteString, V2Node | undefined>();
  #node: V2Node | V2StoreError | undefined;
  #keysExamined = 0;
  #done = false;

  constructor(source: StoreSource, query: V2Query) {
    this.#pinnedStore = PinnedStore.now(source);
    this.#store = this.#pinnedStore.store;
    this.#query = query;
    this.revision = this.#pinnedStore.revision;
    this.#lookup = (key) => this.#readPair(key);
    this.#steps = this.#read();
  }

  get done(): boolean {
    return this.#done;
  }

  /** The node, or the error. Valid only when {@link done}. */
  get node(): V2Node | V2StoreError {
    assert(this.#done, 'the node is there when it has been read');
    return this.#node!;
  }

  /** Runs one step. Fails if a snapshot has replaced the state being read. */
  step(): RosterError | undefined {
    if (this.#done) return undefined;
    const error = this.#pinnedStore.checkReplaced();
    if (error !== undefined) return error;
    this.#keysExamined = 0;
    if (this.#steps.next().done === true) this.close();
    else this.#pinnedStore.pin();
    return undefined;
  }

  /** Must be called if the read is abandoned. */
  close(): void {
    this.#done = true;
    this.#pinnedStore.release();
  }

  *#read(): Generator<void, void> {
    const { path, sorted } = this.#query;
    const pair = path === ROOT_PATH ? undefined : readLatestPair(this.#store, path);
    if (pair !== undefined) this.#node = this.#readFileNode(pair);
    else if (!isDir(this.#store, path)) this.#node = missingPathError(this.#store, path, this.revision);
    else {
      const node = readDirNode(this.#store, path);
      node.nodes = [];
      this.#node = node;
      this.#dirs.set(path, node);
      yield* this.#readMarkers();
      yield* this.#readKeys();
      if (sorted) for (const dir of this.#dirs.values()) dir?.nodes?.sort(compareByPath);
    }
  }

  // ---- directory listing

  *#readMarkers(): Generator<void, void> {
    const { path, recursive } = this.#query;
    const { to } = toMarkerSpan(path);
    let from: ByteString | undefined = `${toMarkerSpan(path).from}\0`;
    while (from !== undefined) {
      const slice: ReturnType<KvStore['slice']> = this.#readSlice({ from, to }, recursive ? SLICE_PAIRS_MAX : 1);
      from = slice.next;
      for (const pair of slice.kvs) {
        const dirPath = parseMarkerKey(pair.key);
        if (dirPath === undefined || !isNodeKey(dirPath)) continue;
        const hidden = findFirstHidden(path, dirPath);
        if (recursive && hidden === undefined) {
          this.#ensureDir(dirPath);
          continue;
        }
        const skippedDir = recursive ? hidden! : findDirectChild(path, dirPath);
        if (skippedDir !== hidden) this.#ensureDir(skippedDir);
        // Seek past this directory. Any later entries in this slice are read again.
        const next = `${toMarkerKey(skippedDir).slice(0, -1)}0`;
        from = next < to ? next : undefined;
        break;
      }
      if (this.#keysExamined >= V2_STEP_KEYS_MAX) yield;
    }
  }

  *#readKeys(): Generator<void, void> {
    const { path, recursive } = this.#query;
    const { from: first, to } = toSubtreeSpan(path);
    let from: ByteString | undefined = first;
    let pairs = recursive ? SLICE_PAIRS_MAX : 1;
    while (from !== undefined) {
      const slice: ReturnType<KvStore['slice']> = this.#readSlice({ from, to }, pairs);
      from = slice.next;
      pairs = Math.min(2 * pairs, SLICE_PAIRS_MAX);
      for (const pair of slice.kvs) {
        const seekTo = this.#visitKey(pair);
        if (seekTo === undefined) continue;
        // Any later entries in this slice are read again after the seek. Skipping a directory takes one or two steps.
        from = seekTo < to ? seekTo : undefined;
        if (!recursive) pairs = 1;
        break;
      }
      if (this.#keysExamined >= V2_STEP_KEYS_MAX) yield;
    }
  }

  /** Handles one key. Returns the key to seek to, or undefined to continue with the next key. */
  #visitKey(pair: KeyValue): ByteString | undefined {
    const { path, recursive } = this.#query;
    const { key } = pair;
    // Use only the part of the key that is a valid path. For a key with empty components, only the preceding
    // directories are visible.
    const visiblePath = findVisiblePrefix(key, toSubtreeSpan(path).from.length);
    if (visiblePath === undefined) return undefined;
    const hidden = findFirstHidden(path, visiblePath);
    if (!recursive) {
      const child = findDirectChild(path, visiblePath);
      if (child !== hidden && child !== key) this.#ensureDir(child);
      else if (child !== hidden) this.#add(this.#readFileNode(pair));
      return child === key ? undefined : `${child}0`;
    }
    const dir = hidden !== undefined ? getParentPath(hidden) : visiblePath === key ? getParentPath(key) : visiblePath;
    const parent = this.#ensureDir(dir);
    if (hidden !== undefined) return hidden === key ? undefined : `${hidden}0`;
    if (visiblePath === key && parent !== undefined) this.#add(this.#readFileNode(pair));
    return undefined;
  }

  /**
   * Finds or creates the node for directory `path` under the requested directory, including intermediate directories.
   * Returns undefined if any of them is a file.
   */
  #ensureDir(path: ByteString): V2Node | undefined {
    if (this.#dirs.has(path)) return this.#dirs.get(path);
    const parent = this.#ensureDir(getParentPath(path));
    const isFree = parent !== undefined && this.#lookup(path) === undefined;
    const node = isFree ? this.#readDirNode(path) : undefined;
    this.#dirs.set(path, node);
    if (node === undefined) return undefined;
    if (this.#query.recursive) node.nodes = [];
    parent!.nodes!.push(node);
    return node;
  }

  #readDirNode(path: ByteString): V2Node {
    this.bytes += path.length + NODE_BYTES;
    const marker = this.#lookup(toMarkerKey(path));
    if (marker !== undefined) return deriveDirNode(path, marker, undefined);
    const { kvs } = this.#readSlice(toSubtreeSpan(path), 1);
    return kvs.length === 0 ? createDirNode(path, 0) : deriveDirNode(path, undefined, kvs[0]);
  }

  #add(node: V2Node): void {
    this.#dirs.get(getParentPath(node.path))!.nodes!.push(node);
  }

  #readFileNode(pair: KeyValue): V2Node {
    this.bytes += pair.key.length + pair.value.length + NODE_BYTES;
    return createFileNode(pair, readFileRecord(this.#lookup, pair));
  }

  /**
   * `at` does not return compacted pairs, but compaction has been paused since the read began, so `slice` can still
   * find them.
   */
  #readPair(key: ByteString): KeyValue | undefined {
    const { revision } = this;
    if (revision >= this.#store.compactRevision) return this.#store.at(key, revision);
    return this.#store.slice(key, `${key}\0`, revision, { pairs: 1, bytes: 1, looks: 1 }).kvs[0];
  }

  #readSlice({ from, to }: Span, pairs: number): ReturnType<KvStore['slice']> {
    const looks = V2_STEP_KEYS_MAX;
    const slice = this.#store.slice(from, to, this.revision, { pairs, bytes: SLICE_BYTES_MAX, looks });
    // The store examines keys that did not exist at the revision but does not count them, so assume the worst case.
    this.#keysExamined += slice.kvs.length < pairs && slice.next !== undefined ? looks : slice.kvs.length + 1;
    return slice;
  }
}

/** Returns the direct child of `path` that is or contains `descendant`. */
function findDirectChild(path: ByteString, descendant: ByteString): ByteString {
  const at = descendant.indexOf('/', path === ROOT_PATH ? 1 : path.length + 1);
  return at < 0 ? descendant : descendant.slice(0, at);
}

/** Returns the first hidden node between `path` and `descendant`. */
function findFirstHidden(path: ByteString, descendant: ByteString): ByteString | undefined {
  const at = descendant.indexOf('/_', path === ROOT_PATH ? 0 : path.length);
  if (at < 0) return undefined;
  const end = descendant.indexOf('/', at + 1);
  return end < 0 ? descendant : descendant.slice(0, end);
}

/** Returns the longest prefix of `key` that is a valid node path, or undefined if it does not extend past `start`. */
function findVisiblePrefix(key: ByteString, start: number): ByteString | undefined {
  if (isNodeKey(key)) return key;
  let end = start;
  for (let depth = 0; depth < DEPTH_MAX; depth++) {
    const from = end === start ? start : end + 1;
    const slash = key.indexOf('/', from);
    // Without a slash after it, this component would be a file.
    if (slash < 0 || !isValidComponent(key.slice(from, slash))) break;
    end = slash;
  }
  return end === start || !isNodeKey(key.slice(0, end)) ? undefined : key.slice(0, end);
}

function isValidComponent(name: ByteString): boolean {
  return name !== '' && name !== '.' && name !== '..' && isUtf8(name);
}

function compareByPath(a: V2Node, b: V2Node): number {
  return a.path < b.path ? -1 : 1;
}

/**
 * Incrementally reads a file or directory for a v2 GET, at a single revision. Most reads take one step; in a large
 * directory, each step covers a few hundred keys. The cost of listing a directory depends on its direct children, not
 * on their descendants. Compaction never removes data that an open reader needs.
 */
import type { RosterError } from '../errors.ts';
import { HeldStore, type StoreSource } from '../mvcc/held-store.ts';
import type { KvStore } from '../mvcc/kv-store.ts';
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import type { KeyValue } from '../wire/messages.ts';
import type { V2Refusal } from './errors.ts';
import type { V2Node } from './node.ts';
import {
  below,
  DEPTH_MAX,
  isNodeKey,
  isUtf8,
  markedPath,
  markerKey,
  markersAt,
  parentOf,
  ROOT,
  type Span,
} from './paths.ts';
import { dirNode, dirNodeOf, fileNode, fileRecord, type PairAt } from './record.ts';
import { dirAt, isDir, missing, newest } from './tree.ts';

export interface V2Query {
  /** A path normalized by `cleanPath`. */
  readonly path: ByteString;
  readonly recursive: boolean;
  readonly sorted: boolean;
}

/** Maximum number of keys examined per step. A step takes well under a millisecond. */
export const V2_STEP_LOOKS_MAX = 500;
const SLICE_PAIRS_MAX = 128;
const SLICE_BYTES_MAX = 256 * 1024;
/** Per-node memory overhead, excluding the path and value. */
const NODE_BYTES = 400;

export class V2Reader {
  /** The revision at which everything is read. */
  readonly revision: number;
  /** Approximate memory used by the nodes read so far. */
  bytes = 0;
  readonly #held: HeldStore;
  readonly #store: KvStore;
  readonly #query: V2Query;
  readonly #at: PairAt;
  readonly #work: Iterator<void, void>;
  /** Directory nodes by path. The value is undefined if a file has that name. */
  readonly #dirs = new Map<ByteString, V2Node | undefined>();
  #node: V2Node | V2Refusal | undefined;
  #looks = 0;
  #done = false;

  constructor(source: StoreSource, query: V2Query) {
    this.#held = HeldStore.now(source);
    this.#store = this.#held.store;
    this.#query = query;
    this.revision = this.#held.revision;
    this.#at = (key) => this.#pair(key);
    this.#work = this.#read();
  }

  get done(): boolean {
    return this.#done;
  }

  /** The node, or the error. Valid only when {@link done}. */
  get node(): V2Node | V2Refusal {
    assert(this.#done, 'the node is there when it has been read');
    return this.#node!;
  }

  /** Runs one step. Fails if a snapshot has replaced the state being read. */
  step(): RosterError | undefined {
    if (this.#done) return undefined;
    const replaced = this.#held.replaced();
    if (replaced !== undefined) return replaced;
    this.#looks = 0;
    if (this.#work.next().done === true) this.close();
    else this.#held.hold();
    return undefined;
  }

  /** Must be called if the read is abandoned. */
  close(): void {
    this.#done = true;
    this.#held.letGo();
  }

  *#read(): Generator<void, void> {
    const { path, sorted } = this.#query;
    const pair = path === ROOT ? undefined : newest(this.#store, path);
    if (pair !== undefined) this.#node = this.#file(pair);
    else if (!isDir(this.#store, path)) this.#node = missing(this.#store, path, this.revision);
    else {
      const node = dirAt(this.#store, path);
      node.nodes = [];
      this.#node = node;
      this.#dirs.set(path, node);
      yield* this.#readMarkers();
      yield* this.#readKeys();
      if (sorted) for (const dir of this.#dirs.values()) dir?.nodes?.sort(byPath);
    }
  }

  // ---- directory listing

  *#readMarkers(): Generator<void, void> {
    const { path, recursive } = this.#query;
    const { to } = markersAt(path);
    let from: ByteString | undefined = `${markersAt(path).from}\0`;
    while (from !== undefined) {
      const slice: ReturnType<KvStore['slice']> = this.#slice({ from, to }, recursive ? SLICE_PAIRS_MAX : 1);
      from = slice.next;
      for (const pair of slice.kvs) {
        const marked = markedPath(pair.key);
        if (marked === undefined || !isNodeKey(marked)) continue;
        const hidden = hiddenOn(path, marked);
        if (recursive && hidden === undefined) {
          this.#dir(marked);
          continue;
        }
        const passed = recursive ? hidden! : childOn(path, marked);
        if (passed !== hidden) this.#dir(passed);
        // Seek past this directory. Any later entries in this slice are read again.
        const next = `${markerKey(passed).slice(0, -1)}0`;
        from = next < to ? next : undefined;
        break;
      }
      if (this.#looks >= V2_STEP_LOOKS_MAX) yield;
    }
  }

  *#readKeys(): Generator<void, void> {
    const { path, recursive } = this.#query;
    const { from: first, to } = below(path);
    let from: ByteString | undefined = first;
    let pairs = recursive ? SLICE_PAIRS_MAX : 1;
    while (from !== undefined) {
      const slice: ReturnType<KvStore['slice']> = this.#slice({ from, to }, pairs);
      from = slice.next;
      pairs = Math.min(2 * pairs, SLICE_PAIRS_MAX);
      for (const pair of slice.kvs) {
        const jump = this.#key(pair);
        if (jump === undefined) continue;
        // Any later entries in this slice are read again after the seek. Skipping a directory takes one or two steps.
        from = jump < to ? jump : undefined;
        if (!recursive) pairs = 1;
        break;
      }
      if (this.#looks >= V2_STEP_LOOKS_MAX) yield;
    }
  }

  /** Handles one key. Returns the key to seek to, or undefined to continue with the next key. */
  #key(pair: KeyValue): ByteString | undefined {
    const { path, recursive } = this.#query;
    const { key } = pair;
    // Use only the part of the key that is a valid path. For a key with empty components, only the preceding
    // directories are visible.
    const shown = shownPart(key, below(path).from.length);
    if (shown === undefined) return undefined;
    const hidden = hiddenOn(path, shown);
    if (!recursive) {
      const child = childOn(path, shown);
      if (child !== hidden && child !== key) this.#dir(child);
      else if (child !== hidden) this.#add(this.#file(pair));
      return child === key ? undefined : `${child}0`;
    }
    const dir = hidden !== undefined ? parentOf(hidden) : shown === key ? parentOf(key) : shown;
    const parent = this.#dir(dir);
    if (hidden !== undefined) return hidden === key ? undefined : `${hidden}0`;
    if (shown === key && parent !== undefined) this.#add(this.#file(pair));
    return undefined;
  }

  /**
   * Finds or creates the node for directory `path` under the requested directory, including intermediate directories.
   * Returns undefined if any of them is a file.
   */
  #dir(path: ByteString): V2Node | undefined {
    if (this.#dirs.has(path)) return this.#dirs.get(path);
    const parent = this.#dir(parentOf(path));
    const isFree = parent !== undefined && this.#at(path) === undefined;
    const node = isFree ? this.#dirNode(path) : undefined;
    this.#dirs.set(path, node);
    if (node === undefined) return undefined;
    if (this.#query.recursive) node.nodes = [];
    parent!.nodes!.push(node);
    return node;
  }

  #dirNode(path: ByteString): V2Node {
    this.bytes += path.length + NODE_BYTES;
    const marker = this.#at(markerKey(path));
    if (marker !== undefined) return dirNodeOf(path, marker, undefined);
    const { kvs } = this.#slice(below(path), 1);
    return kvs.length === 0 ? dirNode(path, 0) : dirNodeOf(path, undefined, kvs[0]);
  }

  #add(node: V2Node): void {
    this.#dirs.get(parentOf(node.path))!.nodes!.push(node);
  }

  #file(pair: KeyValue): V2Node {
    this.bytes += pair.key.length + pair.value.length + NODE_BYTES;
    return fileNode(pair, fileRecord(this.#at, pair));
  }

  /**
   * `at` does not return compacted pairs, but compaction has been paused since the read began, so `slice` can still
   * find them.
   */
  #pair(key: ByteString): KeyValue | undefined {
    const { revision } = this;
    if (revision >= this.#store.compactRevision) return this.#store.at(key, revision);
    return this.#store.slice(key, `${key}\0`, revision, { pairs: 1, bytes: 1, looks: 1 }).kvs[0];
  }

  #slice({ from, to }: Span, pairs: number): ReturnType<KvStore['slice']> {
    const looks = V2_STEP_LOOKS_MAX;
    const slice = this.#store.slice(from, to, this.revision, { pairs, bytes: SLICE_BYTES_MAX, looks });
    // The store examines keys that did not exist at the revision but does not count them, so assume the worst case.
    this.#looks += slice.kvs.length < pairs && slice.next !== undefined ? looks : slice.kvs.length + 1;
    return slice;
  }
}

/** Returns the direct child of `path` that is or contains `descendant`. */
function childOn(path: ByteString, descendant: ByteString): ByteString {
  const at = descendant.indexOf('/', path === ROOT ? 1 : path.length + 1);
  return at < 0 ? descendant : descendant.slice(0, at);
}

/** Returns the first hidden node between `path` and `descendant`. */
function hiddenOn(path: ByteString, descendant: ByteString): ByteString | undefined {
  const at = descendant.indexOf('/_', path === ROOT ? 0 : path.length);
  if (at < 0) return undefined;
  const end = descendant.indexOf('/', at + 1);
  return end < 0 ? descendant : descendant.slice(0, end);
}

/** Returns the longest prefix of `key` that is a valid node path, or undefined if it does not extend past `start`. */
function shownPart(key: ByteString, start: number): ByteString | undefined {
  if (isNodeKey(key)) return key;
  let end = start;
  for (let depth = 0; depth < DEPTH_MAX; depth++) {
    const from = end === start ? start : end + 1;
    const slash = key.indexOf('/', from);
    // Without a slash after it, this component would be a file.
    if (slash < 0 || !isName(key.slice(from, slash))) break;
    end = slash;
  }
  return end === start || !isNodeKey(key.slice(0, end)) ? undefined : key.slice(0, end);
}

function isName(name: ByteString): boolean {
  return name !== '' && name !== '.' && name !== '..' && isUtf8(name);
}

function byPath(a: V2Node, b: V2Node): number {
  return a.path < b.path ? -1 : 1;
}

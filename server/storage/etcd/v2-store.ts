/**
 * A model of etcd's v2 store, which was separate from the v3 keyspace until etcd 3.6. It is loaded from a snapshot and
 * updated by log entries according to etcd's rules. Index comparisons need etcd's own indexes, so the result is written
 * to Roster only at the end.
 */
import { type ByteString, utf8ToByteString } from '../../../core/util/bytes.ts';
import { isUtf8 } from '../../../core/v2/paths.ts';
import type { V2RaftRequest } from './messages.ts';
import type { EtcdVersion } from './version.ts';
import { corruptLogError } from './wal-records.ts';

/** etcd keeps client keys under `/1`, cluster data under `/0`, and v2 users under `/2`. */
const KEYS_DIR = '1';
const READ_ONLY_PATHS: readonly ByteString[] = ['', '0', KEYS_DIR];
const IN_ORDER_KEY_DIGITS = 20;
const NS_PER_MS = 1_000_000n;
/** Later than any time that fits in etcd's 64-bit timestamps. */
const NEVER_EXPIRES = 2n ** 63n;
/** etcd creates a permanent node if the expiration is before the year 2000, which means that the TTL overflowed. */
const EXPIRATION_MIN = 946_684_800_000n * NS_PER_MS;
/** Snapshots are JSON, so each byte that is not valid UTF-8 is replaced with this character. */
const REPLACEMENT_CHARACTER = utf8ToByteString('\ufffd');

interface Node {
  value: ByteString;
  /** Undefined for a file. */
  readonly children: Map<ByteString, Node> | undefined;
  /** Wall-clock time in nanoseconds. */
  expires: bigint;
  modified: number;
}

/** A file, or a directory that is empty or has a TTL. */
export interface V2Leaf {
  readonly path: ByteString;
  readonly dir: boolean;
  readonly value: ByteString;
  readonly expiresMs: number | undefined;
}

interface SerializedNode {
  readonly Value?: string;
  readonly ModifiedIndex?: number;
  readonly ExpireTime?: string;
  readonly Children?: Readonly<Record<string, SerializedNode>> | null;
}

interface SerializedStore {
  readonly Root: SerializedNode;
  readonly CurrentIndex: number;
  readonly WatcherHub?: { EventHistory?: { Queue?: { Events?: ({ node?: { key?: string } } | null)[] } } };
}

export class V2Store {
  /** etcd's index: the number of writes so far. */
  index = 0;
  /** Whether clients have written keys, and so may have saved an index. */
  hasClientWrites = false;
  /** The first entry whose outcome depends on bytes that were lost in the snapshot. */
  firstUncertainIndex: number | undefined;
  readonly #version: EtcdVersion;
  #root = createDirectoryNode(0);
  #snapshotIndex = 0;
  #hasLossyNames = false;
  /** No node expires before this time. Avoids a tree walk for most SYNC entries. */
  #nextExpiry = 0n;

  constructor(version: EtcdVersion) {
    this.#version = version;
    this.#root.children!.set(KEYS_DIR, createDirectoryNode(0));
  }

  /** Loads `json`, the contents of the snapshot file at `path`. */
  load(json: string, path: string): void {
    try {
      const store = JSON.parse(json) as SerializedStore;
      this.#root = this.#parseNode(store.Root);
      this.index = store.CurrentIndex;
      this.#snapshotIndex = this.index;
      const events = store.WatcherHub?.EventHistory?.Queue?.Events ?? [];
      this.hasClientWrites =
        this.list(KEYS_DIR).size > 0 || events.some((event) => event?.node?.key?.startsWith(`/${KEYS_DIR}/`));
    } catch (error) {
      if (!(error instanceof SyntaxError || error instanceof TypeError || error instanceof RangeError)) throw error;
      throw corruptLogError(path, `its v2 store cannot be read: ${error.message}`);
    }
  }

  /** Applies the request at log index `entry`. Returns false and changes nothing if etcd rejects it. */
  apply(request: V2RaftRequest, entry: number): boolean {
    const { method, path, time } = request;
    if (method === 'SYNC' && time >= this.#nextExpiry) {
      this.#nextExpiry = NEVER_EXPIRES;
      this.#expire(this.#root, time);
    }
    if (method !== 'POST' && method !== 'PUT' && method !== 'DELETE') return true;
    const parts = splitPath(path);
    if (method === 'POST') parts.push(String(this.index + 1).padStart(IN_ORDER_KEY_DIGITS, '0'));
    if (READ_ONLY_PATHS.includes(parts.join('/'))) return false;
    const found = this.#find(parts);
    if (this.#needsLostBytes(request, found)) this.firstUncertainIndex ??= entry;
    let accepted: boolean;
    if (method === 'DELETE') accepted = this.#delete(parts, found, request);
    else if (method === 'PUT' && request.prev_exist !== false) accepted = this.#put(parts, found, request, entry);
    else accepted = found === undefined && this.#create(parts, request.value, request);
    if (!accepted) return false;
    this.index++;
    this.hasClientWrites ||= parts[0] === KEYS_DIR;
    return true;
  }

  /** Advances the index for writes of cluster data, which this class does not store. */
  skip(writes: number): void {
    this.index += writes;
  }

  /** Returns the names and values in the directory at `path` in etcd's store. */
  list(path: ByteString): Map<ByteString, ByteString> {
    return new Map([...(this.#find(splitPath(path))?.children ?? [])].map(([name, { value }]) => [name, value]));
  }

  /** Yields the client keys that have not expired as of `nowMs`, parents first. */
  *leaves(nowMs: number): Generator<V2Leaf, void> {
    const keys = this.#find([KEYS_DIR]);
    if (keys !== undefined) yield* walkLeaves(keys, '', BigInt(nowMs) * NS_PER_MS);
  }

  #needsLostBytes({ path, prev_value }: V2RaftRequest, found: Node | undefined): boolean {
    if (this.#hasLossyNames && !isUtf8(path)) return true;
    if (found === undefined || found.modified > this.#snapshotIndex) return false;
    return found.value.includes(REPLACEMENT_CHARACTER) && !isUtf8(prev_value);
  }

  #put(parts: readonly ByteString[], found: Node | undefined, request: V2RaftRequest, entry: number): boolean {
    const { prev_exist, refresh, expiration } = request;
    const value = refresh === true ? found?.value : request.value;
    if (value === undefined) return false;
    if (prev_exist === undefined && !isConditional(request)) {
      return found?.children === undefined && this.#create(parts, value, request);
    }
    if (found === undefined || (isConditional(request) && !matchesConditions(found, request))) return false;
    if (found.children === undefined) found.value = value;
    else if (request.value !== '' || this.#version.has('rejects a TTL update of a v2 directory', entry)) return false;
    found.modified = this.index + 1;
    this.#setExpiry(found, expiration === 0n ? NEVER_EXPIRES : expiration);
    return true;
  }

  #delete(parts: readonly ByteString[], found: Node | undefined, request: V2RaftRequest): boolean {
    if (found === undefined || (isConditional(request) && !matchesConditions(found, request))) return false;
    const { children } = found;
    if (children !== undefined && !request.recursive && !(request.dir && children.size === 0)) return false;
    return this.#find(parts.slice(0, -1))!.children!.delete(parts.at(-1)!);
  }

  /** Creates or replaces a node. Returns false if one of its ancestors is a file. */
  #create(parts: readonly ByteString[], value: ByteString, { dir, expiration }: V2RaftRequest): boolean {
    const modified = this.index + 1;
    let siblings = this.#root.children!;
    for (const part of parts.slice(0, -1)) {
      const parent = siblings.get(part) ?? createDirectoryNode(modified);
      if (parent.children === undefined) return false;
      siblings.set(part, parent);
      siblings = parent.children;
    }
    const node = dir ? createDirectoryNode(modified) : { value, children: undefined, expires: NEVER_EXPIRES, modified };
    if (expiration >= EXPIRATION_MIN) this.#setExpiry(node, expiration);
    siblings.set(parts.at(-1)!, node);
    return true;
  }

  #setExpiry(node: Node, expires: bigint): void {
    node.expires = expires;
    if (expires < this.#nextExpiry) this.#nextExpiry = expires;
  }

  #find(parts: readonly ByteString[]): Node | undefined {
    let node: Node | undefined = this.#root;
    for (const part of parts) node = node?.children?.get(part);
    return node;
  }

  /**
   * Nodes expire in time order, each consuming one index. An expiring directory removes its remaining children without
   * consuming more.
   */
  #expire(node: Node, cutoff: bigint): void {
    for (const [name, child] of node.children ?? []) {
      const expired = child.expires <= cutoff;
      this.#expire(child, expired ? child.expires : cutoff);
      if (expired) {
        node.children!.delete(name);
        this.index++;
      } else this.#setExpiry(child, child.expires);
    }
  }

  #parseNode({ Value = '', ModifiedIndex = 0, ExpireTime = '', Children }: SerializedNode): Node {
    const children = Children === null || Children === undefined ? undefined : new Map<ByteString, Node>();
    for (const [name, child] of Object.entries(Children ?? {})) {
      this.#hasLossyNames ||= name.includes('\ufffd');
      children!.set(utf8ToByteString(name), this.#parseNode(child));
    }
    return { value: utf8ToByteString(Value), children, expires: parseTime(ExpireTime), modified: ModifiedIndex };
  }
}

function splitPath(path: ByteString): ByteString[] {
  return path.split('/').filter((part) => part !== '');
}

function createDirectoryNode(modified: number): Node {
  return { value: '', children: new Map(), expires: NEVER_EXPIRES, modified };
}

function isConditional({ prev_value, prev_index }: V2RaftRequest): boolean {
  return prev_value !== '' || prev_index !== 0n;
}

function matchesConditions(node: Node, { prev_value: value, prev_index: index }: V2RaftRequest): boolean {
  if (node.children !== undefined) return false;
  return (value === '' || node.value === value) && (index === 0n || BigInt(node.modified) === index);
}

/** Parses RFC 3339 with nanoseconds. Go's zero time means never. */
function parseTime(text: string): bigint {
  if (text === '' || text.startsWith('0001-')) return NEVER_EXPIRES;
  const fraction = /\.(\d+)/.exec(text)?.[1] ?? '';
  return BigInt(Date.parse(text.replace(/\.\d+/, ''))) * NS_PER_MS + BigInt(fraction.padEnd(9, '0'));
}

function* walkLeaves(node: Node, path: ByteString, now: bigint): Generator<V2Leaf, void> {
  for (const [name, child] of node.children ?? []) {
    const { children, value, expires } = child;
    if (expires <= now) continue;
    const childPath = `${path}/${name}`;
    const isImplied =
      expires === NEVER_EXPIRES && [...(children?.values() ?? [])].some((descendant) => descendant.expires > now);
    if (!isImplied) {
      const expiresMs = expires === NEVER_EXPIRES ? undefined : Number(expires / NS_PER_MS);
      yield { path: childPath, dir: children !== undefined, value, expiresMs };
    }
    yield* walkLeaves(child, childPath, now);
  }
}

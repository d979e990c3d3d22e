/**
 * The MVCC store interface. Only the store assigns revisions. The semantics follow etcd's mvcc package (see "Data
 * model" in its docs); docs/etcd-differences.md lists the differences.
 */
import type { ErrorCode } from '../errors.ts';
import type { ByteString } from '../util/bytes.ts';
import type { Event, KeyValue } from '../wire/messages.ts';

export interface RangeOptions {
  /** Maximum number of key-value pairs to return; 0 or less for no limit. */
  limit?: number;
  /** The revision to read at; 0 or less for the latest. */
  revision?: number;
  /** Return only `count`, with empty `kvs`. */
  countOnly?: boolean;
  /**
   * Return opaque key-value pairs, which have no fields and can only be encoded. For callers that just forward them.
   */
  opaque?: boolean;
  /** Stop reading once the key-value pairs exceed this many bytes. See {@link RangeResult.tooLarge}. */
  bytesMax?: number;
}

export interface RangeResult {
  /** In key order. Must not be modified, because the bytes are shared with the cache. */
  kvs: KeyValue[];
  /** The number of keys in the whole range at the requested revision, regardless of `limit`. */
  count: number;
  /** The store's current revision at the time of the read, not the requested one. */
  revision: number;
  /** Set if the read stopped early because of {@link RangeOptions.bytesMax}. The other fields are then invalid. */
  tooLarge?: boolean;
}

export interface SliceLimits {
  /** Maximum number of key-value pairs; 0 to only count keys. */
  pairs: number;
  /** Maximum total size of the pairs. The first pair is always included. */
  bytes: number;
  /** Maximum number of keys to examine, whether or not they existed at the revision. */
  looks: number;
}

export interface RangeSlice {
  kvs: KeyValue[];
  /** The number of examined keys that existed at the revision. */
  seenCount: number;
  /** The key to resume from; `undefined` at the end of the range. */
  next: ByteString | undefined;
}

/** The result of streaming part of a range to a callback as encoded key-value pairs. */
export interface EncodedSlice {
  /** The number of pairs passed to the callback. */
  emittedCount: number;
  /** See {@link RangeSlice}. */
  seenCount: number;
  next: ByteString | undefined;
}

/** Key-value pair sizes for part of a range. */
export interface MeasuredSlice {
  /** Encoded size of each pair, in order, up to the requested number. */
  sizes: number[];
  /** Total size of the keys in these pairs. */
  keyBytes: number;
  /** The number of examined keys that existed at the revision. */
  seenCount: number;
  next: ByteString | undefined;
}

/** A query for the immediate children of `prefix`. See {@link KvStore.children}. */
export interface ChildrenQuery {
  prefix: ByteString;
  /** Terminates a group name. Must not be empty. */
  delimiter: ByteString;
  /** Restricts the result to [from, to), which must lie within the prefix. An undefined `to` means no upper bound. */
  from: ByteString;
  to: ByteString | undefined;
  /** The revision to read at. Must be readable, as for {@link KvStore.slice}. */
  revision: number;
  /** Whether to count the keys of each group, where that is cheap. */
  count: boolean;
}

export interface ChildrenLimits {
  /** Maximum number of children; at least 1. */
  children: number;
  /**
   * Maximum number of keys to examine, whether or not they existed at the revision; at least 1. A group counts as one.
   */
  looks: number;
}

/** A key, or a group of keys with a common prefix. */
export interface Child {
  /** The full key, or a group's common prefix including the trailing delimiter. */
  name: ByteString;
  group: boolean;
  /** Undefined for a group. */
  modRevision: number | undefined;
  /** The number of keys; `undefined` if not counted. */
  keys: number | undefined;
}

export interface ChildrenSlice {
  /** In key order. */
  children: Child[];
  /** The key to resume from; `undefined` at the end of the range. */
  next: ByteString | undefined;
}

/** Index metadata for a live key. */
export interface KeyMeta {
  create_revision: number;
  mod_revision: number;
  version: number;
}

/** Called by the store when a key is attached to or detached from a lease. Implemented by core/lease. */
export interface KeyLeases {
  /** Whether the lease exists, so that keys can be attached to it. */
  has(lease: bigint): boolean;
  /** Attaches `key` to `lease` (never 0) and detaches it from any other. */
  attach(lease: bigint, key: ByteString): void;
  detach(key: ByteString): void;
}

/** `rangeEnd` is '' for a single key, '\0' for the end of the key space, or otherwise an exclusive upper bound. */
export interface KvReader {
  /** Returns `Compacted` or `FutureRev` when the revision cannot be read. */
  range(key: ByteString, rangeEnd: ByteString, options?: RangeOptions): RangeResult | ReadErrorCode;
  /**
   * Returns a key's metadata at the latest revision, or `undefined` if the key does not exist. A writer sees its own
   * writes.
   */
  meta(key: ByteString): KeyMeta | undefined;
}

export type ReadErrorCode = Extract<ErrorCode, 'Compacted' | 'FutureRev'>;

/** A write transaction. Only one can be open, and all of its changes share one main revision. */
export interface KvWriter extends KvReader {
  /** Returns the new key-value pair. A `lease` of 0n detaches any existing lease. */
  put(key: ByteString, value: Uint8Array, lease: bigint): KeyValue;
  /** Deletes the live keys in the range, in key order. Returns the number deleted. */
  deleteRange(key: ByteString, rangeEnd: ByteString): number;
  /** Whether anything was written. If so, reads at revision 0 see the writes and `end` increments the revision. */
  readonly changed: boolean;
  /** Closes the transaction and returns the store's revision, which is unchanged when nothing was written. */
  end(): number;
}

/** The events of one main revision, in sub-revision order. An event and its `kv` may carry cached encodings. */
export interface RevisionEvents {
  revision: number;
  events: Event[];
}

/**
 * The total size of all rows, including keys and values. Identical on every replica, except for rows that compaction
 * has yet to remove.
 */
export interface StoreBytes {
  /** The newest key-value pair of each live key. */
  readonly live: number;
  /** Superseded pairs and tombstones, which compaction can free. */
  readonly history: number;
}

export interface KvStore extends KvReader {
  /** 1 for a new store. */
  readonly revision: number;
  /** -1 before the first compaction. */
  readonly compactRevision: number;
  /** The number of live keys. */
  readonly keyCount: number;
  readonly bytes: StoreBytes;
  write(): KvWriter;
  /**
   * Compacts at `revision`. Superseded revisions become unreadable immediately, and `compactSlice` removes them later.
   * As in etcd, returns Compacted at or below the last compact revision and FutureRev beyond the current revision.
   */
  compact(revision: number): ReadErrorCode | undefined;
  /**
   * Runs up to `budget` compaction steps. Examining a key and removing an old revision from the backend and index each
   * count as one step. Returns true when nothing is left to remove.
   */
  compactSlice(budget: number): boolean;
  /** Rows removed by compactions in this process. */
  readonly compactedRows: number;
  /**
   * Returns the events from `fromRevision` (inclusive, at least compactRevision) to the current revision, oldest first,
   * for keys that satisfy `matchesKey`. Examines at most `revisionsMax` distinct revisions. `next` is the revision to
   * resume from (current + 1 at the end).
   */
  events(
    fromRevision: number,
    revisionsMax: number,
    matchesKey: (key: ByteString) => boolean,
  ): { batches: RevisionEvents[]; next: number };
  /**
   * Returns all events in a range, oldest first, or `undefined` if a limit is exceeded. Uses the index, so changes to
   * other keys cost nothing.
   */
  sparseEvents(query: SparseQuery): Event[] | undefined;
  /**
   * Reads a batch of the keys in [from, to) at `revision`, which must be readable now or have been readable when
   * compaction was paused. If `limits.pairs` is 0, only counts the keys.
   */
  slice(from: ByteString, to: ByteString | undefined, revision: number, limits: SliceLimits): RangeSlice;
  /**
   * Like `slice`, for callers that only forward the results. `onPair` receives each encoded key-value pair, which is
   * only valid during the call.
   */
  encodedSlice(
    from: ByteString,
    to: ByteString | undefined,
    revision: number,
    limits: SliceLimits,
    onPair: (pair: Uint8Array) => void,
  ): EncodedSlice;
  /** Like `slice`, but returns only the sizes of the pairs, mostly from the index alone. Ignores `limits.bytes`. */
  measure(from: ByteString, to: ByteString | undefined, revision: number, limits: SliceLimits): MeasuredSlice;
  /**
   * Lists a batch of a prefix's children. At the current revision, this costs one seek per group and one step per
   * ungrouped key. At an earlier revision, it also examines keys that did not exist then.
   */
  children(query: ChildrenQuery, limits: ChildrenLimits): ChildrenSlice;
  /** Counts the keys in [from, to) at `revision`. Returns `undefined` if that would require examining every key. */
  knownCount(from: ByteString, to: ByteString | undefined, revision: number): number | undefined;
  /**
   * Returns the key-value pair at `revision`, for prev_kv, or `undefined` if it did not exist or has been compacted.
   */
  at(key: ByteString, revision: number): KeyValue | undefined;
}

export interface SparseQuery {
  readonly from: ByteString;
  /** `undefined` for the end of the key space. */
  readonly to: ByteString | undefined;
  /** The first revision to include; at least compactRevision. */
  readonly since: number;
  /** Includes deleted keys. */
  readonly keysMax: number;
  readonly eventsMax: number;
  readonly bytesMax: number;
}

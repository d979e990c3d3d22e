/**
 * The interface of the multi-version store. Only the store assigns revisions. The semantics are those of etcd's mvcc
 * (docs: "Data model"); docs/etcd-differences.md lists the differences.
 */
import type { ErrorCode } from '../errors.ts';
import type { ByteString } from '../util/bytes.ts';
import type { Event, KeyValue } from '../wire/messages.ts';

export interface RangeOptions {
  /** Limit on the pairs to return; 0 or less for all. */
  limit?: number;
  /** The revision to read at; 0 or less for the latest. */
  revision?: number;
  /** Return only `count`, with empty `kvs`. */
  countOnly?: boolean;
  /** Return pairs without fields, which can only be encoded: for callers that only forward them. */
  opaque?: boolean;
  /** Stop reading when the pairs of a range have more bytes: see {@link RangeResult.tooLarge}. */
  bytesMax?: number;
}

export interface RangeResult {
  /** In key order. The pairs are immutable, because they share their bytes with the cache. */
  kvs: KeyValue[];
  /** The number of keys in the whole range at that revision, whatever `limit` says. */
  count: number;
  /** The store's current revision at the time of the read, not the requested one. */
  revision: number;
  /** The read ended early because of {@link RangeOptions.bytesMax}; the other fields are then not valid. */
  tooLarge?: boolean;
}

export interface SliceLimits {
  /** Limit on the pairs; 0 to count keys only. */
  pairs: number;
  /** Limit on their bytes (at least one pair). */
  bytes: number;
  /** Limit on the keys to examine, whether or not they existed at the revision. */
  looks: number;
}

export interface RangeSlice {
  kvs: KeyValue[];
  /** The number of examined keys that existed at the revision. */
  seen: number;
  /** Where to continue; `undefined` at the end of the range. */
  next: ByteString | undefined;
}

/** Part of a range whose encoded pairs were passed on one by one. */
export interface EncodedSlice {
  /** The number of pairs passed on. */
  given: number;
  /** See {@link RangeSlice}. */
  seen: number;
  next: ByteString | undefined;
}

/** The pair sizes of part of a range. */
export interface MeasuredSlice {
  /** Encoded size of each pair, in order, up to the requested number. */
  sizes: number[];
  /** Bytes of the keys of these pairs. */
  keyBytes: number;
  /** The number of examined keys that existed at the revision. */
  seen: number;
  next: ByteString | undefined;
}

/** The children one level below `prefix`; see {@link KvStore.children}. */
export interface ChildrenQuery {
  prefix: ByteString;
  /** Ends the name of a group; not empty. */
  delimiter: ByteString;
  /** Only children in [from, to), which must lie within the prefix. `to` undefined for no end. */
  from: ByteString;
  to: ByteString | undefined;
  /** The revision to read at, which must be readable: as for {@link KvStore.slice}. */
  revision: number;
  /** Whether to count the keys of each group, where that is cheap. */
  count: boolean;
}

export interface ChildrenLimits {
  /** Limit on the children; at least 1. */
  children: number;
  /** Limit on the keys to examine, whether or not they existed at the revision; at least 1. A group counts as one. */
  looks: number;
}

/** A key, or a group of keys with a common prefix. */
export interface Child {
  /** The whole key, or the common prefix of a group, including the delimiter at its end. */
  name: ByteString;
  group: boolean;
  /** For a key only. */
  modRevision: number | undefined;
  /** The number of keys; `undefined` if not counted. */
  keys: number | undefined;
}

export interface ChildrenSlice {
  /** In key order. */
  children: Child[];
  /** Where to continue; `undefined` at the end of the range. */
  next: ByteString | undefined;
}

/** What the index knows about a living key. */
export interface KeyMeta {
  create_revision: number;
  mod_revision: number;
  version: number;
}

/** Called by the store when a key gets or loses a lease; implemented by core/lease. */
export interface KeyLeases {
  /** Whether the lease exists, so that keys can be attached to it. */
  has(lease: bigint): boolean;
  /** Attaches `key` to `lease` (never 0) and detaches it from any other. */
  attach(lease: bigint, key: ByteString): void;
  detach(key: ByteString): void;
}

/** `rangeEnd`: '' for one key, '\0' for the end of the key space, else an exclusive end. */
export interface KvReader {
  /** Returns `Compacted` or `FutureRev` when the revision cannot be read. */
  range(key: ByteString, rangeEnd: ByteString, options?: RangeOptions): RangeResult | ReadRefusal;
  /**
   * The metadata of a key at the latest revision (in a writer including its own writes), or `undefined` if it does not
   * exist.
   */
  meta(key: ByteString): KeyMeta | undefined;
}

export type ReadRefusal = Extract<ErrorCode, 'Compacted' | 'FutureRev'>;

/** A write transaction. Only one can be open, and all of its changes share one main revision. */
export interface KvWriter extends KvReader {
  /** Returns the new pair. `lease` 0n detaches any lease. */
  put(key: ByteString, value: Uint8Array, lease: bigint): KeyValue;
  /** Deletes the living keys of the range in key order. Returns their number. */
  deleteRange(key: ByteString, rangeEnd: ByteString): number;
  /** Whether anything was written: then reads at revision 0 see it, and `end` increments the revision. */
  readonly changed: boolean;
  /** Closes the transaction and returns the store's revision, which is unchanged when nothing was written. */
  end(): number;
}

/**
 * The events of one main revision, in order of their sub-revisions. An event and its `kv` may carry their encodings.
 */
export interface RevisionEvents {
  revision: number;
  events: Event[];
}

/**
 * The total size of rows, keys and values; the same on every replica, apart from rows that compaction has yet to
 * remove.
 */
export interface StoreBytes {
  /** The newest pairs of living keys. */
  readonly live: number;
  /** Superseded pairs and tombstones, which compaction can free. */
  readonly history: number;
}

export interface KvStore extends KvReader {
  /** 1 for a new store. */
  readonly revision: number;
  /** -1 before the first compaction. */
  readonly compactRevision: number;
  /** The number of living keys. */
  readonly keyCount: number;
  readonly bytes: StoreBytes;
  write(): KvWriter;
  /**
   * Compacts at `revision`: superseded revisions can no longer be read from now on, and `compactSlice` removes them.
   * Rejects as etcd does: Compacted up to the last compact revision, FutureRev past the current one.
   */
  compact(revision: number): ReadRefusal | undefined;
  /**
   * Runs up to `budget` steps of removal: examining a key is a step, and so is removing an old revision from backend
   * and index. Returns true when nothing is left to remove.
   */
  compactSlice(budget: number): boolean;
  /** Rows removed by compactions in this process. */
  readonly compactedRows: number;
  /**
   * Returns the events from `fromRevision` (inclusive, not below compactRevision) to the current revision, oldest
   * first, for keys that `wanted` accepts. Examines at most `revisionsMax` distinct revisions. `next` is where to
   * continue (current + 1 at the end).
   */
  events(
    fromRevision: number,
    revisionsMax: number,
    wanted: (key: ByteString) => boolean,
  ): { batches: RevisionEvents[]; next: number };
  /**
   * All events of a range, oldest first; `undefined` if a limit is exceeded. They are found through the index, so
   * changes of other keys cost nothing.
   */
  sparseEvents(query: SparseQuery): Event[] | undefined;
  /**
   * Part of the keys in [from, to) at `revision`, which must be readable, or have been so when a hold on compaction
   * began. With `pairs` 0, the keys are only counted.
   */
  slice(from: ByteString, to: ByteString | undefined, revision: number, limits: SliceLimits): RangeSlice;
  /**
   * Like `slice`, for callers that only forward the pairs: `take` gets the encoding of each, valid until it returns.
   */
  encodedSlice(
    from: ByteString,
    to: ByteString | undefined,
    revision: number,
    limits: SliceLimits,
    take: (pair: Uint8Array) => void,
  ): EncodedSlice;
  /** Like `slice`, but returns only the sizes of the pairs, mostly from the index alone. Ignores `limits.bytes`. */
  measure(from: ByteString, to: ByteString | undefined, revision: number, limits: SliceLimits): MeasuredSlice;
  /**
   * Part of the children of a prefix. At the current revision, the cost is a search per group and a step per key
   * outside of groups. At an earlier one, keys that did not exist then are examined too.
   */
  children(query: ChildrenQuery, limits: ChildrenLimits): ChildrenSlice;
  /** The number of keys in [from, to) at `revision`, or `undefined` if that would need an examination of every key. */
  knownCount(from: ByteString, to: ByteString | undefined, revision: number): number | undefined;
  /** The pair at `revision`, for prev_kv; `undefined` if there was none or it is compacted. */
  at(key: ByteString, revision: number): KeyValue | undefined;
}

export interface SparseQuery {
  readonly from: ByteString;
  /** `undefined` for the end of the key space. */
  readonly to: ByteString | undefined;
  /** The first revision; not below compactRevision. */
  readonly since: number;
  /** Counts deleted keys too. */
  readonly keysMax: number;
  readonly eventsMax: number;
  readonly bytesMax: number;
}

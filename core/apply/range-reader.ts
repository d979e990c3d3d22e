/**
 * Reads a range incrementally at a single revision, regardless of concurrent writes. Compaction does not remove data
 * that an open reader needs. Does not sort or filter.
 */
import { RosterError } from '../errors.ts';
import type { EncodedSlice, KvStore, SliceLimits } from '../mvcc/kv-store.ts';
import { PinnedStore, type StoreSource } from '../mvcc/pinned-store.ts';
import { type ByteString, toExclusiveEnd } from '../util/bytes.ts';
import type { KeyValue, RangeRequest } from '../wire/messages.ts';

/**
 * Maximum number of keys examined per step, whether or not they exist at the revision. This takes well under a
 * millisecond.
 */
export const STEP_SCAN_KEYS_MAX = 2000;

export interface StepLimits {
  /** Maximum number and total size of the pairs returned per step. The size limit always allows at least one pair. */
  readonly pairs: number;
  readonly bytes: number;
}

type SliceArguments = [from: ByteString, to: ByteString | undefined, revision: number, limits: SliceLimits];

export class RangeReader {
  /** The caller must release this when done. */
  readonly pinned: PinnedStore;
  readonly #to: ByteString | undefined;
  readonly #limit: number;
  readonly #countOnly: boolean;
  /** The key to resume from, or undefined at the end of the range. */
  #from: ByteString | undefined;
  #returnedCount = 0;
  #seenCount = 0;
  /** The key at which measuring resumes. Measuring scans the same keys before they are read. */
  #measureFrom: ByteString | undefined;
  #measuredCount = 0;
  #measureSeenCount = 0;
  /** Total size of the keys that {@link measure} has counted. */
  measuredKeyBytes = 0;
  /** Known up front, except when reading at an old revision. */
  #count: number | undefined;

  private constructor(pinned: PinnedStore, request: RangeRequest) {
    this.pinned = pinned;
    const { key, range_end: end } = request;
    this.#from = key;
    this.#to = toExclusiveEnd(key, end);
    if (this.#to !== undefined && this.#to <= key) this.#from = undefined;
    else this.#count = pinned.store.knownCount(key, this.#to, pinned.revision);
    this.#measureFrom = this.#from;
    this.#limit = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
    this.#countOnly = request.count_only;
  }

  /**
   * `request` must have passed checkRange; its sort order and filters are ignored. Returns Compacted or FutureRev if
   * the revision cannot be read.
   */
  static open(source: StoreSource, request: RangeRequest): RangeReader | RosterError {
    const pinned = PinnedStore.at(source, request.revision);
    return pinned instanceof RosterError ? pinned : new RangeReader(pinned, request);
  }

  /** The number of keys in the whole range. Valid only when {@link done}, or after {@link measure}. */
  get count(): number {
    return this.#count ?? this.#seenCount;
  }

  /** Whether the limit truncated the result. Valid only when {@link done}. */
  get more(): boolean {
    return !this.#countOnly && this.count > this.#returnedCount;
  }

  /** Whether all requested keys have been read and counted. */
  get done(): boolean {
    return this.#from === undefined || (this.#count !== undefined && !this.#wantsPairs);
  }

  get #wantsPairs(): boolean {
    return !this.#countOnly && this.#returnedCount < this.#limit;
  }

  /**
   * Scans the next part of the range before any keys are read, and calls `onSize` with the encoded size of each pair
   * that will be returned. Returns true at the end of the range, after which {@link count} and {@link willTruncate} are
   * valid. Fails in the same cases as `step`.
   */
  measure(onSize: (bytes: number) => void): boolean | RosterError {
    const replaced = this.pinned.checkReplaced();
    if (replaced !== undefined) return replaced;
    const from = this.#measureFrom;
    if (from === undefined) return true;
    const pairs = this.#countOnly ? 0 : this.#limit - this.#measuredCount;
    const slice = this.pinned.store.measure(from, this.#to, this.pinned.revision, {
      pairs,
      bytes: 0,
      looks: STEP_SCAN_KEYS_MAX,
    });
    for (const bytes of slice.sizes) onSize(bytes);
    this.#measuredCount += slice.sizes.length;
    this.measuredKeyBytes += slice.keyBytes;
    this.#measureSeenCount += slice.seenCount;
    this.#measureFrom = slice.next;
    const enough = this.#count !== undefined && this.#measuredCount === this.#limit;
    if (slice.next !== undefined && !enough) return false;
    this.#count ??= this.#measureSeenCount;
    return true;
  }

  /** Whether the limit will truncate the result. Valid only after {@link measure}. */
  get willTruncate(): boolean {
    return !this.#countOnly && this.count > this.#measuredCount;
  }

  /** Returns the next pairs, possibly none. Fails if a snapshot has replaced the state being read. */
  step(limits: StepLimits): KeyValue[] | RosterError {
    const kvs: KeyValue[] = [];
    const error = this.#step(limits, (store, ...args) => {
      const slice = store.slice(...args);
      for (const kv of slice.kvs) kvs.push(kv);
      return { emittedCount: slice.kvs.length, seenCount: slice.seenCount, next: slice.next };
    });
    return error ?? kvs;
  }

  /**
   * Like `step`, for callers that only forward the pairs. `onPair` receives each encoded pair, which is valid only
   * during the call.
   */
  stepEncoded(limits: StepLimits, onPair: (pair: Uint8Array) => void): RosterError | undefined {
    return this.#step(limits, (store, ...args) => store.encodedSlice(...args, onPair));
  }

  #step(limits: StepLimits, read: (store: KvStore, ...args: SliceArguments) => EncodedSlice): RosterError | undefined {
    const { pinned } = this;
    const replaced = pinned.checkReplaced();
    if (replaced !== undefined || this.done) return replaced;
    const pairs = this.#wantsPairs ? Math.min(limits.pairs, this.#limit - this.#returnedCount) : 0;
    const sliceLimits = { pairs, bytes: limits.bytes, looks: STEP_SCAN_KEYS_MAX };
    const {
      emittedCount: given,
      seenCount,
      next,
    } = read(pinned.store, this.#from!, this.#to, pinned.revision, sliceLimits);
    this.#from = next;
    this.#seenCount += seenCount;
    this.#returnedCount += given;
    return undefined;
  }
}

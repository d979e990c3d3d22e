/**
 * A set of keys, stored as sorted intervals that are neither adjacent nor overlapping. Holds the merged permissions of
 * a user's roles and defines the semantics of `range_end`.
 */
import type { ByteString } from '../util/bytes.ts';

/** The `range_end` value that means all keys from the start key onward. */
export const OPEN_END: ByteString = '\0';

/** The keys from `from` (inclusive) to `to` (exclusive, or undefined if unbounded). */
export interface KeyRange {
  readonly from: ByteString;
  readonly to: ByteString | undefined;
}

/**
 * Converts a permission's `key` and `range_end` ('' for a single key, "\0" for unbounded) to a range. Returns undefined
 * for an empty range, where the end is not greater than the key.
 */
export function toKeyRange(key: ByteString, rangeEnd: ByteString): KeyRange | undefined {
  if (rangeEnd === OPEN_END) return { from: key, to: undefined };
  if (rangeEnd === '') return { from: key, to: `${key}\0` };
  return key < rangeEnd ? { from: key, to: rangeEnd } : undefined;
}

export class RangeSet {
  /**
   * Sorted in ascending order. `#to[i]` is less than `#from[i + 1]`, and only the last end can be undefined
   * (unbounded).
   */
  readonly #starts: ByteString[] = [];
  readonly #ends: (ByteString | undefined)[] = [];

  constructor(ranges: readonly KeyRange[]) {
    for (const { from, to } of [...ranges].sort((a, b) => (a.from < b.from ? -1 : a.from > b.from ? 1 : 0))) {
      const last = this.#ends.length - 1;
      if (last >= 0 && !hasGap(this.#ends[last], from)) this.#ends[last] = maxEnd(this.#ends[last], to);
      else {
        this.#starts.push(from);
        this.#ends.push(to);
      }
    }
  }

  /** The number of intervals after merging. */
  get size(): number {
    return this.#starts.length;
  }

  /** The merged intervals, ascending. */
  get ranges(): KeyRange[] {
    return this.#starts.map((from, i) => ({ from, to: this.#ends[i] }));
  }

  /**
   * Whether the set contains every key in the range. As in etcd, an empty range (the end is not greater than the key)
   * is contained if `key` is.
   */
  contains(key: ByteString, rangeEnd: ByteString): boolean {
    const at = this.#findInterval(key);
    if (at < 0) return false;
    const to = this.#ends[at];
    if (rangeEnd === OPEN_END) return to === undefined;
    // This also covers an empty `rangeEnd`, which means a single key.
    if (rangeEnd <= key) return to === undefined || key < to;
    return to === undefined || rangeEnd <= to;
  }

  /** Index of the last interval that begins at or before `key`; -1 if there is none. */
  #findInterval(key: ByteString): number {
    let low = 0;
    let high = this.#starts.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#starts[middle]! <= key) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}

/** Whether there is a gap between an interval that ends at `to` and one that begins at `from`. */
function hasGap(to: ByteString | undefined, from: ByteString): boolean {
  return to !== undefined && to < from;
}

function maxEnd(a: ByteString | undefined, b: ByteString | undefined): ByteString | undefined {
  if (a === undefined || b === undefined) return undefined;
  return a > b ? a : b;
}

/**
 * Buffers the key-value pairs of a range that cannot be streamed because it is sorted, filtered, or keys-only. Stores
 * the encoded pairs in blocks, which uses a fraction of the memory that objects would. For a small limit, it keeps only
 * the top-ranked pairs. Every step is short regardless of the size of the range.
 */
import { compareBytes } from '../util/bytes.ts';
import { Heap, type HeapItem, NOT_IN_HEAP } from '../util/heap.ts';
import { type RangeRequest, SortOrder, SortTarget } from '../wire/messages.ts';
import { PairFields } from './pair-fields.ts';
import { matchesRevisionFilters } from './range.ts';

/**
 * Up to this limit, only the pairs that can appear in the response are kept. Above it, pruning the rest would take too
 * long for one step.
 */
export const PRUNING_LIMIT_MAX = 5000;
/** Per-pair memory beyond the encoding: the end offset and the rank. */
const PAIR_OVERHEAD_BYTES = 16;
/** Memory overhead of a value that is kept for comparison. */
const VALUE_OVERHEAD_BYTES = 200;
const STAGING_BUFFER_BYTES = 64 * 1024;

/** The sort key of a pair: a number or the pair's value. */
type Rank = number | Uint8Array;

/** A sorted run of encoded pairs, stored contiguously. */
interface Run extends HeapItem {
  /** Breaks ties: for equal ranks, pairs from earlier runs come first. */
  readonly number: number;
  readonly bytes: Uint8Array;
  /** End offset of each pair. */
  readonly ends: Uint32Array;
  readonly ranks: readonly Rank[];
  /** Index of the next pair to merge. */
  at: number;
}

/** The location of one encoded pair. */
interface PairRef {
  readonly bytes: Uint8Array;
  readonly from: number;
  readonly to: number;
  readonly rank: Rank;
}

export class SortedPairCollector {
  /** Memory used by the buffered pairs. */
  bytes = 0;
  readonly #request: RangeRequest;
  readonly #limit: number;
  readonly #compare: (a: Rank, b: Rank) => number;
  readonly #fields = new PairFields();
  #runs: Run[] = [];
  #runNumber = 0;
  #bufferedCount = 0;
  #seenCount = 0;
  /** The rank that any additional pair must beat once the limit is reached. */
  #cutoffRank: Rank | undefined;
  // Pairs added since the last `endSlice`.
  #stagingBuffer = new Uint8Array(STAGING_BUFFER_BYTES);
  #endOffsets: number[] = [];
  #ranks: Rank[] = [];

  #mergeHeap: Heap<Run> | undefined;
  #emittedCount = 0;

  /** `request` must have passed checkRange. */
  constructor(request: RangeRequest) {
    this.#request = request;
    this.#limit = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
    const sign = request.sort_order === SortOrder.values.DESCEND ? -1 : 1;
    this.#compare =
      request.sort_target === SortTarget.values.VALUE
        ? (a, b) => sign * compareBytes(a as Uint8Array, b as Uint8Array)
        : (a, b) => sign * ((a as number) - (b as number));
  }

  /** Whether there are more pairs than the limit allows. */
  get more(): boolean {
    return this.#bufferedCount > this.#limit;
  }

  /** Number of pairs in the response. */
  get size(): number {
    return Math.min(this.#bufferedCount, this.#limit);
  }

  /** Adds the next encoded pair in key order, copying the parts that it needs. */
  add(pair: Uint8Array): void {
    const fields = this.#fields.read(pair);
    if (!matchesRevisionFilters(fields, this.#request)) return;
    const rank = this.#computeRank(fields, pair);
    if (this.#cutoffRank !== undefined && this.#compare(rank, this.#cutoffRank) >= 0) return;
    const start = this.#endOffsets.at(-1) ?? 0;
    if (start + pair.length > this.#stagingBuffer.length) this.#grow(start + pair.length);
    let end = start + pair.length;
    if (this.#request.keys_only) {
      this.#stagingBuffer.set(pair.subarray(0, fields.valueField), start);
      this.#stagingBuffer.set(pair.subarray(fields.valueEnd), start + fields.valueField);
      end -= fields.valueEnd - fields.valueField;
    } else this.#stagingBuffer.set(pair, start);
    this.#endOffsets.push(end);
    this.#ranks.push(rank);
  }

  /** Call after each slice of the range. A slice should contain no more than about a thousand pairs. */
  endSlice(): void {
    const [stage, ends, ranks] = [this.#stagingBuffer, this.#endOffsets, this.#ranks];
    if (ends.length === 0) return;
    const order = ranks.map((_, i) => i).sort((i, j) => this.#compare(ranks[i]!, ranks[j]!) || i - j);
    // Keep one pair beyond the limit to detect whether there are more.
    if (order.length > this.#limit + 1) order.length = this.#limit + 1;
    const refs = order.map((i) => ({ bytes: stage, from: ends[i - 1] ?? 0, to: ends[i]!, rank: ranks[i]! }));
    this.#addRun(refs);
    this.#endOffsets = [];
    this.#ranks = [];
    if (this.#stagingBuffer.length > STAGING_BUFFER_BYTES) this.#stagingBuffer = new Uint8Array(STAGING_BUFFER_BYTES);
    if (this.#limit <= PRUNING_LIMIT_MAX && this.#bufferedCount > 2 * (this.#limit + 1)) this.#prune();
  }

  /**
   * Calls `onSize` with the size of every pair that {@link take} will return, for up to `maxPairs` pairs per call.
   * Returns true after the last pair.
   */
  measure(maxPairs: number, onSize: (bytes: number) => void): boolean {
    const done = this.#step(maxPairs, ({ from, to }) => {
      onSize(to - from);
      return true;
    });
    if (done) this.#rewind();
    return done;
  }

  /**
   * Passes the next encoded pairs to `onPair` in response order, until the `pairs` or `bytes` limit is reached. Returns
   * true after the last pair.
   */
  take({ pairs, bytes }: { pairs: number; bytes: number }, onPair: (pair: Uint8Array) => void): boolean {
    let left = bytes;
    return this.#step(pairs, ({ bytes: block, from, to }) => {
      onPair(block.subarray(from, to));
      left -= to - from;
      return left > 0;
    });
  }

  #computeRank({ version, create_revision, mod_revision, valueStart, valueEnd }: PairFields, pair: Uint8Array): Rank {
    switch (this.#request.sort_target) {
      case SortTarget.values.VERSION:
        return version;
      case SortTarget.values.CREATE:
        return create_revision;
      case SortTarget.values.MOD:
        return mod_revision;
      case SortTarget.values.VALUE:
        return pair.slice(valueStart, valueEnd);
      default:
        return this.#seenCount++;
    }
  }

  #grow(bytesMin: number): void {
    const larger = new Uint8Array(2 * bytesMin);
    larger.set(this.#stagingBuffer);
    this.#stagingBuffer = larger;
  }

  /** Copies sorted pairs into a new run. */
  #addRun(refs: readonly PairRef[]): void {
    const length = refs.reduce((sum, { from, to }) => sum + to - from, 0);
    const bytes = new Uint8Array(length);
    const ends = new Uint32Array(refs.length);
    let at = 0;
    for (const [i, ref] of refs.entries()) {
      bytes.set(ref.bytes.subarray(ref.from, ref.to), at);
      at += ref.to - ref.from;
      ends[i] = at;
    }
    const ranks = refs.map(({ rank }) => rank);
    const run: Run = { number: this.#runNumber++, bytes, ends, ranks, at: 0, heapIndex: NOT_IN_HEAP };
    this.#runs.push(run);
    this.#bufferedCount += refs.length;
    this.bytes += estimateRunBytes(run);
  }

  /** Replaces all runs with a single run of the top-ranked pairs. */
  #prune(): void {
    const best: PairRef[] = [];
    this.#step(this.#limit + 1, (ref) => best.push(ref) > 0, this.#limit + 1);
    this.#mergeHeap = undefined;
    this.#emittedCount = 0;
    this.#runs = [];
    this.#bufferedCount = 0;
    this.bytes = 0;
    this.#addRun(best);
    this.#cutoffRank = best.at(-1)!.rank;
  }

  #rewind(): void {
    for (const run of this.#runs) {
      run.at = 0;
      run.heapIndex = NOT_IN_HEAP;
    }
    this.#mergeHeap = undefined;
    this.#emittedCount = 0;
  }

  /**
   * Merges the runs. Stops after `maxPairs` pairs, or when `visit` returns false. Returns whether all `size` pairs have
   * been emitted.
   */
  #step(maxPairs: number, visit: (place: PairRef) => boolean, size = this.size): boolean {
    this.#mergeHeap ??= this.#createMergeHeap();
    const merge = this.#mergeHeap;
    let shouldContinue = true;
    for (let i = 0; i < maxPairs && shouldContinue && this.#emittedCount < size; i++) {
      const run = merge.peek()!;
      const { bytes, ends, ranks, at } = run;
      this.#emittedCount++;
      shouldContinue = visit({ bytes, from: ends[at - 1] ?? 0, to: ends[at]!, rank: ranks[at]! });
      run.at++;
      if (run.at === ends.length) merge.remove(run);
      else merge.update(run);
    }
    return this.#emittedCount === size;
  }

  #createMergeHeap(): Heap<Run> {
    const heap = new Heap<Run>((a, b) => {
      const order = this.#compare(a.ranks[a.at]!, b.ranks[b.at]!);
      return order < 0 || (order === 0 && a.number < b.number);
    });
    for (const run of this.#runs) heap.push(run);
    return heap;
  }
}

function estimateRunBytes({ bytes, ranks }: Run): number {
  const overhead = ranks.length * PAIR_OVERHEAD_BYTES;
  if (typeof ranks[0] === 'number') return bytes.length + overhead;
  const values = ranks.reduce<number>((sum, rank) => sum + (rank as Uint8Array).length + VALUE_OVERHEAD_BYTES, 0);
  return bytes.length + overhead + values;
}

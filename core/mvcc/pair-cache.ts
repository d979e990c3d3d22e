/**
 * A size-bounded cache of the newest key-value pairs of recently written or read keys. It stores only their encodings:
 * most pairs are replaced or forwarded without being decoded, and every long-lived object makes full garbage
 * collections slower. Uses the `cachedPair`, `cachedBytes`, `queued` and `hot` fields of the index entries.
 */
import type { KeyIndex } from './key-index.ts';

/** Maximum estimated size of all cached pairs. */
export const PAIR_CACHE_BYTES_MAX = 64 * 2 ** 20;
/** Larger pairs are not cached. */
export const CACHED_PAIR_BYTES_MAX = 2 ** 18;
/** Memory overhead of a pair beyond its bytes. */
const PAIR_OVERHEAD_BYTES = 300;
/** The queue may hold this many keys without a cached pair, plus one for each cached pair. */
export const STALE_QUEUED_KEYS_MAX = 1_024;

/**
 * Uses clock eviction: pairs are evicted in insertion order, but a pair that was read since it was queued gets a second
 * chance.
 */
export class PairCache {
  readonly #bytesMax: number;
  #bytes = 0;
  #pairCount = 0;
  #queue: KeyIndex[] = [];
  #head = 0;

  constructor(bytesMax: number = PAIR_CACHE_BYTES_MAX) {
    this.#bytesMax = bytesMax;
  }

  /** Estimated size of all cached pairs, never above the limit. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the newest pair of `entry`, if cached. */
  get(entry: KeyIndex): Uint8Array | undefined {
    const pair = entry.cachedPair;
    if (pair !== undefined) entry.hot = true;
    return pair;
  }

  /** Caches `pair` as the newest pair of `entry`. */
  set(entry: KeyIndex, pair: Uint8Array): void {
    this.invalidate(entry);
    const bytes = entry.key.length + pair.length + PAIR_OVERHEAD_BYTES;
    if (bytes > CACHED_PAIR_BYTES_MAX) return;
    entry.cachedPair = pair;
    entry.cachedBytes = bytes;
    this.#bytes += bytes;
    this.#pairCount++;
    if (!entry.queued) {
      entry.queued = true;
      this.#queue.push(entry);
      if (this.#queue.length - this.#head > 2 * this.#pairCount + STALE_QUEUED_KEYS_MAX) this.#dropStaleKeys();
    }
    if (this.#bytes > this.#bytesMax) this.#evict();
  }

  /** Call when the newest pair of `entry` is overwritten or deleted. */
  invalidate(entry: KeyIndex): void {
    if (entry.cachedPair === undefined) return;
    // The size is stored on the entry because the pair itself is probably no longer in the CPU cache.
    this.#bytes -= entry.cachedBytes;
    this.#pairCount--;
    entry.cachedPair = undefined;
  }

  /** Eviction alone would retain deleted keys forever in a cache that never fills. */
  #dropStaleKeys(): void {
    const kept: KeyIndex[] = [];
    for (let index = this.#head; index < this.#queue.length; index++) {
      const entry = this.#queue[index]!;
      if (entry.cachedPair === undefined) entry.queued = false;
      else kept.push(entry);
    }
    this.#queue = kept;
    this.#head = 0;
  }

  #evict(): void {
    while (this.#bytes > this.#bytesMax) {
      const entry = this.#queue[this.#head++]!;
      if (entry.cachedPair !== undefined && entry.hot) {
        entry.hot = false;
        this.#queue.push(entry);
      } else {
        entry.queued = false;
        this.invalidate(entry);
      }
    }
    if (this.#head * 2 > this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
  }
}

import { describe, expect, it } from 'vitest';
import { KeyIndex } from '../../../core/mvcc/key-index.ts';
import { CACHED_PAIR_BYTES_MAX, PairCache, STALE_QUEUED_KEYS_MAX } from '../../../core/mvcc/pair-cache.ts';

/** A stand-in for an encoded key-value pair of the given size. */
const pair = (bytes: number) => new Uint8Array(bytes);

describe('PairCache', () => {
  it('stays within its limit and favors recently read entries', () => {
    const cache = new PairCache(10_000);
    const entries = Array.from({ length: 50 }, (_, i) => new KeyIndex(`k${i}`, 2, 1, false, 2, 0));
    for (const entry of entries) {
      cache.set(entry, pair(700));
      expect(cache.bytes).toBeLessThanOrEqual(10_000);
      expect(cache.get(entries[0]!)).toBeDefined();
    }
    expect(cache.get(entries[49]!)).toBeDefined();
    expect(cache.get(entries[20]!)).toBeUndefined();
    expect(entries.filter((entry) => entry.cachedPair !== undefined).length).toBe(9);
  });

  it('lets go of deleted keys even if it never fills, and still evicts the others', () => {
    const cache = new PairCache(10_000);
    const kept = new KeyIndex('kept', 2, 1, false, 2, 0);
    cache.set(kept, pair(700));
    const deleted = Array.from(
      { length: 5 * STALE_QUEUED_KEYS_MAX },
      (_, i) => new KeyIndex(`k${i}`, 2, 1, false, 2, 0),
    );
    for (const entry of deleted) {
      cache.set(entry, pair(700));
      cache.invalidate(entry);
    }
    expect(deleted.filter(({ queued }) => queued).length).toBeLessThanOrEqual(STALE_QUEUED_KEYS_MAX + 4);
    expect(kept.cachedPair).toBeDefined();

    for (const entry of deleted.slice(0, 20)) cache.set(entry, pair(700));
    expect(kept.cachedPair).toBeUndefined();
    expect(cache.bytes).toBeLessThanOrEqual(10_000);
  });

  it('fills up to exactly its limit', () => {
    const one = new KeyIndex('a', 2, 1, false, 2, 0);
    const other = new KeyIndex('b', 2, 1, false, 2, 0);
    const size = 1 + 100 + 300;
    const cache = new PairCache(2 * size);
    cache.set(one, pair(100));
    cache.set(other, pair(100));
    expect([one.cachedPair, other.cachedPair]).not.toContain(undefined);
    cache.set(other, pair(101));
    expect(one.cachedPair).toBeUndefined();
    expect(other.cachedPair!.length).toBe(101);
  });

  it('tracks its size correctly when entries are replaced and removed', () => {
    const cache = new PairCache(10_000);
    const entry = new KeyIndex('a', 2, 1, false, 2, 0);
    for (let i = 0; i < 1000; i++) cache.set(entry, pair(i % 500));
    cache.invalidate(entry);
    cache.invalidate(entry);
    expect(cache.bytes).toBe(0);
    expect(cache.get(entry)).toBeUndefined();
  });

  it('does not cache a key-value pair that exceeds the per-entry limit', () => {
    const cache = new PairCache(2 * CACHED_PAIR_BYTES_MAX);
    const entry = new KeyIndex('a', 2, 1, false, 2, 0);
    cache.set(entry, pair(CACHED_PAIR_BYTES_MAX - 301));
    expect(entry.cachedPair).toBeDefined();
    cache.set(entry, pair(CACHED_PAIR_BYTES_MAX - 300));
    expect(entry.cachedPair).toBeUndefined();
    expect(cache.bytes).toBe(0);
  });
});

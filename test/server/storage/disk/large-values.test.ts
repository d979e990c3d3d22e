import { describe, expect, it } from 'vitest';
import { CACHED_WRITE_BYTES_MAX } from '../../../../core/mvcc/pairs.ts';
import { BLOCK_BYTES, BLOCKS_MAX, LargeValuePool } from '../../../../server/storage/disk/large-values.ts';

describe('large value memory', () => {
  const value = Buffer.alloc(CACHED_WRITE_BYTES_MAX + 1, 'v');

  it('is reused only after its values are freed', () => {
    const large = new LargeValuePool();
    const first = large.store(value);
    const free = large.seal();
    expect(large.store(value).buffer === first.buffer).toBe(false);
    large.seal();
    const kept = large.detach(first);
    free();
    expect(large.store(Buffer.alloc(value.length)).buffer === first.buffer).toBe(true);
    expect(value.equals(kept)).toBe(true);
  });

  it('does not hold small values, values larger than a block, or values beyond its limit', () => {
    const large = new LargeValuePool();
    const isHeld = (bytes: Uint8Array) => large.store(bytes) !== bytes;
    const huge = Buffer.alloc(BLOCK_BYTES + 1);
    expect([isHeld(value.subarray(1)), isHeld(huge)]).toEqual([false, false]);
    for (let i = 0; i < BLOCKS_MAX; i++) expect(isHeld(huge.subarray(1))).toBe(true);
    expect(isHeld(value)).toBe(false);
    large.seal()();
    expect(isHeld(value)).toBe(true);
  });
});

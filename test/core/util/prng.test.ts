import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { AssertionError } from '../../../core/util/assert.ts';
import { Prng } from '../../../core/util/prng.ts';

describe('Prng', () => {
  it('produces the same sequence for a given seed on every machine', () => {
    const first = new Prng(42);
    const second = new Prng(42);
    const drawn = Array.from({ length: 1000 }, () => first.nextUint32());
    expect(drawn).toEqual(Array.from({ length: 1000 }, () => second.nextUint32()));
    expect(drawn.slice(0, 4)).toEqual(SEED_42_SEQUENCE);
  });

  it('produces different sequences for different seeds, including seeds wider than 32 bits', () => {
    const first = (seed: number) => new Prng(seed).nextUint32();
    const seeds = [0, 1, -1, 2 ** 32, 2 ** 33, 2 ** 32 + 1, Number.MAX_SAFE_INTEGER];
    expect(new Set(seeds.map(first)).size).toBe(seeds.length);
    expect(() => new Prng(0.5)).toThrow(AssertionError);
  });

  it('stays in range and is evenly distributed', async () => {
    await fc.assert(
      fc.property(fc.maxSafeInteger(), fc.integer({ min: 1, max: 2 ** 32 }), (seed, n) => {
        const prng = new Prng(seed);
        for (let i = 0; i < 20; i++) {
          const value = prng.int(n);
          expect(Number.isInteger(value) && value >= 0 && value < n).toBe(true);
          const real = prng.float();
          expect(real >= 0 && real < 1).toBe(true);
          const id = prng.bigint63();
          expect(id > 0n && id < 2n ** 63n).toBe(true);
        }
      }),
    );
    const prng = new Prng(7);
    const counts = new Array<number>(6).fill(0);
    for (let i = 0; i < 60_000; i++) counts[prng.int(6)]!++;
    for (const count of counts) expect(Math.abs(count - 10_000)).toBeLessThan(500);
    expect(() => prng.int(0)).toThrow(AssertionError);
    expect(() => prng.int(2 ** 32 + 1)).toThrow(AssertionError);
  });
});

/** Must not change: a different sequence would invalidate all recorded seeds. */
const SEED_42_SEQUENCE = [1251167922, 656401615, 478193053, 3278332503];

import { describe, expect, it } from 'vitest';
import { KeyCountLog } from '../../../core/mvcc/key-count-log.ts';

describe('KeyCountLog', () => {
  it("returns the net change in a range's key count since a revision", () => {
    const liveness = new KeyCountLog();
    liveness.recordCreate(2, 'a');
    liveness.recordCreate(3, 'b');
    liveness.recordDelete(4, 'a');
    liveness.recordCreate(4, 'c');
    const growth = (main: number) => liveness.growthSince(main, 'a', 'c');
    expect([1, 2, 3, 4, 9].map(growth)).toEqual([1, 0, -1, 0, 0]);
    expect(liveness.growthSince(1, 'b', undefined)).toBe(2);
  });

  it('drops the older half of its changes when over the limit, and returns undefined for those revisions', () => {
    const liveness = new KeyCountLog(4);
    for (let main = 2; main <= 5; main++) liveness.recordCreate(main, 'a');
    expect(liveness.length).toBe(4);
    expect(liveness.growthSince(1, 'a', 'b')).toBe(4);
    liveness.recordCreate(6, 'a');
    expect(liveness.length).toBe(3);
    expect([1, 2, 3, 4, 5, 6].map((main) => liveness.growthSince(main, 'a', 'b'))).toEqual([
      undefined,
      undefined,
      3,
      2,
      1,
      0,
    ]);
  });

  it('keeps or drops all changes of a transaction together', () => {
    const liveness = new KeyCountLog(4);
    for (let i = 0; i < 5; i++) liveness.recordCreate(7, `a${i}`);
    expect(liveness.growthSince(6, 'a', 'b')).toBeUndefined();
    expect(liveness.growthSince(7, 'a', 'b')).toBe(0);
  });
});

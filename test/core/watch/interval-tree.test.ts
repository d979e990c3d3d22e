import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { IntervalTree, OPEN_END } from '../../../core/watch/interval-tree.ts';
import { scaleRuns } from '../../support/tier.ts';

const key = fc.string({ unit: fc.constantFrom('\0', 'a', 'b', '\xff'), minLength: 1, maxLength: 3 });

interface Interval {
  start: string;
  end: string;
  item: number;
}

describe('IntervalTree', () => {
  it('matches a linear search as ranges are added and removed', async () => {
    const op = fc.record({
      add: fc.oneof({ weight: 3, arbitrary: fc.constant(true) }, fc.constant(false)),
      key,
      end: key,
      pick: fc.nat(),
    });
    let largest = 0;
    await fc.assert(
      fc.property(fc.array(op, { maxLength: 150, size: 'max' }), fc.array(key, { maxLength: 5 }), (ops, probes) => {
        const tree = new IntervalTree<number>();
        const all: Interval[] = [];
        for (const [item, { add, key: start, end: other, pick }] of ops.entries()) {
          const end = other > start ? other : OPEN_END;
          if (add) {
            tree.add(start, end, item);
            all.push({ start, end, item });
          } else if (all.length > 0) {
            const [removed] = all.splice(pick % all.length, 1);
            tree.delete(removed!.start, removed!.end, removed!.item);
          }
          largest = Math.max(largest, all.length);
          expect(tree.rangeCount).toBe(new Set(all.map((i) => `${i.start}|${i.end}`)).size);
          for (const probe of [...probes, start, other]) {
            const expected = all.filter((i) => i.start <= probe && (i.end === OPEN_END || probe < i.end));
            const found: number[] = [];
            tree.match(probe, found);
            expect(found.sort()).toEqual(expected.map((i) => i.item).sort());
            expect(tree.covers(probe)).toBe(expected.length > 0);
          }
        }
      }),
      { numRuns: scaleRuns(60), seed: 1 },
    );
    expect(largest).toBeGreaterThan(50);
  });

  it('stays shallow when ranges are added in order', () => {
    const tree = new IntervalTree<number>();
    const toKey = (i: number) => String(i).padStart(6, '0');
    // In an unbalanced tree, the recursive insertion would overflow the stack.
    for (let i = 0; i < 50_000; i++) tree.add(toKey(i), toKey(i + 1), i);
    for (let i = 0; i < 50_000; i += 2) tree.delete(toKey(i), toKey(i + 1), i);
    const found: number[] = [];
    for (let i = 0; i < 50_000; i++) tree.match(toKey(i), found);
    expect(found.length).toBe(25_000);
  });

  it('rejects adding an empty range or deleting an unknown range', () => {
    const tree = new IntervalTree<number>();
    expect(() => tree.add('b', 'b', 1)).toThrow('empty');
    tree.add('a', 'b', 1);
    expect(() => tree.delete('a', 'c', 1)).toThrow();
    expect(() => tree.delete('a', 'b', 2)).toThrow();
  });
});

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { IdTable } from '../../../core/util/id-table.ts';
import { scaleRuns } from '../../support/tier.ts';

it('finds the same items as a Map for any set of IDs', async () => {
  // A common stride makes many IDs collide on the same slots.
  const id = fc.tuple(fc.nat({ max: 40 }), fc.constantFrom(2, 2 ** 12, 2 ** 25)).map(([n, step]) => n * step + 1);
  const changes = fc.array(fc.tuple(id, fc.boolean()), { minLength: 100, maxLength: 400, size: 'max' });
  await fc.assert(
    fc.property(changes, (steps) => {
      const table = new IdTable<number, { id: number }>((id) => id);
      const expected = new Map<number, { id: number }>();
      for (const [id, isAdded] of steps) {
        if (!isAdded) {
          table.delete(id);
          expected.delete(id);
        } else if (!expected.has(id)) {
          const item = { id };
          table.add(item);
          expected.set(id, item);
        }
        expect(table.get(id)).toBe(expected.get(id));
      }
      expect(table.size).toBe(expected.size);
      expect(new Set(table.all())).toEqual(new Set(expected.values()));
      for (const [id, item] of expected) expect(table.get(id)).toBe(item);
    }),
    { numRuns: scaleRuns(200) },
  );
});

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { DRAW_RANGE, formatDrawPattern } from '../../../confd/routes/canary-view.ts';

it('matches exactly the IDs that start below the threshold', async () => {
  const threshold = fc.integer({ min: 1, max: DRAW_RANGE - 1 });
  await fc.assert(
    fc.property(threshold, fc.integer({ min: -300, max: 300 }), fc.nat(DRAW_RANGE - 1), (limit, offset, any) => {
      const pattern = new RegExp(`^${formatDrawPattern(limit)}`);
      for (const draw of [any, (limit + offset + DRAW_RANGE) % DRAW_RANGE])
        expect(pattern.test(`${(DRAW_RANGE + draw).toString(16).slice(1)}0f`)).toBe(draw < limit);
    }),
  );
});

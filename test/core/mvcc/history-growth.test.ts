import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { HistoryGrowth, SAMPLES_MAX } from '../../../core/mvcc/history-growth.ts';

it('finds a revision that frees enough and little more, with a bounded number of samples', async () => {
  const phase = fc.record({
    writes: fc.integer({ min: 1, max: 3 * SAMPLES_MAX }),
    bytes: fc.constantFrom(1, 40, 5000),
    percent: fc.integer({ min: 1, max: 90 }),
  });
  await fc.assert(
    fc.property(fc.array(phase, { minLength: 1, maxLength: 6 }), (phases) => {
      const growth = new HistoryGrowth();
      /** The bytes that had become history by each revision. */
      const totals = [0];
      let removed = 0;
      let peak = 0;
      for (const { writes, bytes, percent } of phases) {
        for (let i = 0; i < writes; i++) {
          totals.push(totals.at(-1)! + bytes);
          growth.recordSize(totals.length - 1, totals.at(-1)! - removed);
        }
        expect(growth.sampleCount).toBeLessThanOrEqual(SAMPLES_MAX);
        const history = totals.at(-1)! - removed;
        peak = Math.max(peak, history);
        const wanted = (history * percent) / 100;
        const revision = growth.findRevision(wanted) ?? totals.length - 1;
        expect(totals[revision]! - removed).toBeGreaterThanOrEqual(wanted);
        expect(totals[revision - 1]! - removed).toBeLessThanOrEqual(wanted + 0.01 * peak);
        growth.recordRemoval(totals[revision]! - removed);
        removed = totals[revision]!;
      }
    }),
    { numRuns: 40 },
  );
});

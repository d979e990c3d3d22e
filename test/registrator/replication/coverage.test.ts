import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { WriteCoverage } from '../../../registrator/replication/coverage.ts';

const step = fc.constantFrom('change', 'write', 'catch up', 'back up', 'restore');
const createRecord = (version: number) =>
  version === 0 ? undefined : { sinceMs: 0, writtenMs: version, revision: version, digest: String(version) };

it.each([
  ['by a leader whose clock is behind', { writtenMs: 1 }],
  ['after a restore', { revision: 1 }],
])('detects a write %s', (_, difference) => {
  const coverage = new WriteCoverage();
  coverage.observe(createRecord(5), '5');
  coverage.observe({ ...createRecord(6)!, ...difference }, '5');
  expect([coverage.isComplete, coverage.isStoreBehind]).toEqual([false, false]);
});

it('does not mistake a backup from before a rebuild for a write', () => {
  const coverage = new WriteCoverage();
  for (const stored of [createRecord(5), { ...createRecord(6)!, revision: 1 }, createRecord(5)])
    coverage.observe(stored, '5');
  expect([coverage.isComplete, coverage.isStoreBehind]).toEqual([false, true]);
});

it('lets a replica become leader only with the most recently written copy', async () => {
  const property = fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
    const coverage = new WriteCoverage();
    const versions = { kubernetes: 1, written: 0, copy: 0, store: 0, backup: 0, matched: -1 };
    for (const action of steps) {
      if (action === 'change') versions.kubernetes++;
      if (action === 'write') versions.store = versions.written = versions.kubernetes;
      if (action === 'catch up') versions.copy = versions.kubernetes;
      if (action === 'back up') versions.backup = versions.store;
      if (action === 'restore') versions.store = versions.backup;
      const { copy, written, store } = versions;
      if (copy > 0 && copy === written) versions.matched = written;
      coverage.observe(createRecord(store), createRecord(copy)?.digest);
      expect([coverage.isComplete, coverage.isStoreBehind]).toEqual([versions.matched === written, store < written]);
    }
  });
  await fc.assert(property);
});

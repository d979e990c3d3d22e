import fc from 'fast-check';
import { expect, it } from 'vitest';
import { Coverage } from '../../../registrator/replication/coverage.ts';

const step = fc.constantFrom('change', 'write', 'catch up', 'back up', 'restore');
const recordOf = (version: number) =>
  version === 0 ? undefined : { sinceMs: 0, writtenMs: version, revision: version, digest: String(version) };

it.each([
  ['by a leader whose clock is behind', { writtenMs: 1 }],
  ['after a restore', { revision: 1 }],
])('detects a write %s', (_, difference) => {
  const coverage = new Coverage();
  coverage.note(recordOf(5), '5');
  coverage.note({ ...recordOf(6)!, ...difference }, '5');
  expect([coverage.isComplete, coverage.isStoreBehind]).toEqual([false, false]);
});

it('does not mistake a backup from before a rebuild for a write', () => {
  const coverage = new Coverage();
  for (const stored of [recordOf(5), { ...recordOf(6)!, revision: 1 }, recordOf(5)]) coverage.note(stored, '5');
  expect([coverage.isComplete, coverage.isStoreBehind]).toEqual([false, true]);
});

it('lets a replica become leader only with the most recently written copy', () => {
  const property = fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
    const coverage = new Coverage();
    const versions = { kubernetes: 1, written: 0, copy: 0, store: 0, backup: 0, matched: -1 };
    for (const each of steps) {
      if (each === 'change') versions.kubernetes++;
      if (each === 'write') versions.store = versions.written = versions.kubernetes;
      if (each === 'catch up') versions.copy = versions.kubernetes;
      if (each === 'back up') versions.backup = versions.store;
      if (each === 'restore') versions.store = versions.backup;
      const { copy, written, store } = versions;
      if (copy > 0 && copy === written) versions.matched = written;
      coverage.note(recordOf(store), recordOf(copy)?.digest);
      expect([coverage.isComplete, coverage.isStoreBehind]).toEqual([versions.matched === written, store < written]);
    }
  });
  fc.assert(property);
});

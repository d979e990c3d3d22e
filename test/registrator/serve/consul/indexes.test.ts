import { expect, it } from 'vitest';
import { INDEX_DRIFT_MAX, TopicIndexes } from '../../../../registrator/serve/consul/catalog/indexes.ts';

const WEB = 'service/web';

it('wakes readers after the store is restored from a backup with lower revisions', async () => {
  const indexes = new TopicIndexes(5, () => true);
  indexes.advance([WEB], 3);
  expect(indexes.get(WEB)).toBe(6);
  indexes.advance([WEB], 900);
  const waiting = indexes.wait(WEB, 900, 600_000, () => {});
  indexes.advance([WEB], 20);
  await waiting;
  expect(indexes.get(WEB)).toBe(901);
});

it("advances past another agent's index on the next change, unless that index is implausible", () => {
  const indexes = new TopicIndexes(5, () => true);
  indexes.observeClientIndex(9, 5);
  indexes.observeClientIndex(6 + INDEX_DRIFT_MAX, 5);
  expect(indexes.get(WEB)).toBe(5);
  indexes.advance([WEB], 6);
  expect(indexes.get(WEB)).toBe(10);
});

it('resolves a canceled wait', () => new TopicIndexes(5, () => true).wait(WEB, 5, 600_000, setImmediate));

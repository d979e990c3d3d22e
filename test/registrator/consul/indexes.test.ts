import { expect, it } from 'vitest';
import type { Catalog, CatalogListener, Listed } from '../../../registrator/catalog/catalog.ts';
import { Indexes } from '../../../registrator/consul/indexes.ts';

it('wakes readers after the store was restored from a backup with lower revisions', async () => {
  let change = (_before: Listed | undefined, _after: Listed | undefined, _revision: number) => {};
  const onChange = (listener: CatalogListener): void => {
    change = (before, after, revision) => listener({ lists: [], changes: [[before, after]] }, revision);
  };
  const indexes = new Indexes({ onChange, firstRevision: 5, named: () => [] } as Partial<Catalog> as Catalog);
  const [old, restored] = [{ name: 'web', port: 80 } as Listed, { name: 'web', port: 81 } as Listed];
  change(undefined, old, 3);
  expect(indexes.of('service/web')).toBe(6);
  change(old, old, 900);
  expect(indexes.of('service/web')).toBe(900);
  const waiting = indexes.after('service/web', 900, 600_000, new AbortController().signal);
  change(old, restored, 20);
  await waiting;
  expect(indexes.of('service/web')).toBe(901);
  change(restored, undefined, 21);
  expect(indexes.of('service/web')).toBe(902);
});

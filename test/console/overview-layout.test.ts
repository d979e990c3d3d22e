import { expect, it } from 'vitest';

/** Browser modules are imported dynamically because their types are not available to the tests. */
const importModule = (name: string) => import(`../../console/screens/overview/${name}.ts`);
const { computeLayout, isBand } = await importModule('layout');

const buildServices = (n: number) => Array.from({ length: n }, (_, i) => ({ name: `s${i}`, instances: [], tags: [] }));
const buildFiles = (hosts: number, filesPerHost: number) =>
  Array.from({ length: hosts * filesPerHost }, (_, i) => ({
    id: `f${i}`,
    host: `h${Math.floor(i / filesPerHost)}`,
    state: 'ok',
  }));
const problem = (kind: string, id: string) => ({ kind, level: 'bad', link: ['', id] });

it('draws a connector for each service and gives a failing service more space', () => {
  const { services: rows, height } = computeLayout(buildServices(3), [], [problem('service', 's1')]);
  expect(rows.map(({ top }: { top: number }) => top)).toEqual([0, 15, 61]);
  expect(height).toBe(76);
});

it('shrinks healthy services when there are many, and caps the number of failing services shown', () => {
  const broken = Array.from({ length: 30 }, (_, i) => problem('service', `s${i * 100}`));
  const { services: rows, moreBroken, height } = computeLayout(buildServices(5000), [], broken);
  expect(rows.filter((row: unknown) => !isBand(row))).toHaveLength(12);
  expect(moreBroken).toBe(18);
  expect(height).toBeLessThan(1300);
});

it('lists files for hosts that need attention, and counts the remaining hosts', () => {
  const { hosts, moreHosts } = computeLayout(buildServices(3), buildFiles(100, 6), [problem('file', 'f300')]);
  expect(hosts).toHaveLength(16);
  expect(moreHosts).toBe(84);
  const expanded = hosts.filter(({ rows }: { rows: unknown[] }) => rows.length > 0);
  expect(expanded).toMatchObject([{ host: 'h50' }]);
});

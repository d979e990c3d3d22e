import { expect, it } from 'vitest';
import { type CatalogReportRow, formatCostTable, renderCostPlots } from '../../bench/catalog/report.ts';

const buildRow = (shape: string, size: number, ...cpuMs: number[]): CatalogReportRow => ({
  shape,
  size,
  kind: 'renderer',
  name: 'Roster, Go',
  rounds: cpuMs.map((cpuMsPerChange) => ({ startMs: 1, cpuMsPerChange })),
});

it('reports the median of the rounds', () => {
  const [, , line] = formatCostTable([buildRow('wide', 5_000, 900, 200, 300)]).split('\n');
  expect(line).toMatch(/5,000 \| +500 \| renderer: Roster, Go \| +1\.00 \| +\S \| +300 \|/);
});

it('plots each shape that has several sizes, on logarithmic axes', () => {
  const rows = [buildRow('wide', 1_000, 100), buildRow('wide', 10, 1), buildRow('wide', 100, 10)];
  const plots = renderCostPlots([...rows, buildRow('deep', 10, 1)]);
  expect([...plots.keys()]).toEqual(['catalog-renderer-wide.svg']);
  expect(plots.get('catalog-renderer-wide.svg')).toContain('points="72 272, 271 154, 470 36"');
});

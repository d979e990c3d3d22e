/** Formats the results of `npm run bench -- catalog` as a table and as plots. */
import { type ChartSeries, renderLineChart } from '../report/svg.ts';
import { formatNumber, formatTable } from '../report/tables.ts';
import { median } from '../support/histogram.ts';
import { SHAPES } from './catalog.ts';
import type { CatalogCost } from './measure.ts';

export interface CatalogReportRow {
  /** A key of {@link SHAPES}. */
  readonly shape: string;
  readonly size: number;
  readonly kind: 'renderer' | 'agent' | 'rosterctl';
  readonly name: string;
  readonly rounds: readonly CatalogCost[];
}

const COLUMNS: readonly (readonly [title: string, metric: keyof CatalogCost])[] = [
  ['first output, ms', 'startMs'],
  ['change to output, ms', 'changeMs'],
  ['CPU per change, ms', 'cpuMsPerChange'],
  ['MiB', 'mib'],
  ['store MiB', 'storeMib'],
];

function findMedian({ rounds }: CatalogReportRow, metric: keyof CatalogCost): number | undefined {
  const values = rounds.flatMap((cost) => cost[metric] ?? []);
  return values.length === 0 ? undefined : median(values);
}

export function formatCostTable(rows: readonly CatalogReportRow[]): string {
  const head = ['instances', 'services', 'reader', ...COLUMNS.map(([title]) => title)];
  const cells = rows.map((row) => [
    ...[row.size, SHAPES[row.shape]!.countServices(row.size)].map((count) => count.toLocaleString('en')),
    `${row.kind}: ${row.name}`,
    ...COLUMNS.map(([, metric]) => formatNumber(findMedian(row, metric))),
  ]);
  return formatTable(head, cells, [0, 1, ...COLUMNS.map((_, i) => 3 + i)]);
}

/** Returns plots of CPU time per change against catalog size, keyed by file name. Omits those with a single size. */
export function renderCostPlots(rows: readonly CatalogReportRow[]): Map<string, string> {
  const plots = new Map<string, string>();
  for (const [shape, { description }] of Object.entries(SHAPES)) {
    for (const kind of ['renderer', 'agent'] as const) {
      const series = buildSeries(rows.filter((row) => row.shape === shape && row.kind === kind));
      if (!series.some(({ points }) => points.length > 1)) continue;
      const title = `CPU time per change in the ${kind}, ${description}`;
      const svg = renderLineChart({ title, xLabel: 'instances', yLabel: 'ms', isLogY: true, series });
      plots.set(`catalog-${kind}-${shape}.svg`, svg);
    }
  }
  return plots;
}

function buildSeries(rows: readonly CatalogReportRow[]): ChartSeries[] {
  return [...new Set(rows.map(({ name }) => name))].map((name) => ({
    name,
    points: rows
      .filter((row) => row.name === name)
      .map((row) => [row.size, findMedian(row, 'cpuMsPerChange')!] as const)
      .sort(([a], [b]) => a - b),
  }));
}

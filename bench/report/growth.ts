/** Scaling charts: each plots one metric against one workload parameter. */
import type { Measurement, Workload, WorkloadMetrics } from '../support/measurement.ts';
import { compareServers, listWorkloads } from './summary.ts';
import { type Chart, renderLineChart } from './svg.ts';

type Axis = 'clients' | 'valueBytes' | 'keys' | 'watchers' | 'nodes';

interface GrowthChartSpec {
  /** File name, without extension. */
  readonly name: string;
  readonly title: string;
  readonly axis: Axis;
  readonly xLabel: string;
  readonly yLabel: string;
  readonly wanted: Partial<Workload>;
  readonly metric: keyof WorkloadMetrics;
  /** Converts the metric to the plotted value. */
  readonly transform?: (value: number, work: Workload) => number;
}

const MIB = 1024 * 1024;
const toMib = (bytes: number): number => bytes / MIB;
const PUT_WORKLOAD = { work: 'put', valueBytes: 256 };

const CHART_SPECS: readonly GrowthChartSpec[] = [
  {
    name: 'put-clients',
    title: 'Puts by clients, 1 node',
    axis: 'clients',
    xLabel: 'clients',
    yLabel: 'puts/s',
    wanted: { ...PUT_WORKLOAD, nodes: 1 },
    metric: 'perSecond',
  },
  {
    name: 'put-clients-3',
    title: 'Puts by clients, 3 nodes',
    axis: 'clients',
    xLabel: 'clients',
    yLabel: 'puts/s',
    wanted: { ...PUT_WORKLOAD, nodes: 3 },
    metric: 'perSecond',
  },
  {
    name: 'put-nodes',
    title: 'Puts by nodes, 100 clients',
    axis: 'nodes',
    xLabel: 'nodes',
    yLabel: 'puts/s',
    wanted: { ...PUT_WORKLOAD, clients: 100 },
    metric: 'perSecond',
  },
  {
    name: 'put-values',
    title: 'Puts by value size, 100 clients',
    axis: 'valueBytes',
    xLabel: 'bytes',
    yLabel: 'puts/s',
    wanted: { work: 'put', nodes: 1, clients: 100 },
    metric: 'perSecond',
  },
  {
    name: 'range-keys',
    title: 'Keys read by range size',
    axis: 'keys',
    xLabel: 'keys in a range',
    yLabel: 'keys/s',
    wanted: { work: 'linearizable range', nodes: 1 },
    metric: 'perSecond',
    transform: (perSecond, { keys }) => perSecond * keys,
  },
  {
    name: 'watch-watchers',
    title: 'Events delivered by watchers per key',
    axis: 'watchers',
    xLabel: 'watchers',
    yLabel: 'events/s',
    wanted: { work: 'watch fan-out', keys: 1 },
    metric: 'perSecond',
  },
  {
    name: 'memory-keys',
    title: 'Resident memory by key count, 256 B values',
    axis: 'keys',
    xLabel: 'keys',
    yLabel: 'MiB',
    wanted: { work: 'stored keys' },
    metric: 'residentBytes',
    transform: toMib,
  },
  {
    name: 'disk-keys',
    title: 'Data directory by key count, 256 B values',
    axis: 'keys',
    xLabel: 'keys',
    yLabel: 'MiB',
    wanted: { work: 'stored keys' },
    metric: 'diskBytes',
    transform: toMib,
  },
  {
    name: 'start-keys',
    title: 'Start-up by key count, 256 B values',
    axis: 'keys',
    xLabel: 'keys',
    yLabel: 'seconds',
    wanted: { work: 'start-up' },
    metric: 'startSeconds',
  },
];

/** Renders the charts, keyed by file name without extension. Omits charts with fewer than two points. */
export function renderGrowthCharts(measurements: readonly Measurement[]): Map<string, { title: string; svg: string }> {
  const charts = new Map<string, { title: string; svg: string }>();
  for (const spec of CHART_SPECS) {
    const chart = buildChart(spec, measurements);
    if (chart.series.some(({ points }) => points.length > 1))
      charts.set(spec.name, { title: spec.title, svg: renderLineChart(chart) });
  }
  return charts;
}

function buildChart(spec: GrowthChartSpec, measurements: readonly Measurement[]): Chart {
  const { title, xLabel, yLabel, wanted, metric, axis, transform = (value) => value } = spec;
  const fields = Object.entries(wanted) as [keyof Workload, Workload[keyof Workload]][];
  const workloads = listWorkloads(measurements).filter((work) => fields.every(([name, value]) => work[name] === value));
  const series = (['etcd', 'roster'] as const).map((server) => {
    // Several workloads may have the same x value: plot the highest.
    const points = new Map<number, number>();
    for (const work of workloads) {
      const value = compareServers(measurements, work, metric)[server];
      if (value === undefined) continue;
      points.set(work[axis], Math.max(points.get(work[axis]) ?? 0, transform(value, work)));
    }
    return { name: server === 'etcd' ? 'etcd' : 'Roster', points: [...points].sort(([a], [b]) => a - b) };
  });
  return { title, xLabel, yLabel, series };
}

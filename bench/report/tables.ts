/** Formats a run's results as Markdown tables that are also readable in a terminal. */
import type { BenchmarkResults, Measurement, Workload, WorkloadMetrics } from '../support/measurement.ts';
import { describeWorkload } from '../workloads/compare.ts';
import { evaluateGoals, type GoalRow, THROUGHPUT_GOALS } from './goals.ts';
import { collectValues, compareServers, computeMedian, filterMeasurements, listWorkloads } from './summary.ts';

const MIB = 1024 * 1024;
const EMPTY_CELL = '-';
const SMALL_PUTS_PREFIX = 'small puts: ';

/** Pads the cells of each column to the same width; the columns in `right` are right-aligned. */
export function formatTable(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  right: readonly number[],
): string {
  const widths = head.map((title, i) => Math.max(title.length, 3, ...rows.map((row) => row[i]!.length)));
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, i) => (right.includes(i) ? cell.padStart(widths[i]!) : cell.padEnd(widths[i]!))).join(' | ')} |`;
  const rule = widths.map((width, i) => (right.includes(i) ? `${'-'.repeat(width - 1)}:` : '-'.repeat(width)));
  return [line(head), line(rule), ...rows.map(line)].join('\n');
}

/** Formats a number to about three significant digits. */
export function formatNumber(value: number | undefined): string {
  if (value === undefined || Number.isNaN(value)) return EMPTY_CELL;
  if (Math.abs(value) >= 100) return Math.round(value).toLocaleString('en');
  return value.toFixed(Math.abs(value) >= 10 ? 1 : 2);
}

export function formatGoalTable(measurements: readonly Measurement[]): string {
  const rows = evaluateGoals(measurements).map((row) => [row.what, formatBound(row), formatResult(row), row.verdict]);
  return formatTable(['workload', 'goal', 'result (range of rounds)', 'verdict'], rows, [1]);
}

/** Tabulates throughput for the workloads that have a goal. */
export function formatSummaryTable(measurements: readonly Measurement[]): string {
  const rows = THROUGHPUT_GOALS.map(([what, filter]) => {
    const { etcd, roster, ratio } = compareServers(measurements, filter, 'perSecond');
    const p99 = compareServers(measurements, filter, 'p99Ms');
    const times = ratio === undefined ? EMPTY_CELL : `${ratio.toFixed(1)}x`;
    return [
      what,
      times,
      `${formatNumber(etcd)} / ${formatNumber(roster)}`,
      `${formatNumber(p99.etcd)} / ${formatNumber(p99.roster)}`,
    ];
  });
  return formatTable(['work', 'ratio', 'per second, etcd / Roster', 'p99 ms, etcd / Roster'], rows, [1, 2, 3]);
}

function formatResult({ reached: value, rounds = [] }: GoalRow): string {
  const spread =
    rounds.length > 1 ? ` (${formatNumber(Math.min(...rounds))} to ${formatNumber(Math.max(...rounds))})` : '';
  return formatNumber(value) + spread;
}

function formatBound({ goal }: GoalRow): string {
  const [sign, value] = goal.atLeast === undefined ? ['<=', goal.atMost!] : ['>=', goal.atLeast];
  return `${sign} ${value}${goal.unit === 'x' ? 'x' : ` ${goal.unit}`}`;
}

/** Tabulates every throughput workload, one per row. Cells show etcd / Roster. */
export function formatThroughputTable(measurements: readonly Measurement[]): string {
  const workloads = listWorkloads(measurements).filter(
    (work) => !isSmallPutWorkload(work) && compareServers(measurements, work, 'perSecond').roster !== undefined,
  );
  const rows = workloads.map((work) => {
    const formatMetric = (name: keyof WorkloadMetrics): string => {
      const { etcd, roster } = compareServers(measurements, work, name);
      return `${formatNumber(etcd)} / ${formatNumber(roster)}`;
    };
    const { ratio } = compareServers(measurements, work, 'perSecond');
    const generator = computeMedian(
      collectValues(filterMeasurements(measurements, work), 'roster', 'generatorCpuPart'),
    );
    return [
      describeWorkload(work),
      formatMetric('perSecond'),
      ratio === undefined ? EMPTY_CELL : `${formatNumber(ratio)}x`,
      formatMetric('p50Ms'),
      formatMetric('p99Ms'),
      formatMetric('p999Ms'),
      formatMetric('cpuSecondsPer10k'),
      generator === undefined ? EMPTY_CELL : `${Math.round(generator * 100)}%`,
    ];
  });
  const head = ['workload', 'per second', 'ratio', 'p50 ms', 'p99 ms', 'p99.9 ms', 'CPU s per 10,000', 'generator'];
  return formatTable(head, rows, [1, 2, 3, 4, 5, 6, 7]);
}

/** Tabulates memory, disk usage and startup time by key count. */
export function formatSizeTable(measurements: readonly Measurement[]): string {
  const rows = listWorkloads(filterMeasurements(measurements, { work: 'stored keys' })).map(({ keys }) => {
    const mib = (name: keyof WorkloadMetrics): string => {
      const { etcd, roster } = compareServers(measurements, { work: 'stored keys', keys }, name);
      return [etcd, roster].map((value) => formatNumber(value === undefined ? undefined : value / MIB)).join(' / ');
    };
    const start = compareServers(measurements, { work: 'start-up', keys }, 'startSeconds');
    const cells = [mib('residentBytes'), mib('peakBytes'), mib('diskBytes')];
    return [keys.toLocaleString('en'), ...cells, `${formatNumber(start.etcd)} / ${formatNumber(start.roster)}`];
  });
  const head = ['keys', 'resident MiB', 'peak MiB', 'on disk MiB', 'startup s'];
  return formatTable(head, rows, [0, 1, 2, 3, 4]);
}

/** Tabulates small-put latency and event loop delay during large operations. */
export function formatInterferenceTable(measurements: readonly Measurement[]): string {
  const workloads = listWorkloads(measurements).filter(isSmallPutWorkload);
  const rows = workloads.map((work) => {
    const formatMetric = (name: keyof WorkloadMetrics): string => {
      const { etcd, roster } = compareServers(measurements, work, name);
      return `${formatNumber(etcd)} / ${formatNumber(roster)}`;
    };
    const loop = (name: keyof WorkloadMetrics): string => formatNumber(compareServers(measurements, work, name).roster);
    const latencies = [formatMetric('p50Ms'), formatMetric('p99Ms'), formatMetric('maxMs')];
    return [work.work, ...latencies, formatMetric('tookSeconds'), loop('loopP999Ms'), loop('loopMaxMs')];
  });
  const head = ['concurrent operation', 'p50 ms', 'p99 ms', 'max ms', 'duration s', 'turn p99.9 ms', 'max turn ms'];
  return formatTable(
    head,
    rows.map(([what, ...cells]) => [what!.slice(SMALL_PUTS_PREFIX.length), ...cells]),
    [1, 2, 3, 4, 5, 6],
  );
}

function isSmallPutWorkload({ work }: Workload): boolean {
  return work.startsWith(SMALL_PUTS_PREFIX);
}

/** Tabulates the load generator's own throughput. */
export function formatGeneratorTable(measurements: readonly Measurement[]): string {
  const generatorRuns = measurements.filter(({ server }) => server === 'generator');
  const rows = listWorkloads(generatorRuns).map((work: Workload) => {
    const [figures] = filterMeasurements(generatorRuns, work).map((measurement) => measurement.figures);
    const cpuFraction = figures?.generatorCpuPart;
    return [
      `${work.clients.toLocaleString('en')}`,
      formatNumber(figures?.perSecond),
      formatNumber(figures?.p99Ms),
      cpuFraction === undefined ? EMPTY_CELL : `${Math.round(cpuFraction * 100)}%`,
    ];
  });
  return formatTable(['clients', 'calls/s', 'p99 ms', 'generator CPU'], rows, [0, 1, 2, 3]);
}

export function listFailures(measurements: readonly Measurement[]): string[] {
  return measurements.flatMap((measurement) =>
    measurement.error === undefined
      ? []
      : [`${describeWorkload(measurement)}, ${measurement.server}: ${measurement.error}`],
  );
}

export function describeMachine({ machine, startedAt, tookSeconds, quick }: BenchmarkResults): string {
  const { cores, processor, memoryBytes, kernel, node, etcd } = machine;
  const gib = (memoryBytes / 1024 ** 3).toFixed(0);
  return (
    `${startedAt.slice(0, 10)}, ${cores} cores (${processor}), ${gib} GiB of memory, Linux ${kernel}, Node ${node}, etcd ${etcd}; ` +
    `${quick ? 'a quick run, ' : ''}${Math.round(tookSeconds / 60)} minutes`
  );
}

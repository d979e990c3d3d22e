/** Formats a run's results as Markdown tables that are also readable in a terminal. */
import type { Figures, Measurement, Results, Work } from '../support/measurement.ts';
import { describe } from '../workloads/compare.ts';
import { type GoalRow, goalRows, rates } from './goals.ts';
import { matching, medianOf, pairOf, valuesOf, worksOf } from './summary.ts';

const MIB = 1024 * 1024;
const NONE = '-';
const CALM = 'small puts: ';

/** Pads the cells of each column to the same width; the columns in `right` are right-aligned. */
export function table(head: readonly string[], rows: readonly (readonly string[])[], right: readonly number[]): string {
  const widths = head.map((title, i) => Math.max(title.length, 3, ...rows.map((row) => row[i]!.length)));
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, i) => (right.includes(i) ? cell.padStart(widths[i]!) : cell.padEnd(widths[i]!))).join(' | ')} |`;
  const rule = widths.map((width, i) => (right.includes(i) ? `${'-'.repeat(width - 1)}:` : '-'.repeat(width)));
  return [line(head), line(rule), ...rows.map(line)].join('\n');
}

/** Formats a number to about three significant digits. */
export function short(value: number | undefined): string {
  if (value === undefined || Number.isNaN(value)) return NONE;
  if (Math.abs(value) >= 100) return Math.round(value).toLocaleString('en');
  return value.toFixed(Math.abs(value) >= 10 ? 1 : 2);
}

export function goalTable(measurements: readonly Measurement[]): string {
  const rows = goalRows(measurements).map((row) => [row.what, bound(row), reached(row), row.verdict]);
  return table(['work', 'goal', 'reached (single rounds)', 'verdict'], rows, [1]);
}

/** Tabulates throughput for the workloads that have a goal. */
export function briefTable(measurements: readonly Measurement[]): string {
  const rows = rates.map(([what, wanted]) => {
    const { etcd, roster, ratio } = pairOf(measurements, wanted, 'perSecond');
    const p99 = pairOf(measurements, wanted, 'p99Ms');
    const times = ratio === undefined ? NONE : `${ratio.toFixed(1)}x`;
    return [what, times, `${short(etcd)} / ${short(roster)}`, `${short(p99.etcd)} / ${short(p99.roster)}`];
  });
  return table(['work', 'ratio', 'per second, etcd / Roster', 'p99 ms, etcd / Roster'], rows, [1, 2, 3]);
}

function reached({ reached: value, rounds = [] }: GoalRow): string {
  const spread = rounds.length > 1 ? ` (${short(Math.min(...rounds))} to ${short(Math.max(...rounds))})` : '';
  return short(value) + spread;
}

function bound({ goal }: GoalRow): string {
  const [sign, value] = goal.atLeast === undefined ? ['<=', goal.atMost!] : ['>=', goal.atLeast];
  return `${sign} ${value}${goal.unit === 'x' ? 'x' : ` ${goal.unit}`}`;
}

/** Tabulates every throughput workload, one per row. Cells show etcd / Roster. */
export function rateTable(measurements: readonly Measurement[]): string {
  const works = worksOf(measurements).filter(
    (work) => !isCalm(work) && pairOf(measurements, work, 'perSecond').roster !== undefined,
  );
  const rows = works.map((work) => {
    const figure = (name: keyof Figures): string => {
      const { etcd, roster } = pairOf(measurements, work, name);
      return `${short(etcd)} / ${short(roster)}`;
    };
    const { ratio } = pairOf(measurements, work, 'perSecond');
    const generator = medianOf(valuesOf(matching(measurements, work), 'roster', 'generatorCpuPart'));
    return [
      describe(work),
      figure('perSecond'),
      ratio === undefined ? NONE : `${short(ratio)}x`,
      figure('p50Ms'),
      figure('p99Ms'),
      figure('p999Ms'),
      figure('cpuSecondsPer10k'),
      generator === undefined ? NONE : `${Math.round(generator * 100)} %`,
    ];
  });
  const head = ['work', 'per second', 'ratio', 'p50 ms', 'p99 ms', 'p99.9 ms', 'CPU s per 10,000', 'generator'];
  return table(head, rows, [1, 2, 3, 4, 5, 6, 7]);
}

/** Tabulates memory, disk usage and startup time by key count. */
export function sizeTable(measurements: readonly Measurement[]): string {
  const rows = worksOf(matching(measurements, { work: 'stored keys' })).map(({ keys }) => {
    const mib = (name: keyof Figures): string => {
      const { etcd, roster } = pairOf(measurements, { work: 'stored keys', keys }, name);
      return [etcd, roster].map((value) => short(value === undefined ? undefined : value / MIB)).join(' / ');
    };
    const start = pairOf(measurements, { work: 'start-up', keys }, 'startSeconds');
    const cells = [mib('residentBytes'), mib('peakBytes'), mib('diskBytes')];
    return [keys.toLocaleString('en'), ...cells, `${short(start.etcd)} / ${short(start.roster)}`];
  });
  const head = ['keys', 'resident MiB', 'peak MiB', 'on disk MiB', 'start s'];
  return table(head, rows, [0, 1, 2, 3, 4]);
}

/** Tabulates small-put latency and event loop delay during large operations. */
export function calmTable(measurements: readonly Measurement[]): string {
  const works = worksOf(measurements).filter(isCalm);
  const rows = works.map((work) => {
    const figure = (name: keyof Figures): string => {
      const { etcd, roster } = pairOf(measurements, work, name);
      return `${short(etcd)} / ${short(roster)}`;
    };
    const loop = (name: keyof Figures): string => short(pairOf(measurements, work, name).roster);
    const latencies = [figure('p50Ms'), figure('p99Ms'), figure('maxMs')];
    return [work.work, ...latencies, figure('tookSeconds'), loop('loopP999Ms'), loop('loopMaxMs')];
  });
  const head = [
    'small puts beside',
    'p50 ms',
    'p99 ms',
    'longest ms',
    'duration s',
    'turn p99.9 ms',
    'longest turn ms',
  ];
  return table(
    head,
    rows.map(([what, ...cells]) => [what!.slice(CALM.length), ...cells]),
    [1, 2, 3, 4, 5, 6],
  );
}

function isCalm({ work }: Work): boolean {
  return work.startsWith(CALM);
}

/** Tabulates the load generator's own throughput. */
export function generatorTable(measurements: readonly Measurement[]): string {
  const own = measurements.filter(({ server }) => server === 'generator');
  const rows = worksOf(own).map((work: Work) => {
    const [figures] = matching(own, work).map((measurement) => measurement.figures);
    const part = figures?.generatorCpuPart;
    return [
      `${work.clients.toLocaleString('en')}`,
      short(figures?.perSecond),
      short(figures?.p99Ms),
      part === undefined ? NONE : `${Math.round(part * 100)} %`,
    ];
  });
  return table(['clients', 'calls/s', 'p99 ms', 'generator, share of a core'], rows, [0, 1, 2, 3]);
}

export function failures(measurements: readonly Measurement[]): string[] {
  return measurements.flatMap((measurement) =>
    measurement.error === undefined ? [] : [`${describe(measurement)}, ${measurement.server}: ${measurement.error}`],
  );
}

export function machineLine({ machine, startedAt, tookSeconds, quick }: Results): string {
  const { cores, processor, memoryBytes, kernel, node, etcd } = machine;
  const gib = (memoryBytes / 1024 ** 3).toFixed(0);
  return (
    `${startedAt.slice(0, 10)}, ${cores} cores (${processor}), ${gib} GiB of memory, Linux ${kernel}, Node ${node}, etcd ${etcd}; ` +
    `${quick ? 'a quick run, ' : ''}${Math.round(tookSeconds / 60)} minutes`
  );
}

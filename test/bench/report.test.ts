import { describe, expect, it } from 'vitest';
import { evaluateGoals, type GoalRow } from '../../bench/report/goals.ts';
import { renderGrowthCharts } from '../../bench/report/growth.ts';
import {
  BEGIN_MARKER,
  END_MARKER,
  formatFullReport,
  formatRunSummary,
  replaceGeneratedSection,
} from '../../bench/report/page.ts';
import { compareServers } from '../../bench/report/summary.ts';
import { renderLineChart } from '../../bench/report/svg.ts';
import { Histogram } from '../../bench/support/histogram.ts';
import {
  type BenchmarkResults,
  createWorkload,
  type Measurement,
  type WorkloadMetrics,
} from '../../bench/support/measurement.ts';

type WorkloadParams = Parameters<typeof createWorkload>[1];

function buildMeasurements(
  name: string,
  numbers: WorkloadParams,
  etcd: readonly WorkloadMetrics[],
  roster: readonly WorkloadMetrics[],
): Measurement[] {
  const forServer = (server: 'etcd' | 'roster', rounds: readonly WorkloadMetrics[]): Measurement[] =>
    rounds.map((figures, round) => ({ ...createWorkload(name, numbers), server, round, figures }));
  return [...forServer('etcd', etcd), ...forServer('roster', roster)];
}

function findGoalRow(measurements: readonly Measurement[], label: string): GoalRow {
  const found = evaluateGoals(measurements).find((row) => row.what.startsWith(label));
  if (found === undefined) throw new Error(`no row ${label}`);
  return found;
}

const putWith100Clients = { nodes: 1, clients: 100, valueBytes: 256 };

describe('goals', () => {
  it('are evaluated against the median ratio across rounds', () => {
    const rates = (values: number[]): WorkloadMetrics[] => values.map((perSecond) => ({ perSecond }));
    const measurements = buildMeasurements('put', putWith100Clients, rates([100, 200, 1000]), rates([190, 400, 3000]));
    expect(findGoalRow(measurements, 'put, 1 node, 100 clients')).toMatchObject({
      reached: 2,
      verdict: 'met',
    });
    const slower = buildMeasurements('put', putWith100Clients, rates([100]), rates([199]));
    expect(findGoalRow(slower, 'put, 1 node, 100 clients').verdict).toBe('missed');
  });

  it('require p99.9 latency to be no worse, at a fraction of the CPU time', () => {
    const used = (p999Ms: number, cpuSecondsPer10k: number): WorkloadMetrics[] => [{ p999Ms, cpuSecondsPer10k }];
    const better = buildMeasurements('put', putWith100Clients, used(10, 4), used(10, 1));
    expect(findGoalRow(better, 'p99.9 of put, 1 node, 100').verdict).toBe('met');
    expect(findGoalRow(better, 'CPU time per put, 1 node, 100').verdict).toBe('met');
    const worse = buildMeasurements('put', putWith100Clients, used(10, 4), used(10.1, 1.1));
    expect(findGoalRow(worse, 'p99.9 of put, 1 node, 100').verdict).toBe('missed');
    expect(findGoalRow(worse, 'CPU time per put, 1 node, 100').verdict).toBe('missed');
  });

  it('distinguish failed measurements from missing ones', () => {
    const error = {
      ...createWorkload('put', putWith100Clients),
      server: 'roster' as const,
      round: 0,
      figures: {},
      error: 'gone',
    };
    const measurements = [...buildMeasurements('put', putWith100Clients, [{ perSecond: 1 }], []), error];
    expect(findGoalRow(measurements, 'put, 1 node, 100 clients').verdict).toBe('failed');
    expect(findGoalRow(measurements, 'put, 1 node, 1 client').verdict).toBe('not measured');
  });

  it('do not mix single-member and three-member measurements', () => {
    const figures = [{ perSecond: 1 }];
    const measurements = buildMeasurements('linearizable range', { nodes: 3, keys: 1, clients: 100 }, figures, figures);
    expect(findGoalRow(measurements, 'linearizable range of one key, 100').verdict).toBe('not measured');
  });

  it('use the largest store for the memory goal', () => {
    const mib = (count: number): WorkloadMetrics[] => [{ residentBytes: count * 1024 ** 2 }];
    const measurements = [
      ...buildMeasurements('stored keys', { keys: 10 }, mib(10), mib(50)),
      ...buildMeasurements('stored keys', { keys: 1_000_000 }, mib(400), mib(300)),
    ];
    const found = findGoalRow(measurements, 'resident memory');
    expect(found).toMatchObject({ reached: 0.75, verdict: 'met' });
    expect(found.what).toContain('1,000,000');
  });

  it('compare latency during compaction with the same server at idle, and use the longest event-loop turn', () => {
    const measurements = [
      ...buildMeasurements('small puts: idle', {}, [{ p99Ms: 1 }], [{ p99Ms: 2, loopP999Ms: 3 }]),
      ...buildMeasurements('small puts: compaction', { keys: 9 }, [{ p99Ms: 5 }], [{ p99Ms: 2.5, loopP999Ms: 21 }]),
    ];
    expect(findGoalRow(measurements, 'put p99 during compaction')).toMatchObject({ reached: 1.25, verdict: 'met' });
    expect(findGoalRow(measurements, 'longest event-loop turn')).toMatchObject({ reached: 21, verdict: 'missed' });
  });
});

describe('benchmark report', () => {
  const rates = (perSecond: number): WorkloadMetrics[] => [
    { perSecond, p50Ms: 1, p99Ms: 2, p999Ms: 3, generatorCpuPart: 0.5 },
  ];
  const measurements = [
    ...buildMeasurements('put', { ...putWith100Clients, clients: 1 }, rates(10), rates(20)),
    ...buildMeasurements('put', putWith100Clients, rates(100), rates(300)),
    { ...createWorkload('delete'), server: 'etcd' as const, round: 0, figures: {}, error: 'the server <ended>' },
  ];
  const results: BenchmarkResults = {
    startedAt: '2026-01-02T03:04:05.000Z',
    tookSeconds: 120,
    quick: false,
    machine: { cores: 2, processor: 'P', memoryBytes: 2 ** 33, kernel: '6.1', node: '20.20.2', etcd: '3.4.23' },
    measurements,
  };

  it('shows goals, measurements, failures and a chart for each scaling series', () => {
    const page = formatFullReport(results);
    expect(page).toContain('2026-01-02, 2 cores (P), 8 GiB of memory, Linux 6.1, Node 20.20.2, etcd 3.4.23; 2 minutes');
    expect(page).toMatch(/\| put, 1 node, 100 clients +\| +>= 2x \| 3.00 +\| met/);
    expect(page).toMatch(/\| put, 1 node, 100 clients, 256 B values +\| +100 \/ 300 \| +3\.00x/);
    expect(page).toContain('- delete, 1 node, etcd: the server <ended>');
    expect([...renderGrowthCharts(measurements).keys()]).toEqual(['put-clients']);
    expect(page).toContain('](plots/put-clients.svg)');
  });

  it('has a brief form that shows the ratios', () => {
    expect(formatRunSummary(results)).toMatch(/\| put, 1 node, 100 clients +\| +3\.0x \| +100 \/ 300 \|/);
  });

  it('replaces only the generated part of the page', () => {
    const page = `# Words\n\n${BEGIN_MARKER}\n\nold\n\n${END_MARKER}\n\nmore words\n`;
    const once = replaceGeneratedSection(page, 'new');
    expect(once).toBe(`# Words\n\n${BEGIN_MARKER}\n\nnew\n\n${END_MARKER}\n\nmore words\n`);
    expect(replaceGeneratedSection(once, 'newer')).toBe(once.replace('new\n', 'newer\n'));
    expect(() => replaceGeneratedSection('# Words\n', 'new')).toThrow('has no marks');
  });

  it('draws each point at its coordinates', () => {
    const points = [
      [1, 0],
      [10, 50],
      [100, 100],
    ] as const;
    const svg = renderLineChart({ title: 'a < b & c', xLabel: 'x', yLabel: 'y', series: [{ name: 'one', points }] });
    expect(svg).toContain('a &lt; b &amp; c');
    const circles = [...svg.matchAll(/<circle cx="([\d.]+)" cy="([\d.]+)"/g)].map(([, x, y]) => [Number(x), Number(y)]);
    expect(circles).toHaveLength(3);
    // The x axis is logarithmic, so the distance from 1 to 10 equals the distance from 10 to 100. The y axis starts at
    // zero and points up.
    expect(circles[1]![0]! - circles[0]![0]!).toBeCloseTo(circles[2]![0]! - circles[1]![0]!, 0);
    expect(circles[0]![1]! - circles[1]![1]!).toBeCloseTo(circles[1]![1]! - circles[2]![1]!, 0);
    expect(circles[2]![1]!).toBeLessThan(circles[0]![1]!);
    const opened = svg.match(/<[a-z]+/g)!.length;
    expect(svg.match(/<\/[a-z]+>|\/>/g)!).toHaveLength(opened);
  });

  it('has no ratio if only one server was measured', () => {
    const alone = buildMeasurements('put', putWith100Clients, [], rates(5));
    expect(compareServers(alone, { work: 'put' }, 'perSecond')).toEqual({
      etcd: undefined,
      roster: 5,
      ratio: undefined,
    });
  });
});

describe('latency histogram', () => {
  it('computes percentiles to within 1%', () => {
    const histogram = new Histogram();
    for (let i = 1; i <= 1000; i++) histogram.record(i);
    for (const p of [0.5, 0.99, 0.999]) {
      expect(histogram.percentile(p) / (1000 * p)).toBeGreaterThan(0.99);
      expect(histogram.percentile(p) / (1000 * p)).toBeLessThan(1.01);
    }
    expect({ histogram: histogram.count, maxMs: histogram.maxMs }).toEqual({ histogram: 1000, maxMs: 1000 });
  });
});

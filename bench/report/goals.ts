/** Performance goals, and their evaluation against a run. */
import type { Measurement, Workload, WorkloadMetrics } from '../support/measurement.ts';
import { OPEN_LOOP_PUTS } from '../workloads/put.ts';
import { collectValues, compareServers, computeRatios, filterMeasurements } from './summary.ts';

type Verdict = 'met' | 'missed' | 'failed' | 'not measured';

export interface GoalRow {
  readonly what: string;
  /** The value compared with the goal: either the Roster-to-etcd ratio or Roster's absolute value. */
  readonly reached: number | undefined;
  /** Per-round ratios. */
  readonly rounds?: readonly number[];
  /** Ratio goals use the unit `x`. Absolute goals use the unit of the measured value. */
  readonly goal: { readonly atLeast?: number; readonly atMost?: number; readonly unit: 'x' | 'ms' };
  readonly verdict: Verdict;
}

/** A single client, so puts are sequential. */
const ONE_CLIENT: Partial<Workload> = { work: 'put', nodes: 3, clients: 1, valueBytes: 256 };

/** Throughput goals, as minimum Roster-to-etcd ratios. */
export const THROUGHPUT_GOALS: readonly (readonly [what: string, wanted: Partial<Workload>, atLeast: number])[] = [
  ['put, 1 node, 1 client', { work: 'put', nodes: 1, clients: 1, valueBytes: 256 }, 1],
  ['put, 1 node, 100 clients', { work: 'put', nodes: 1, clients: 100, valueBytes: 256 }, 2],
  ['put, 1 node, 1,000 clients', { work: 'put', nodes: 1, clients: 1000, valueBytes: 256 }, 2.5],
  ['put, 3 nodes, 1 client', ONE_CLIENT, 1.1],
  ['put, 3 nodes, 100 clients', { work: 'put', nodes: 3, clients: 100, valueBytes: 256 }, 2],
  ['put, 3 nodes, 1,000 clients', { work: 'put', nodes: 3, clients: 1000, valueBytes: 256 }, 2.5],
  ['put of 64 KiB, 1 node, 100 clients', { work: 'put', nodes: 1, clients: 100, valueBytes: 65_536 }, 1.5],
  ['linearizable range of one key, 100 clients', { work: 'linearizable range', nodes: 1, keys: 1, clients: 100 }, 2.5],
  [
    'linearizable range of one key, 1,000 clients',
    { work: 'linearizable range', nodes: 1, keys: 1, clients: 1000 },
    2.5,
  ],
  [
    'serializable range of one key, 1,000 clients',
    { work: 'serializable range', nodes: 1, keys: 1, clients: 1000 },
    2.5,
  ],
  ['range of 10,000 keys', { work: 'linearizable range', nodes: 1, keys: 10_000 }, 1.2],
  ['txn compare-and-swap, 100 clients', { work: 'txn compare-and-swap', clients: 100 }, 2.5],
  ['lease keep-alive, 1,000 clients', { work: 'lease keep-alive', clients: 1000 }, 2],
  ['watch fan-out, 10,000 watchers on one key', { work: 'watch fan-out', keys: 1, watchers: 10_000 }, 4],
];
/** Goals for CPU time per put, as maximum ratios. */
const CPU_GOALS: readonly (readonly [nodes: number, clients: number, atMost: number])[] = [
  [1, 100, 0.25],
  [1, 1000, 0.25],
  [3, 100, 0.4],
  [3, 1000, 0.4],
];
const P999_RATIO_MAX = 1;
/** Goals for the duration of large operations, as maximum ratios. */
const DURATION_GOALS = { 'list of everything': 1, snapshot: 2, compaction: 2, restore: 1 };
const MEMORY_RATIO_MAX = 1;
const STARTUP_RATIO_MAX = 1;
const COMPACTION_RATIO_MAX = 1.5;
const LOOP_DELAY_MS_MAX = 20;
/** The sizes that the goals specify. Quick runs use smaller sizes. */
const GOAL_KEYS = 1_000_000;
const GOAL_REVISIONS = 1_000_000;

export function evaluateGoals(measurements: readonly Measurement[]): GoalRow[] {
  return [
    ...THROUGHPUT_GOALS.map(([what, filter, atLeast]) =>
      evaluateRatioGoal(measurements, what, filter, 'perSecond', { atLeast }),
    ),
    ...THROUGHPUT_GOALS.map(([what, filter]) =>
      evaluateRatioGoal(measurements, `p99.9 of ${what}`, filter, 'p999Ms', { atMost: P999_RATIO_MAX }),
    ),
    evaluateRatioGoal(measurements, 'p99 of put, 3 nodes, 1 client', ONE_CLIENT, 'p99Ms', { atMost: 1 }),
    evaluateRatioGoal(measurements, `p99.9 of ${OPEN_LOOP_PUTS}`, { work: OPEN_LOOP_PUTS }, 'p999Ms', {
      atMost: P999_RATIO_MAX,
    }),
    ...CPU_GOALS.map(([nodes, clients, atMost]) => {
      const what = `CPU time per put, ${nodes === 1 ? '1 node' : `${nodes} nodes`}, ${clients.toLocaleString('en')} clients`;
      const filter = { work: 'put', nodes, clients, valueBytes: 256 };
      return evaluateRatioGoal(measurements, what, filter, 'cpuSecondsPer10k', { atMost });
    }),
    evaluateLargestStoreGoal(measurements, 'resident memory', 'stored keys', 'residentBytes', MEMORY_RATIO_MAX),
    evaluateLargestStoreGoal(measurements, 'start-up', 'start-up', 'startSeconds', STARTUP_RATIO_MAX),
    ...Object.entries(DURATION_GOALS).map(([name, atMost]) =>
      evaluateRatioGoal(measurements, `duration of a ${name}`, { work: `small puts: ${name}` }, 'tookSeconds', {
        atMost,
      }),
    ),
    evaluateCompactionGoal(measurements),
    evaluateEventLoopGoal(measurements),
  ];
}

type Bounds = Pick<GoalRow['goal'], 'atLeast' | 'atMost'>;

function evaluateRatioGoal(
  measurements: readonly Measurement[],
  what: string,
  filter: Partial<Workload>,
  metric: keyof WorkloadMetrics,
  bounds: Bounds,
): GoalRow {
  const { ratio } = compareServers(measurements, filter, metric);
  const found = filterMeasurements(measurements, filter);
  return {
    what,
    reached: ratio,
    rounds: computeRatios(found, metric),
    goal: { ...bounds, unit: 'x' },
    verdict: computeVerdict(ratio, bounds, found),
  };
}

/** Evaluates the goal for the largest store that was measured. */
function evaluateLargestStoreGoal(
  measurements: readonly Measurement[],
  what: string,
  work: string,
  metric: keyof WorkloadMetrics,
  atMost: number,
): GoalRow {
  const sizes = filterMeasurements(measurements, { work }).map((measurement) => measurement.keys);
  const keys = sizes.length === 0 ? GOAL_KEYS : Math.max(...sizes);
  const label = `${what}, ${keys.toLocaleString('en')} keys of 256 B`;
  return evaluateRatioGoal(measurements, label, { work, keys }, metric, { atMost });
}

/** Compares Roster's p99 latency during compaction with its idle p99. */
function evaluateCompactionGoal(measurements: readonly Measurement[]): GoalRow {
  const compacting = filterMeasurements(measurements, { work: 'small puts: compaction' });
  const idle = compareServers(measurements, { work: 'small puts: idle' }, 'p99Ms');
  const during = compareServers(compacting, {}, 'p99Ms');
  const revisions = compacting[0]?.keys ?? GOAL_REVISIONS;
  const bounds = { atMost: COMPACTION_RATIO_MAX };
  const reached = idle.roster === undefined || during.roster === undefined ? undefined : during.roster / idle.roster;
  return {
    what: `put p99 during compaction of ${revisions.toLocaleString('en')} revisions, times its own idle p99`,
    reached,
    goal: { ...bounds, unit: 'x' },
    verdict: computeVerdict(reached, bounds, compacting),
  };
}

/** Uses the worst p99.9 event loop delay across all workloads that monitored it. */
function evaluateEventLoopGoal(measurements: readonly Measurement[]): GoalRow {
  const monitored = measurements.filter(({ work }) => work.startsWith('small puts: '));
  const delays = collectValues(monitored, 'roster', 'loopP999Ms');
  const reached = delays.length === 0 ? undefined : Math.max(...delays);
  const bounds = { atMost: LOOP_DELAY_MS_MAX };
  return {
    what: 'longest event-loop turn p99.9: list, snapshot, compaction, restore',
    reached,
    goal: { ...bounds, unit: 'ms' },
    verdict: computeVerdict(reached, bounds, monitored),
  };
}

function computeVerdict(
  reached: number | undefined,
  { atLeast, atMost }: Bounds,
  found: readonly Measurement[],
): Verdict {
  if (reached === undefined) return found.some(({ error }) => error !== undefined) ? 'failed' : 'not measured';
  const met = (atLeast === undefined || reached >= atLeast) && (atMost === undefined || reached <= atMost);
  return met ? 'met' : 'missed';
}

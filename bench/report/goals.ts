/** Performance goals, and their evaluation against a run. */
import type { Figures, Measurement, Work } from '../support/measurement.ts';
import { OPEN_PUTS } from '../workloads/put.ts';
import { matching, pairOf, ratiosOf, valuesOf } from './summary.ts';

export type Verdict = 'met' | 'missed' | 'failed' | 'not measured';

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
const ONE_CLIENT: Partial<Work> = { work: 'put', nodes: 3, clients: 1, valueBytes: 256 };

/** Throughput goals, as minimum Roster-to-etcd ratios. */
export const rates: readonly (readonly [what: string, wanted: Partial<Work>, atLeast: number])[] = [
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
const costs: readonly (readonly [nodes: number, clients: number, atMost: number])[] = [
  [1, 100, 0.25],
  [1, 1000, 0.25],
  [3, 100, 0.4],
  [3, 1000, 0.4],
];
const P999_AT_MOST = 1;
const DURATION_AT_MOST = 2;
const MEMORY_AT_MOST = 1;
const START_AT_MOST = 1;
const COMPACTION_AT_MOST = 1.5;
const LOOP_MS_AT_MOST = 20;
/** The sizes that the goals specify. Quick runs use smaller sizes. */
const KEYS_WANTED = 1_000_000;
const REVISIONS_WANTED = 1_000_000;

export function goalRows(measurements: readonly Measurement[]): GoalRow[] {
  return [
    ...rates.map(([what, wanted, atLeast]) => ratioRow(measurements, what, wanted, 'perSecond', { atLeast })),
    ...rates.map(([what, wanted]) =>
      ratioRow(measurements, `p99.9 of ${what}`, wanted, 'p999Ms', { atMost: P999_AT_MOST }),
    ),
    ratioRow(measurements, 'p99 of put, 3 nodes, 1 client', ONE_CLIENT, 'p99Ms', { atMost: 1 }),
    ratioRow(measurements, `p99.9 of ${OPEN_PUTS}`, { work: OPEN_PUTS }, 'p999Ms', { atMost: P999_AT_MOST }),
    ...costs.map(([nodes, clients, atMost]) => {
      const what = `processor time per put, ${nodes === 1 ? '1 node' : `${nodes} nodes`}, ${clients.toLocaleString('en')} clients`;
      const wanted = { work: 'put', nodes, clients, valueBytes: 256 };
      return ratioRow(measurements, what, wanted, 'cpuSecondsPer10k', { atMost });
    }),
    largestRow(measurements, 'resident memory', 'stored keys', 'residentBytes', MEMORY_AT_MOST),
    largestRow(measurements, 'start-up', 'start-up', 'startSeconds', START_AT_MOST),
    ...['list of everything', 'snapshot', 'compaction', 'restore'].map((name) =>
      ratioRow(measurements, `duration of a ${name}`, { work: `small puts: ${name}` }, 'tookSeconds', {
        atMost: DURATION_AT_MOST,
      }),
    ),
    compactionRow(measurements),
    loopRow(measurements),
  ];
}

type Bounds = Pick<GoalRow['goal'], 'atLeast' | 'atMost'>;

function ratioRow(
  measurements: readonly Measurement[],
  what: string,
  wanted: Partial<Work>,
  figure: keyof Figures,
  bounds: Bounds,
): GoalRow {
  const { ratio } = pairOf(measurements, wanted, figure);
  const found = matching(measurements, wanted);
  return {
    what,
    reached: ratio,
    rounds: ratiosOf(found, figure),
    goal: { ...bounds, unit: 'x' },
    verdict: verdict(ratio, bounds, found),
  };
}

/** Evaluates the goal for the largest store that was measured. */
function largestRow(
  measurements: readonly Measurement[],
  what: string,
  work: string,
  figure: keyof Figures,
  atMost: number,
): GoalRow {
  const sizes = matching(measurements, { work }).map((measurement) => measurement.keys);
  const keys = sizes.length === 0 ? KEYS_WANTED : Math.max(...sizes);
  const named = `${what}, ${keys.toLocaleString('en')} keys of 256 B`;
  return ratioRow(measurements, named, { work, keys }, figure, { atMost });
}

/** Compares Roster's p99 latency during compaction with its idle p99. */
function compactionRow(measurements: readonly Measurement[]): GoalRow {
  const compacting = matching(measurements, { work: 'small puts: compaction' });
  const idle = pairOf(measurements, { work: 'small puts: idle' }, 'p99Ms');
  const during = pairOf(compacting, {}, 'p99Ms');
  const revisions = compacting[0]?.keys ?? REVISIONS_WANTED;
  const bounds = { atMost: COMPACTION_AT_MOST };
  const reached = idle.roster === undefined || during.roster === undefined ? undefined : during.roster / idle.roster;
  return {
    what: `put p99 during compaction of ${revisions.toLocaleString('en')} revisions, times its own idle p99`,
    reached,
    goal: { ...bounds, unit: 'x' },
    verdict: verdict(reached, bounds, compacting),
  };
}

/** Uses the worst p99.9 event loop delay across all workloads that monitored it. */
function loopRow(measurements: readonly Measurement[]): GoalRow {
  const watched = measurements.filter(({ work }) => work.startsWith('small puts: '));
  const seen = valuesOf(watched, 'roster', 'loopP999Ms');
  const reached = seen.length === 0 ? undefined : Math.max(...seen);
  const bounds = { atMost: LOOP_MS_AT_MOST };
  return {
    what: 'longest event-loop turn p99.9: list, snapshot, compaction, restore',
    reached,
    goal: { ...bounds, unit: 'ms' },
    verdict: verdict(reached, bounds, watched),
  };
}

function verdict(reached: number | undefined, { atLeast, atMost }: Bounds, found: readonly Measurement[]): Verdict {
  if (reached === undefined) return found.some(({ error }) => error !== undefined) ? 'failed' : 'not measured';
  const met = (atLeast === undefined || reached >= atLeast) && (atMost === undefined || reached <= atMost);
  return met ? 'met' : 'missed';
}

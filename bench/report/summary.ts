/** Aggregates measurements across rounds into one value per server, plus their ratio. */
import { median } from '../support/histogram.ts';
import type { Measurement, Subject, Workload, WorkloadMetrics } from '../support/measurement.ts';

interface Comparison {
  /** Medians across rounds. When comparing against another checkout, that checkout takes etcd's place. */
  readonly etcd: number | undefined;
  readonly roster: number | undefined;
  /** Median of the per-round Roster-to-etcd ratios. */
  readonly ratio: number | undefined;
}

export function filterMeasurements(measurements: readonly Measurement[], filter: Partial<Workload>): Measurement[] {
  const fields = Object.entries(filter) as [keyof Workload, Workload[keyof Workload]][];
  return measurements.filter((measurement) => fields.every(([name, value]) => measurement[name] === value));
}

export function collectValues(
  measurements: readonly Measurement[],
  server: Subject,
  metric: keyof WorkloadMetrics,
): number[] {
  return measurements.flatMap((measurement) => {
    const value = measurement.server === server ? measurement.figures[metric] : undefined;
    return value === undefined ? [] : [value];
  });
}

export function compareServers(
  measurements: readonly Measurement[],
  filter: Partial<Workload>,
  metric: keyof WorkloadMetrics,
): Comparison {
  const found = filterMeasurements(measurements, filter);
  const computeServerMedian = (server: Subject): number | undefined =>
    computeMedian(collectValues(found, server, metric));
  return {
    etcd: computeServerMedian(findBaseline(found)),
    roster: computeServerMedian('roster'),
    ratio: computeMedian(computeRatios(found, metric)),
  };
}

/** Returns the Roster-to-etcd ratio for each round of one workload. */
export function computeRatios(found: readonly Measurement[], metric: keyof WorkloadMetrics): number[] {
  const rounds = [...new Set(found.map(({ round }) => round))];
  return rounds.flatMap((round) => {
    const roundMeasurements = found.filter((measurement) => measurement.round === round);
    const [baseline] = collectValues(roundMeasurements, findBaseline(found), metric);
    const [roster] = collectValues(roundMeasurements, 'roster', metric);
    return baseline === undefined || roster === undefined || baseline === 0 ? [] : [roster / baseline];
  });
}

function findBaseline(found: readonly Measurement[]): Subject {
  return found.some(({ server }) => server === 'before') ? 'before' : 'etcd';
}

export function computeMedian(values: readonly number[]): number | undefined {
  return values.length === 0 ? undefined : median(values);
}

/** Lists the distinct workloads in run order. */
export function listWorkloads(measurements: readonly Measurement[]): Workload[] {
  const workloads = new Map<string, Workload>();
  for (const { work, nodes, clients, valueBytes, keys, watchers } of measurements) {
    const workload = { work, nodes, clients, valueBytes, keys, watchers };
    const name = JSON.stringify(workload);
    if (!workloads.has(name)) workloads.set(name, workload);
  }
  return [...workloads.values()];
}

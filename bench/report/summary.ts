/** Aggregates measurements across rounds into one value per server, plus their ratio. */
import { median } from '../support/histogram.ts';
import type { Figures, Measurement, Subject, Work } from '../support/measurement.ts';

export interface Pair {
  /** Medians across rounds. When comparing against another checkout, that checkout takes etcd's place. */
  readonly etcd: number | undefined;
  readonly roster: number | undefined;
  /** Median of the per-round Roster-to-etcd ratios. */
  readonly ratio: number | undefined;
}

export function matching(measurements: readonly Measurement[], wanted: Partial<Work>): Measurement[] {
  const fields = Object.entries(wanted) as [keyof Work, Work[keyof Work]][];
  return measurements.filter((measurement) => fields.every(([name, value]) => measurement[name] === value));
}

export function valuesOf(measurements: readonly Measurement[], server: Subject, figure: keyof Figures): number[] {
  return measurements.flatMap((measurement) => {
    const value = measurement.server === server ? measurement.figures[figure] : undefined;
    return value === undefined ? [] : [value];
  });
}

export function pairOf(measurements: readonly Measurement[], wanted: Partial<Work>, figure: keyof Figures): Pair {
  const found = matching(measurements, wanted);
  const middle = (server: Subject): number | undefined => medianOf(valuesOf(found, server, figure));
  return { etcd: middle(peerOf(found)), roster: middle('roster'), ratio: medianOf(ratiosOf(found, figure)) };
}

/** Returns the Roster-to-etcd ratio for each round of one workload. */
export function ratiosOf(found: readonly Measurement[], figure: keyof Figures): number[] {
  const rounds = [...new Set(found.map(({ round }) => round))];
  return rounds.flatMap((round) => {
    const ofRound = found.filter((measurement) => measurement.round === round);
    const [peer] = valuesOf(ofRound, peerOf(found), figure);
    const [roster] = valuesOf(ofRound, 'roster', figure);
    return peer === undefined || roster === undefined || peer === 0 ? [] : [roster / peer];
  });
}

function peerOf(found: readonly Measurement[]): Subject {
  return found.some(({ server }) => server === 'before') ? 'before' : 'etcd';
}

export function medianOf(values: readonly number[]): number | undefined {
  return values.length === 0 ? undefined : median(values);
}

/** Lists the distinct workloads in run order. */
export function worksOf(measurements: readonly Measurement[]): Work[] {
  const works = new Map<string, Work>();
  for (const { work, nodes, clients, valueBytes, keys, watchers } of measurements) {
    const one = { work, nodes, clients, valueBytes, keys, watchers };
    const name = JSON.stringify(one);
    if (!works.has(name)) works.set(name, one);
  }
  return [...works.values()];
}

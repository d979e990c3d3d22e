/** Runs the same load against each of a section's servers, alternating between them for several rounds. */
import type { LoadResult } from '../support/load.ts';
import { computeMetrics, type Workload, type WorkloadMetrics } from '../support/measurement.ts';
import type { ClusterUnderTest } from '../support/servers.ts';
import {
  computeWarmUpSeconds,
  measureAndRecord,
  readClusterCpuSeconds,
  recordFailure,
  type SectionRun,
  withTimeout,
} from './section.ts';

/** A load prepared for one cluster and reused across rounds. */
export interface PreparedLoad {
  run(ms: number): Promise<LoadResult>;
  /** Called after each run. Rejects if the server's state does not match what it acknowledged. */
  verify?(): Promise<void>;
  close(): void;
}

export interface Comparison {
  readonly what: Workload;
  prepare(cluster: ClusterUnderTest): Promise<PreparedLoad>;
  /** Whether a run consumes the prepared state. Such a run ends on its own and has no warm-up. */
  readonly singleUse?: boolean;
}

/** Grace period for calls that are still in flight when a run ends. */
const GRACE_MS = 120_000;

export async function runComparison(
  run: SectionRun,
  clusters: readonly ClusterUnderTest[],
  comparison: Comparison,
): Promise<void> {
  run.progress(describeWorkload(comparison.what));
  if (comparison.singleUse === true) await compareWithFreshLoads(run, clusters, comparison);
  else await compareWithReusedLoads(run, clusters, comparison);
}

/** Prepares a fresh load for every run. */
async function compareWithFreshLoads(
  run: SectionRun,
  clusters: readonly ClusterUnderTest[],
  { what, prepare }: Comparison,
): Promise<void> {
  for (let round = 0; round < run.scale.rounds; round++) {
    for (const cluster of clusters) {
      await measureAndRecord(run, what, cluster.name, round, async () => {
        const prepared = await prepare(cluster);
        try {
          return await measureRun(cluster, prepared, run.scale.seconds * 1000);
        } finally {
          prepared.close();
        }
      });
    }
  }
}

/** Prepares and warms up each load once. A server that fails is excluded from later rounds. */
async function compareWithReusedLoads(
  run: SectionRun,
  clusters: readonly ClusterUnderTest[],
  { what, prepare }: Comparison,
): Promise<void> {
  const { scale } = run;
  const loads = new Map<ClusterUnderTest, PreparedLoad>();
  try {
    for (const cluster of clusters) {
      try {
        const prepared = await prepare(cluster);
        loads.set(cluster, prepared);
        await withTimeout(GRACE_MS, 'the warm-up', prepared.run(computeWarmUpSeconds(scale) * 1000));
      } catch (error) {
        recordFailure(run, what, cluster.name, 0, error);
        dropLoad(loads, cluster);
      }
    }
    for (let round = 0; round < scale.rounds; round++) {
      for (const [cluster, prepared] of loads) {
        const measure = (): Promise<WorkloadMetrics> => measureRun(cluster, prepared, scale.seconds * 1000);
        if (!(await measureAndRecord(run, what, cluster.name, round, measure))) dropLoad(loads, cluster);
      }
    }
  } finally {
    for (const cluster of [...loads.keys()]) dropLoad(loads, cluster);
  }
}

function dropLoad(loads: Map<ClusterUnderTest, PreparedLoad>, cluster: ClusterUnderTest): void {
  loads.get(cluster)?.close();
  loads.delete(cluster);
}

async function measureRun(cluster: ClusterUnderTest, prepared: PreparedLoad, ms: number): Promise<WorkloadMetrics> {
  const before = await readClusterCpuSeconds(cluster);
  const result = await withTimeout(ms + GRACE_MS, 'the run', prepared.run(ms));
  const cpuSeconds = (await readClusterCpuSeconds(cluster)) - before;
  await prepared.verify?.();
  return computeMetrics(result, cpuSeconds);
}

/** Describes a workload, omitting parameters that do not apply. */
export function describeWorkload({ work, nodes, clients, valueBytes, keys, watchers }: Workload): string {
  const parts = [work];
  const add = (count: number, word: string): void => {
    if (count > 0) parts.push(`${count.toLocaleString('en')} ${word}${count === 1 ? '' : 's'}`);
  };
  add(nodes, 'node');
  add(clients, 'client');
  add(keys, 'key');
  add(watchers, 'watcher');
  if (valueBytes > 0) parts.push(`${valueBytes.toLocaleString('en')} B values`);
  return parts.join(', ');
}

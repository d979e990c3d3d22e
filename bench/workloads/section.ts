/**
 * A suite section: a group of workloads with dedicated servers. A failure is recorded without stopping the section. The
 * suite (bench/suite/table.ts) sets the order and scale of the sections.
 */
import type { Measurement, Subject, Workload, WorkloadMetrics } from '../support/measurement.ts';
import { readCpuSeconds } from '../support/proc.ts';
import { type ClusterUnderTest, type ServerName, startServers } from '../support/servers.ts';

/** Sizing parameters for all workloads. */
export interface Scale {
  /** Duration of one run. */
  readonly seconds: number;
  /** Duration of an open-loop run, which needs longer to collect enough samples for p99.9. */
  readonly openSeconds: number;
  /** Number of runs per server. The servers alternate. */
  readonly rounds: number;
  readonly clients: readonly number[];
  readonly valueBytes: readonly number[];
  /** Store sizes in keys, in ascending order. */
  readonly sizes: readonly number[];
  /** Number of revisions removed by a single compaction. */
  readonly revisions: number;
  /** Number of 1 KiB values in the store that is listed in full. */
  readonly bigKeys: number;
  /** Number of puts made while a follower is down. */
  readonly missedPuts: number;
  readonly watchers: readonly number[];
}

export interface SectionRun {
  readonly scale: Scale;
  readonly servers: readonly ServerName[];
  readonly folder: string | undefined;
  /** Path to the built checkout for the `before` server. */
  readonly before: string | undefined;
  record(measurement: Measurement): void;
  progress(text: string): void;
}

export interface BenchmarkSection {
  readonly name: string;
  estimateSeconds(scale: Scale): number;
  run(run: SectionRun): Promise<void>;
}

/** Large enough for all of a run's data, so that the run never triggers a quota alarm. */
const QUOTA_FLAGS = ['--quota-backend-bytes', String(16 * 1024 ** 3)];
const STARTUP_SECONDS = 3;

/** Estimates a section's duration, including connection setup, warm-up, startup and shutdown. */
export function estimateLoadSeconds(scale: Scale, cases: number, nodes = 1): number {
  const run = scale.seconds + 0.5;
  return 2 * (STARTUP_SECONDS * nodes + cases * (run * scale.rounds + computeWarmUpSeconds(scale)));
}

export function computeWarmUpSeconds(scale: Scale): number {
  return Math.min(2, scale.seconds);
}

function startCluster({ folder, before }: SectionRun, name: ServerName, nodes: number): Promise<ClusterUnderTest> {
  return startServers(name, nodes, { folder, flags: QUOTA_FLAGS, checkout: name === 'before' ? before : undefined });
}

/** Runs `body` with all servers running, so that measurements can alternate between them. */
export async function withAllClusters(
  run: SectionRun,
  nodes: number,
  body: (clusters: readonly ClusterUnderTest[]) => Promise<void>,
): Promise<void> {
  const clusters: ClusterUnderTest[] = [];
  try {
    for (const name of run.servers) clusters.push(await startCluster(run, name, nodes));
    await body(clusters);
  } finally {
    for (const cluster of clusters) await cluster.stop();
  }
}

/** Runs `body` against each server in sequence. If it throws, `workload` is recorded as failed. */
export async function withEachCluster(
  run: SectionRun,
  nodes: number,
  workload: Workload,
  body: (cluster: ClusterUnderTest) => Promise<void>,
): Promise<void> {
  for (const name of run.servers) {
    try {
      const cluster = await startCluster(run, name, nodes);
      try {
        await body(cluster);
      } finally {
        await cluster.stop();
      }
    } catch (error) {
      recordFailure(run, workload, name, 0, error);
    }
  }
}

/** Records the metrics that `measure` returns, or its failure. Returns true on success. */
export async function measureAndRecord(
  run: SectionRun,
  workload: Workload,
  server: Subject,
  round: number,
  measure: () => Promise<WorkloadMetrics>,
): Promise<boolean> {
  try {
    run.record({ ...workload, server, round, figures: await measure() });
    return true;
  } catch (error) {
    recordFailure(run, workload, server, round, error);
    return false;
  }
}

export function recordFailure(
  run: SectionRun,
  workload: Workload,
  server: Subject,
  round: number,
  error: unknown,
): void {
  const text = error instanceof Error ? error.message : String(error);
  run.record({ ...workload, server, round, figures: {}, error: text });
}

/** Returns the cumulative CPU time of all members. */
export async function readClusterCpuSeconds({ members }: ClusterUnderTest): Promise<number> {
  let seconds = 0;
  for (const { pid } of members) seconds += await readCpuSeconds(pid);
  return seconds;
}

/** Rejects if `promise` has not settled within `ms`. */
export async function withTimeout<T>(ms: number, description: string, promise: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${description} took longer than ${ms} ms`)), ms);
  });
  try {
    return await Promise.race([promise, timeout]);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * A section of the suite: a few workloads on servers of its own. A failure is recorded and the section continues. The
 * suite (bench/suite/table.ts) determines the order and scale of the sections.
 */
import type { Figures, Measurement, Subject, Work } from '../support/measurement.ts';
import { cpuSecondsOf } from '../support/proc.ts';
import { type ClusterUnderTest, type ServerName, startServers } from '../support/servers.ts';

/** The size of all workloads. */
export interface Scale {
  /** Length of one run. */
  readonly seconds: number;
  /** The same in an open loop, which needs longer for enough requests behind its p99.9. */
  readonly openSeconds: number;
  /** Runs of each server, alternating. */
  readonly rounds: number;
  readonly clients: readonly number[];
  readonly valueBytes: readonly number[];
  /** Keys in the store, ascending. */
  readonly sizes: readonly number[];
  /** Revisions that are compacted at once. */
  readonly revisions: number;
  /** Keys of the store that is read as a whole, with 1 KiB each. */
  readonly bigKeys: number;
  /** Puts while a follower is down. */
  readonly missedPuts: number;
  readonly watchers: readonly number[];
}

export interface SectionRun {
  readonly scale: Scale;
  readonly servers: readonly ServerName[];
  readonly folder: string | undefined;
  /** The built checkout of the server `before`. */
  readonly before: string | undefined;
  record(measurement: Measurement): void;
  progress(text: string): void;
}

export interface Section {
  readonly name: string;
  estimateSeconds(scale: Scale): number;
  run(run: SectionRun): Promise<void>;
}

/** Enough for all data of a run, so that no alarm ends it. */
const ROOMY = ['--quota-backend-bytes', String(16 * 1024 ** 3)];
const STARTING_SECONDS = 3;

/** Estimated duration of a section: the load itself, connections, warm-up, starting and stopping. */
export function loadSeconds(scale: Scale, cases: number, nodes = 1): number {
  const run = scale.seconds + 0.5;
  return 2 * (STARTING_SECONDS * nodes + cases * (run * scale.rounds + warmUpSeconds(scale)));
}

export function warmUpSeconds(scale: Scale): number {
  return Math.min(2, scale.seconds);
}

function start({ folder, before }: SectionRun, name: ServerName, nodes: number): Promise<ClusterUnderTest> {
  return startServers(name, nodes, { folder, flags: ROOMY, checkout: name === 'before' ? before : undefined });
}

/** Runs `body` with all servers started, so that they can be measured alternately. */
export async function together(
  run: SectionRun,
  nodes: number,
  body: (clusters: readonly ClusterUnderTest[]) => Promise<void>,
): Promise<void> {
  const clusters: ClusterUnderTest[] = [];
  try {
    for (const name of run.servers) clusters.push(await start(run, name, nodes));
    await body(clusters);
  } finally {
    for (const cluster of clusters) await cluster.stop();
  }
}

/** Runs `body` with one server after the other. If it fails, `what` is recorded as failed. */
export async function oneByOne(
  run: SectionRun,
  nodes: number,
  what: Work,
  body: (cluster: ClusterUnderTest) => Promise<void>,
): Promise<void> {
  for (const name of run.servers) {
    try {
      const cluster = await start(run, name, nodes);
      try {
        await body(cluster);
      } finally {
        await cluster.stop();
      }
    } catch (error) {
      recordFailure(run, what, name, 0, error);
    }
  }
}

/** Records the figures of `measure`, or its failure. Returns true if there are figures. */
export async function recorded(
  run: SectionRun,
  what: Work,
  server: Subject,
  round: number,
  measure: () => Promise<Figures>,
): Promise<boolean> {
  try {
    run.record({ ...what, server, round, figures: await measure() });
    return true;
  } catch (error) {
    recordFailure(run, what, server, round, error);
    return false;
  }
}

export function recordFailure(run: SectionRun, what: Work, server: Subject, round: number, error: unknown): void {
  const text = error instanceof Error ? error.message : String(error);
  run.record({ ...what, server, round, figures: {}, error: text });
}

/** Processor time that all members have used so far. */
export async function clusterCpuSeconds({ members }: ClusterUnderTest): Promise<number> {
  let seconds = 0;
  for (const { pid } of members) seconds += await cpuSecondsOf(pid);
  return seconds;
}

/** Rejects if `promise` has not settled within `ms`. */
export async function within<T>(ms: number, what: string, promise: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${what} took longer than ${ms} ms`)), ms);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

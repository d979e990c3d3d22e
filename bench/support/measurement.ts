/**
 * The format of the measurements stored in bench/results/, including machine details. Contains no hostnames or paths.
 */
import { cpus, release, totalmem } from 'node:os';
import { readEtcdVersion } from './etcd-binary.ts';
import type { LoadResult } from './load.ts';
import type { ServerName } from './servers.ts';

/** A workload. Parameters that do not apply are 0. */
export interface Workload {
  readonly work: string;
  readonly nodes: number;
  readonly clients: number;
  readonly valueBytes: number;
  /** Keys in the store or in one range, depending on the workload. */
  readonly keys: number;
  readonly watchers: number;
}

export interface WorkloadMetrics {
  /** Requests or delivered events per second. */
  perSecond?: number;
  p50Ms?: number;
  p99Ms?: number;
  p999Ms?: number;
  maxMs?: number;
  /** Total CPU time across all members. */
  cpuSecondsPer10k?: number;
  /** Fraction of one core. */
  generatorCpuPart?: number;
  residentBytes?: number;
  peakBytes?: number;
  diskBytes?: number;
  startSeconds?: number;
  tookSeconds?: number;
  loopP999Ms?: number;
  loopMaxMs?: number;
}

/** `generator` is the load generator alone, run against a no-op server. */
export type Subject = ServerName | 'generator';

export interface Measurement extends Workload {
  readonly server: Subject;
  readonly round: number;
  readonly figures: WorkloadMetrics;
  /** The reason the measurement failed, if it did. */
  readonly error?: string;
}

interface Machine {
  readonly cores: number;
  readonly processor: string;
  readonly memoryBytes: number;
  readonly kernel: string;
  readonly node: string;
  readonly etcd: string;
}

export interface BenchmarkResults {
  readonly startedAt: string;
  readonly tookSeconds: number;
  readonly quick: boolean;
  readonly machine: Machine;
  readonly measurements: readonly Measurement[];
}

export function createWorkload(name: string, parameters: Partial<Omit<Workload, 'work'>> = {}): Workload {
  return { work: name, nodes: 1, clients: 0, valueBytes: 0, keys: 0, watchers: 0, ...parameters };
}

/** `cpuSeconds` is the CPU time that the servers used during the run. */
export function computeMetrics(
  { perSecond, latencyMs, generatorCpuPart }: LoadResult,
  cpuSeconds?: number,
): WorkloadMetrics {
  const metrics: WorkloadMetrics = {
    perSecond,
    p50Ms: latencyMs.percentile(0.5),
    p99Ms: latencyMs.percentile(0.99),
    p999Ms: latencyMs.percentile(0.999),
    maxMs: latencyMs.maxMs,
    generatorCpuPart,
  };
  if (cpuSeconds !== undefined) metrics.cpuSecondsPer10k = (cpuSeconds / latencyMs.count) * 10_000;
  return metrics;
}

export function readMachineInfo(): Machine {
  const processors = cpus();
  return {
    cores: processors.length,
    processor: processors[0]?.model ?? 'unknown',
    memoryBytes: totalmem(),
    kernel: release().replace(/-.*/, ''),
    node: process.versions.node,
    etcd: readEtcdVersion(),
  };
}

/**
 * Runs a target once per seed, and reports the execution count and the first seeds that failed or took too long. If an
 * execution never returns, a watchdog thread prints the seed and kills the process.
 */
import { Worker } from 'node:worker_threads';
import { InputGenerator } from './generator.ts';

export interface Target {
  readonly name: string;
  /** Number of executions in a short run. */
  readonly executions: number;
  /** Number of executions in a long run, relative to the other targets. */
  readonly weight: number;
  /** Throws or rejects if the code under test misbehaves. */
  run(gen: InputGenerator): void | Promise<void>;
}

export interface Report {
  executions: number;
  /** `target:seed`, followed by the error. */
  readonly crashes: string[];
  /** `target:seed`, followed by the duration. */
  readonly hangs: string[];
  /** CPU time of the slowest execution. */
  slowestMs: number;
}

/** CPU time above which an execution counts as a hang. Under load, the same work takes several times as long. */
const HANG_THRESHOLD_MS = 5000;
/**
 * Wall-clock time after which an execution is considered stuck. The limit is generous because other processes may
 * compete for the CPU.
 */
const WATCHDOG_TIMEOUT_MS = 60_000;
/** The run stops after this many failures. */
const FAILURES_MAX = 5;

/** Runs in its own thread, because a stuck execution blocks this one. Prints the seed and kills the process. */
const WATCHDOG_SCRIPT = `
  const { workerData, parentPort } = require('node:worker_threads');
  const { name, state, limitMs } = workerData;
  let last = -1n, since = Date.now();
  setInterval(() => {
    const now = Atomics.load(state, 0);
    if (now !== last) { last = now; since = Date.now(); return; }
    if (now === 0n || Date.now() - since < limitMs) return;
    require('node:fs').writeSync(2, 'fuzz: endless: ROSTER_FUZZ_REPLAY=' + name + ':' + now + '\\n');
    process.kill(process.pid, 'SIGKILL');
  }, 100);
`;

/** Runs `target` with consecutive seeds, starting at `seed`. */
export async function fuzz(
  target: Target,
  seed: number,
  executions: number,
  hangMs = HANG_THRESHOLD_MS,
): Promise<Report> {
  const report: Report = { executions: 0, crashes: [], hangs: [], slowestMs: 0 };
  // The current seed; 0 between runs.
  const state = new BigInt64Array(new SharedArrayBuffer(8));
  const workerData = { name: target.name, state, limitMs: WATCHDOG_TIMEOUT_MS };
  const watchdog = new Worker(WATCHDOG_SCRIPT, { eval: true, workerData, stderr: false });
  try {
    for (let i = 0; i < executions && report.crashes.length + report.hangs.length < FAILURES_MAX; i++) {
      Atomics.store(state, 0, BigInt(seed + i));
      await runOnce(target, seed + i, report, hangMs);
    }
  } finally {
    Atomics.store(state, 0, 0n);
    await watchdog.terminate();
  }
  return report;
}

async function runOnce(target: Target, seed: number, report: Report, hangMs: number): Promise<void> {
  const label = `${target.name}:${seed}`;
  const startMs = performance.now();
  const cpuBefore = process.cpuUsage();
  report.executions++;
  try {
    await target.run(new InputGenerator(seed));
  } catch (error) {
    report.crashes.push(`${label}: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`);
  }
  // cpuUsage() costs more than many executions do, so measure only those that may be the slowest so far.
  if (performance.now() - startMs < report.slowestMs) return;
  const { user, system } = process.cpuUsage(cpuBefore);
  const ms = (user + system) / 1000;
  report.slowestMs = Math.max(report.slowestMs, Math.min(ms, performance.now() - startMs));
  if (ms > hangMs) report.hangs.push(`${label}: ${Math.round(ms)} ms`);
}

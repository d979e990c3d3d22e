/** Measures and limits synchronous work by CPU time, so that a starved or frozen process does not exceed a limit. */
import { createContext, Script } from 'node:vm';

/** Only a vm script can be given a timeout, which also interrupts the functions that it calls. */
let runner: { readonly script: Script; readonly globals: { work?: unknown } } | undefined;

function readCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

/** Returns a function that reads the CPU time since this call. The elapsed time caps the share of other threads. */
export function startCpuTimer(): () => number {
  const cpuMs = readCpuMs();
  const startMs = performance.now();
  return () => Math.min(performance.now() - startMs, readCpuMs() - cpuMs);
}

/**
 * Returns undefined if `work` needs more than `limitMs` of CPU time. `work` must neither block nor have side effects,
 * because it starts over if it was interrupted before it had received that much.
 */
export function runWithCpuLimit<T>(work: () => T, limitMs: number): { result: T; cpuMs: number } | undefined {
  runner ??= { script: new Script('work()'), globals: createContext({}) };
  const { script, globals } = runner;
  // The margin lets an idle host decide in one attempt.
  for (let timeout = Math.ceil(limitMs * 1.25); ; timeout *= 2) {
    // Node.js loads `performance` on first use, and leaves it undefined for good if the timeout interrupts that.
    let readTimer = startCpuTimer();
    globals.work = () => {
      readTimer = startCpuTimer();
      return { result: work(), cpuMs: readTimer() };
    };
    try {
      return script.runInContext(globals, { timeout });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
      if (readTimer() >= limitMs) return undefined;
    } finally {
      globals.work = undefined;
    }
  }
}

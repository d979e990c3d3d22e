/** Measures the CPU time of a proxy, whose workers come and go. */
import { listProcesses } from '../../lib/process/process-table.ts';
import { readPreciseCpuMs } from '../support/proc.ts';

/** Lists parents before their children, and older siblings first. */
export function listDescendants(pid: number): number[] {
  const processes = listProcesses().sort((a, b) => a.startTime - b.startTime);
  const pids = [pid];
  for (const parent of pids) pids.push(...processes.filter((each) => each.parent === parent).map((each) => each.pid));
  return pids.slice(1);
}

/** Returns a function that reads the CPU time used since this call, in ms. It omits processes that have exited. */
export async function startCpuMeter(listPids: () => readonly number[]): Promise<() => Promise<number>> {
  const sample = async (): Promise<Map<number, number>> =>
    new Map(
      await Promise.all(listPids().map(async (pid) => [pid, await readPreciseCpuMs(pid).catch(() => 0)] as const)),
    );
  const before = await sample();
  return async () =>
    [...(await sample())].reduce((sum, [pid, ms]) => sum + Math.max(0, ms - (before.get(pid) ?? 0)), 0);
}

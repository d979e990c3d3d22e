import { getPriority, setPriority } from 'node:os';
import { sleep } from '../../lib/async/wait.ts';
import { readTotalCpuSeconds } from './meter.ts';

const SAMPLE_MS = 20;
/** Like a cgroup quota period: unused CPU time carries over for at most this long. */
const PERIOD_SECONDS = 0.1;

/** Limits the combined CPU usage of the processes to `cores` while `work` runs, by suspending them as needed. */
export async function withCpuLimit(pids: readonly number[], cores: number, work: () => Promise<void>): Promise<void> {
  const done = new AbortController();
  const signal = (name: NodeJS.Signals): void => {
    for (const pid of pids) process.kill(pid, name);
  };
  const read = async (): Promise<number> => (performance.now() / 1_000) * cores - (await readTotalCpuSeconds(pids));
  const limit = async (): Promise<void> => {
    for (let [credit, previous] = [0, await read()]; !done.signal.aborted; await sleep(SAMPLE_MS)) {
      const now = await read();
      credit = Math.min(credit + now - previous, PERIOD_SECONDS * cores);
      previous = now;
      signal(credit < 0 ? 'SIGSTOP' : 'SIGCONT');
    }
    signal('SIGCONT');
  };
  // Raise this process's priority. Otherwise the agents delay it, and the members get less than their share.
  const priority = getPriority();
  setPriority(-20);
  await Promise.all([limit(), work().finally(() => done.abort())]);
  setPriority(priority);
}

import { sleep } from '../../lib/async/wait.ts';
import { readCpuSeconds } from '../support/proc.ts';

export const WAIT_TIMEOUT_MS = 300_000;
const POLL_MS = 10;
/** Exceeds the 100 ms that consul-template waits between responses for the same keys. */
const PAUSE_MS = 200;

/** Polls until `condition` is true. Rejects after five minutes with an error that includes `description`. */
export async function waitUntil(
  description: string,
  condition: () => boolean | Promise<boolean>,
  pollMs = POLL_MS,
): Promise<void> {
  const deadlineMs = performance.now() + WAIT_TIMEOUT_MS;
  while (!(await condition())) {
    if (performance.now() > deadlineMs) throw new Error(`gave up waiting for ${description}`);
    await sleep(pollMs);
  }
}

/** Waits until the process is idle, so that a change does not queue behind the previous one. */
export function waitForIdle(pid: number): Promise<void> {
  return waitUntil('an idle process', async () => {
    const before = await readCpuSeconds(pid);
    await sleep(PAUSE_MS);
    return ((await readCpuSeconds(pid)) - before) * 1000 < PAUSE_MS / 4;
  });
}

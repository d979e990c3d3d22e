import { sleep } from '../../lib/host/wait.ts';

export const WAIT_TIMEOUT_MS = 300_000;
const POLL_MS = 10;

/** Polls until `condition` is true. Rejects after five minutes with an error that includes `description`. */
export async function waitUntil(description: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + WAIT_TIMEOUT_MS;
  while (!(await condition())) {
    if (performance.now() > deadlineMs) throw new Error(`gave up waiting for ${description}`);
    await sleep(POLL_MS);
  }
}

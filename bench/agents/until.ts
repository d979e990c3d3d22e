import { sleep } from '../../lib/host/wait.ts';

export const PATIENCE_MS = 300_000;
const POLL_MS = 10;

/** Waits for `condition`. Rejects after five minutes, with a message that names `what` it has waited for. */
export async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + PATIENCE_MS;
  while (!(await condition())) {
    if (performance.now() > deadlineMs) throw new Error(`gave up waiting for ${what}`);
    await sleep(POLL_MS);
  }
}

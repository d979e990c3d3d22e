import { sleep } from '../../lib/host/wait.ts';

export const PATIENCE_MS = 300_000;
const POLL_MS = 10;

/** Polls until `condition` is true. Rejects after five minutes with an error that includes `description`. */
export async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + PATIENCE_MS;
  while (!(await condition())) {
    if (performance.now() > deadlineMs) throw new Error(`gave up waiting for ${what}`);
    await sleep(POLL_MS);
  }
}

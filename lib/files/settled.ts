/** Avoids partial reads of configuration files that another process may be writing. */
import type { Stats } from 'node:fs';
import { stat } from 'node:fs/promises';
import { sleep } from '../async/wait.ts';

/** A changed file is read after its size has been stable for this long, because editors write in several steps. */
export const SETTLE_MS = 60;
/** A file that keeps changing is read after this many waits. */
const WAITS_MAX = 10;

/** Resolves once the file has stopped changing. Rejects if it does not exist. */
export async function waitUntilSettled(path: string): Promise<Stats> {
  for (let waits = 0; ; waits++) {
    const stats = await stat(path);
    // Truncated like `Date.now()`, or a file written in this millisecond would have a negative age.
    const ageMs = Date.now() - Math.floor(stats.mtimeMs);
    // A file server's clock may be ahead.
    if (ageMs < 0 || ageMs >= SETTLE_MS || waits === WAITS_MAX) return stats;
    await sleep(SETTLE_MS - ageMs);
  }
}

/**
 * Returns whether a path is inside the hidden directories of a mounted Kubernetes ConfigMap (`..data`), which contain
 * duplicates of all files.
 */
export function isMountInternal(name: string): boolean {
  return name.split('/').some((part) => part.startsWith('..'));
}

/** Finds room for temporary files, also while the disk is full. */
import { mkdtemp, statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const MEMORY_ROOT = '/dev/shm';
/** Half of what Docker gives a container in {@link MEMORY_ROOT}. */
const FREE_BYTES_MIN = 32 * 1024 * 1024;

export type Medium = 'memory' | 'disk';

export const listScratchRoots = (preferred: Medium): string[] =>
  preferred === 'memory' ? [MEMORY_ROOT, resolve(tmpdir())] : [resolve(tmpdir()), MEMORY_ROOT];

/** Uses the other medium if the preferred one is missing, read-only or nearly full. */
export async function createScratchDir(prefix: string, preferred: Medium): Promise<string> {
  for (const root of listScratchRoots(preferred)) {
    const stats = await statfs(root).catch(() => undefined);
    if (stats === undefined || stats.bavail * stats.bsize < FREE_BYTES_MIN) continue;
    const path = await mkdtemp(join(root, prefix)).catch(() => undefined);
    if (path !== undefined) return path;
  }
  return mkdtemp(resolve(tmpdir(), prefix));
}

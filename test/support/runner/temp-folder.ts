/** Gives each test run its own temporary directory, in memory if possible, and removes it afterward. */
import { accessSync, chmodSync, constants, mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { TIER } from '../tier.ts';

const MEMORY = '/dev/shm';
const FREE_BYTES_MIN = 6 * 2 ** 30;

/** In a container, /dev/shm is usually small and mounted with `noexec`. */
function isUsable(folder: string): boolean {
  const probe = join(folder, `roster-probe-${process.pid}`);
  try {
    writeFileSync(probe, '', { mode: 0o700 });
    accessSync(probe, constants.X_OK);
    const { bavail, bsize } = statfsSync(folder);
    return bavail * bsize >= FREE_BYTES_MIN;
  } catch {
    return false;
  } finally {
    rmSync(probe, { force: true });
  }
}

export default function setup(project: TestProject): (() => void) | undefined {
  if (!project.isRootProject()) return undefined;
  // Each new member writes and syncs up to 128 MiB of log, which would stall every other test. Soak runs use the real
  // disk.
  const folder = mkdtempSync(join(TIER !== 'soak' && isUsable(MEMORY) ? MEMORY : tmpdir(), 'roster-'));
  // Some tests run programs as other users.
  chmodSync(folder, 0o1777);
  process.env.TMPDIR = folder;
  return () => rmSync(folder, { recursive: true, force: true });
}

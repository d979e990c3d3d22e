/** Gives each test run its own temporary directory, in memory if possible, and removes it afterward. */
import { accessSync, chmodSync, constants, mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { TIER } from '../tier.ts';

const SHM_DIRECTORY = '/dev/shm';
const FREE_BYTES_MIN = 6 * 2 ** 30;

/** In a container, /dev/shm is usually small and mounted with `noexec`. */
function isUsable(directory: string): boolean {
  const probe = join(directory, `roster-probe-${process.pid}`);
  try {
    writeFileSync(probe, '', { mode: 0o700 });
    accessSync(probe, constants.X_OK);
    const { bavail, bsize } = statfsSync(directory);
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
  const directory = mkdtempSync(join(TIER !== 'soak' && isUsable(SHM_DIRECTORY) ? SHM_DIRECTORY : tmpdir(), 'roster-'));
  // Some tests run programs as other users.
  chmodSync(directory, 0o1777);
  process.env.TMPDIR = directory;
  // For builds that several test files need.
  process.env.ROSTER_TEST_CACHE = mkdtempSync(join(directory, 'cache-'));
  return () => rmSync(directory, { recursive: true, force: true });
}

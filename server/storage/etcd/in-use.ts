/** Detects whether etcd is still running on a directory. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { join } from 'node:path';
import { getErrorCode } from '../disk/disk-error.ts';
import { conversionError } from './conversion-error.ts';

/** These values are the same on Linux, macOS, and the BSDs. */
const LOCK_SH = 1;
const LOCK_NB = 4;

type LockResult = 'locked' | 'in use' | { readonly failed: string };

/**
 * Takes a shared flock(2) on etcd's database, which a running etcd locks exclusively. Returns the function that releases
 * it. Throws a RosterError if etcd is running, or if the lock cannot be checked.
 */
export async function lockDatabase(root: string): Promise<() => void> {
  const path = join(root, 'member', 'snap', 'db');
  let fd: number;
  try {
    fd = fs.openSync(path, 'r');
  } catch (error) {
    throw conversionError(`cannot open the etcd database ${path}: ${getErrorCode(error) || String(error)}`);
  }
  const result = (await lockWithLibc(fd)) ?? lockWithCommand(fd);
  if (result === 'locked') return () => fs.closeSync(fd);
  fs.closeSync(fd);
  if (result === 'in use') throw etcdStillRunningError(root);
  throw conversionError(`cannot check whether etcd is running on ${root}: ${result.failed}`);
}

export function etcdStillRunningError(root: string): Error {
  return conversionError(`etcd is still running on ${root}: stop it first`);
}

/** Returns undefined if koffi is not installed or has no binary for this platform. */
async function lockWithLibc(fd: number): Promise<LockResult | undefined> {
  const koffi = process.platform === 'win32' ? undefined : await import('koffi').catch(() => undefined);
  if (koffi === undefined) return undefined;
  const flock = koffi.load(null).func('int flock(int fd, int operation)') as (fd: number, operation: number) => number;
  if (flock(fd, LOCK_SH | LOCK_NB) === 0) return 'locked';
  const code = koffi.errno();
  if (code === koffi.os.errno.EAGAIN) return 'in use';
  return { failed: `flock failed with errno ${code}; stop etcd and copy the directory to a local file system` };
}

/** The lock belongs to the inherited open file description, so it outlives flock(1). */
function lockWithCommand(fd: number): LockResult {
  const { status, error, stderr } = spawnSync('flock', ['-n', '-s', '3'], { stdio: ['ignore', 'ignore', 'pipe', fd] });
  if (error !== undefined) return { failed: 'install the flock program (util-linux) or the npm package koffi' };
  if (status === 0) return 'locked';
  const message = stderr.toString().trim();
  return status === 1 && message === '' ? 'in use' : { failed: message || `flock exited with status ${status}` };
}

/**
 * Fingerprints the files in `directories` by size and modification time. The lock alone is not enough, because
 * defragmentation replaces the file that etcd locks.
 */
export function fingerprintFiles(directories: readonly string[]): string {
  const files = directories.flatMap((directory) => fs.readdirSync(directory).map((name) => join(directory, name)));
  return files
    .map((path) => {
      const { size, mtimeMs } = fs.statSync(path);
      return `${path} ${size} ${mtimeMs}`;
    })
    .join('\n');
}

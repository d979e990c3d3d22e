/**
 * An exclusive lock on a data directory or a separate WAL directory. Other processes either wait or are rejected.
 * Ownership is determined in owner-socket.ts.
 */
import { hostname } from 'node:os';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { claimDirectory, isOwnerName, type LockHolder } from './owner-socket.ts';
import { isLockName, lockByPid } from './process-lock.ts';

/** How often a waiting process retries the lock. */
const WAIT_POLL_MS = 200;
/** How often the message about a long wait is repeated. */
const WAIT_REPORT_MS = 60_000;

export interface DirectoryLock {
  release(): void;
}

export interface DirectoryLockOptions {
  /** Describes the directory in messages. */
  readonly what: string;
  readonly warn: (message: string) => void;
  /** If set, waits until the owner exits or this signal aborts. Otherwise, a directory in use is rejected. */
  readonly wait?: AbortSignal | undefined;
  /** Called several times a second during the wait. */
  readonly onWait?: (() => void) | undefined;
  /**
   * Accepts a file system without Unix sockets, where the lock cannot exclude processes in other containers. Otherwise,
   * such a file system is rejected.
   */
  readonly allowsPidLock?: boolean;
}

/** Whether `name` is one of the directory's lock files. A PID lock file can be left over in any directory. */
export function isDirectoryLockName(name: string): boolean {
  return isOwnerName(name) || isLockName(name);
}

/**
 * Locks `directory`, which must exist. Rejects with a RosterError: FAILED_PRECONDITION names the owner or the
 * unsupported file system, and CANCELLED means that the wait was aborted.
 */
export async function lockDirectory(directory: string, options: DirectoryLockOptions): Promise<DirectoryLock> {
  const { what, wait, warn } = options;
  let reportedMs = Number.NEGATIVE_INFINITY;
  for (;;) {
    const result = await tryLock(directory, options);
    if ('release' in result) return result;
    const inUse = `the ${what} ${directory} is in use by ${describeHolder(result)}`;
    if (wait === undefined) throw otherError(GrpcStatus.FAILED_PRECONDITION, inUse);
    if (performance.now() - reportedMs > WAIT_REPORT_MS) {
      reportedMs = performance.now();
      warn(`${inUse}; waiting for it to exit`);
    }
    options.onWait?.();
    await sleep(WAIT_POLL_MS, wait);
    if (wait.aborted) throw otherError(GrpcStatus.CANCELLED, `stopped while ${inUse}`);
  }
}

async function tryLock(
  directory: string,
  { what, allowsPidLock }: DirectoryLockOptions,
): Promise<DirectoryLock | LockHolder> {
  const claim = await claimDirectory(directory);
  if (claim !== undefined) return 'holder' in claim ? claim.holder : claim;
  if (allowsPidLock !== true) {
    throw otherError(
      GrpcStatus.FAILED_PRECONDITION,
      `cannot lock the ${what} ${directory}: its file system does not support Unix sockets; move the directory to a local file system such as ext4 or XFS`,
    );
  }
  const lock = lockByPid(directory);
  return typeof lock === 'number' ? { pid: lock, host: hostname() } : lock;
}

function describeHolder({ pid, host }: LockHolder): string {
  if (pid === undefined) return 'an unresponsive process';
  if (host !== hostname()) return `process ${pid} on host ${host}`;
  return pid === process.pid ? 'this process' : `process ${pid}`;
}

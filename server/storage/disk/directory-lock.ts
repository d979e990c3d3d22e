/**
 * An exclusive lock on a data directory or a separate WAL directory. Other processes either wait or are rejected.
 * Ownership is determined in owner-socket.ts, and in process-lock.ts for version 0.1.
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
}

/** Whether `name` is one of the directory's lock files. */
export function isDirectoryLockName(name: string): boolean {
  return isOwnerName(name) || isLockName(name);
}

/**
 * Locks `directory`, which must exist. Rejects with a RosterError: FAILED_PRECONDITION names the owner, and CANCELLED
 * means that the wait was aborted.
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

async function tryLock(directory: string, { what, warn }: DirectoryLockOptions): Promise<DirectoryLock | LockHolder> {
  const claim = await claimDirectory(directory);
  if (claim !== undefined && 'holder' in claim) return claim.holder;
  let byPid: DirectoryLock | number;
  try {
    byPid = lockByPid(directory);
  } catch (error) {
    claim?.release();
    throw error;
  }
  if (typeof byPid === 'number') {
    claim?.release();
    return { pid: byPid, host: hostname() };
  }
  if (claim === undefined) {
    warn(
      `the ${what} ${directory} is on a file system without Unix socket support, so it cannot be locked against processes in other containers. Use a local file system`,
    );
  }
  const { release } = byPid;
  return {
    release() {
      release();
      claim?.release();
    },
  };
}

function describeHolder({ pid, host }: LockHolder): string {
  if (pid === undefined) return 'an unresponsive process';
  if (host !== hostname()) return `process ${pid} on host ${host}`;
  return pid === process.pid ? 'this process' : `process ${pid}`;
}

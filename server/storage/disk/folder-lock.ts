/**
 * An exclusive lock on a data directory or a separate WAL directory. Other processes either wait or are rejected.
 * Ownership is determined in owner-socket.ts, and in process-lock.ts for version 0.1.
 */
import { hostname } from 'node:os';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { sleep } from '../../../lib/host/wait.ts';
import { claimFolder, type Holder, isOwnerName } from './owner-socket.ts';
import { isLockName, lockByPid } from './process-lock.ts';

/** How often a waiting process retries the lock. */
const WAIT_POLL_MS = 200;
/** How often the message about a long wait is repeated. */
const WAIT_REPORT_MS = 60_000;

export interface FolderLock {
  release(): void;
}

export interface LockOptions {
  /** Describes the directory in messages. */
  readonly what: string;
  readonly warn: (message: string) => void;
  /** If set, waits until the owner exits or this signal aborts. Otherwise, a directory in use is rejected. */
  readonly wait?: AbortSignal | undefined;
  /** Called several times a second during the wait. */
  readonly onWait?: (() => void) | undefined;
}

/** Whether `name` is one of the directory's lock files. */
export function isFolderLockName(name: string): boolean {
  return isOwnerName(name) || isLockName(name);
}

/**
 * Locks `directory`, which must exist. Rejects with a RosterError: FAILED_PRECONDITION names the owner, and CANCELLED
 * means that the wait was aborted.
 */
export async function lockFolder(folder: string, options: LockOptions): Promise<FolderLock> {
  const { what, wait, warn } = options;
  let reportedMs = Number.NEGATIVE_INFINITY;
  for (;;) {
    const taken = await tryLock(folder, options);
    if ('release' in taken) return taken;
    const inUse = `the ${what} ${folder} is in use by ${describe(taken)}`;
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

async function tryLock(folder: string, { what, warn }: LockOptions): Promise<FolderLock | Holder> {
  const claim = await claimFolder(folder);
  if (claim !== undefined && 'holder' in claim) return claim.holder;
  let byPid: FolderLock | number;
  try {
    byPid = lockByPid(folder);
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
      `the ${what} ${folder} is on a file system without Unix socket support, so it cannot be locked against processes in other containers. Use a local file system`,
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

function describe({ pid, host }: Holder): string {
  if (pid === undefined) return 'an unresponsive process';
  if (host !== hostname()) return `process ${pid} on host ${host}`;
  return pid === process.pid ? 'this process' : `process ${pid}`;
}

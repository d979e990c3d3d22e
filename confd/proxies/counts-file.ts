/**
 * Chooses the file in which a generated nginx or Caddy logs its requests for counting. A proxy does not start if it cannot
 * open a log, so the file is used only where that is certain to work.
 */
import { accessSync, closeSync, constants, fchownSync, lstatSync, openSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { toErrorMessage } from '../../lib/log/log.ts';
import type { ProxyOptions } from './common/settings.ts';

/** The proxies' packages create these directories, and they survive a reboot. */
const PACKAGED_FILES = { nginx: '/var/log/nginx/roster-counts', caddy: '/var/lib/caddy/roster-counts' } as const;

/** In the temporary directory of a standalone proxy. */
export const COUNTS_NAME = 'counts';

export interface CountsFile {
  /** Empty if requests are not logged for counting. */
  readonly path: string;
  readonly problem?: string;
}

/** `configured` is the resource's `counts_file`. Creates nothing if `isPreview` is set. */
export function chooseCountsFile(
  { name, standalone }: ProxyOptions,
  configured: string | undefined,
  isPreview: boolean,
): CountsFile {
  if (name === 'haproxy' || configured === '') return { path: '' };
  // The temporary directory is removed on exit, and a printed configuration must stay valid.
  if (isPreview && standalone && configured === undefined) return { path: '' };
  const path = configured ?? (standalone ? join(standalone.tempDir, COUNTS_NAME) : PACKAGED_FILES[name]);
  try {
    const directory = dirname(path);
    const { mode, uid, gid } = statSync(directory);
    if (mode & constants.S_IWOTH) throw new Error(`every user can write to ${directory}`);
    if (!isPreview) accessSync(directory, constants.W_OK);
    const existing = lstatSync(path, { throwIfNoEntry: false });
    if (existing?.isFile() === false) throw new Error(`${path} is not a regular file`);
    if (name === 'nginx') assertReachable(directory);
    else {
      if (uid === 0 && path === PACKAGED_FILES.caddy) throw new Error(`${directory} does not belong to Caddy's user`);
      if (existing?.uid === 0 && uid !== 0) throw new Error(`${path} belongs to root`);
      if (existing === undefined && !isPreview) createFile(path, uid, gid);
    }
    return { path };
  } catch (error) {
    return { path: '', problem: toErrorMessage(error) };
  }
}

/** nginx's workers drop root's privileges, and would log an error for every request if they could not look for a lease. */
function assertReachable(directory: string): void {
  const { mode, uid } = statSync(directory);
  if (uid === 0 && !(mode & constants.S_IXOTH)) throw new Error(`nginx's workers cannot enter ${directory}`);
  if (directory !== dirname(directory)) assertReachable(dirname(directory));
}

/** Otherwise, `caddy validate` would create it for root, and Caddy 2.6 only with the first request. */
function createFile(path: string, uid: number, gid: number): void {
  const fd = openSync(path, 'wx', 0o600);
  try {
    if (process.geteuid?.() === 0) fchownSync(fd, uid, gid);
  } finally {
    closeSync(fd);
  }
}

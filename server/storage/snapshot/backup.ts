/**
 * `rosterctl backup`: copies a stopped member's data directory. Rejects a directory that is in use, and never
 * overwrites anything. The copy still belongs to a member of the old cluster, so it must be started with
 * --force-new-cluster.
 */
import fs from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { openDataDir } from '../disk/data-dir.ts';
import { isDirectoryLockName } from '../disk/directory-lock.ts';
import { inheritOwner } from '../disk/ownership.ts';

/** Copies `from` to `to`, which must be missing or empty. Rejects with a RosterError if the copy cannot be made. */
export async function backupDataDir(from: string, to: string): Promise<void> {
  const [source, target] = [resolve(from), resolve(to)];
  if (!fs.existsSync(join(source, 'roster.json'))) {
    throw preconditionError(`${from} is not a Roster data directory; for an etcd data directory, use etcdctl backup`);
  }
  if (fs.existsSync(target) && fs.readdirSync(target).length > 0)
    throw preconditionError(`the backup directory ${to} is not empty`);
  const dataDir = await openDataDir(source);
  try {
    fs.mkdirSync(target, { recursive: true, mode: 0o700 });
    // Follow symlinks, so that the backup includes a log stored in another directory.
    const filter = (path: string) => !isDirectoryLockName(basename(path));
    fs.cpSync(source, target, { recursive: true, dereference: true, filter });
    inheritOwner(target);
  } finally {
    dataDir.close();
  }
}

const preconditionError = (message: string) => otherError(GrpcStatus.FAILED_PRECONDITION, message);

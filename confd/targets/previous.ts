/**
 * Earlier versions of a target. `.<dest>.roster-previous` is the last accepted version, which passed the shared check
 * and the reload. It is created before a swap and kept until the new version is accepted, so that rollback is possible
 * even after a crash. `<dest>.bak` and older backups are for users and are never read.
 */
import { constants as fsConstants } from 'node:fs';
import { link, open, rename, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ignoreMissing } from '../../lib/files/file-operations.ts';
import { exists, getErrorCode, removeTarget, stageFile, swapTarget, type TargetState } from './target.ts';

/** Symlink target that indicates that there was no previous file. */
const NO_FILE = 'no-file';

function getPreviousPath(dest: string): string {
  return join(dirname(dest), `.${basename(dest)}.roster-previous`);
}

/** Stages a copy with the mode of the original, and with its owner if this process may set that. */
function stageCopy(
  dest: string,
  original: Pick<TargetState, 'mode' | 'uid' | 'gid'>,
  content: Buffer,
): Promise<string> {
  const place = { dest, mode: undefined, uid: undefined, gid: undefined };
  return stageFile(place, original, content).catch((error: unknown) => {
    if (getErrorCode(error) !== 'EPERM') throw error;
    return stageFile(place, { ...original, uid: undefined, gid: undefined }, content);
  });
}

/** Returns whether the current version has not been accepted yet. */
export function hasPreviousVersion(dest: string): Promise<boolean> {
  return exists(getPreviousPath(dest));
}

/**
 * Saves the current version, unless an older version is already saved because the current version was never accepted.
 * Durable once the directory is synced.
 */
export async function savePreviousVersion(dest: string, current: TargetState): Promise<void> {
  const path = getPreviousPath(dest);
  if (await exists(path)) return;
  if (current.content === undefined) return symlink(NO_FILE, path);
  try {
    // The target is replaced rather than modified in place, so a hard link preserves its content.
    await link(dest, path);
  } catch {
    // A bind-mounted target is overwritten in place and cannot be linked. Some file systems do not support hard links.
    await rename(await stageCopy(dest, current, current.content), path);
  }
}

/** Returns the saved content, or undefined if nothing is saved or there was no previous file. */
export async function readPreviousVersion(dest: string): Promise<Buffer | undefined> {
  try {
    const file = await open(getPreviousPath(dest), fsConstants.O_RDONLY | fsConstants.O_NOFOLLOW);
    try {
      return await file.readFile();
    } finally {
      await file.close();
    }
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT' || getErrorCode(error) === 'ELOOP') return undefined;
    throw error;
  }
}

/** Restores the saved version. Returns false if there is none. */
export async function restorePreviousVersion(dest: string): Promise<boolean> {
  try {
    const file = await open(getPreviousPath(dest), fsConstants.O_RDONLY | fsConstants.O_NOFOLLOW);
    try {
      const { mode, uid, gid } = await file.stat();
      const content = await file.readFile();
      await swapTarget(await stageCopy(dest, { mode: mode & 0o7777, uid, gid }, content), dest, content);
    } finally {
      await file.close();
    }
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT') return false;
    if (getErrorCode(error) !== 'ELOOP') throw error;
    await removeTarget(dest);
  }
  return true;
}

export async function removePreviousVersion(dest: string): Promise<void> {
  await rm(getPreviousPath(dest), { force: true });
}

/** Copies the current content to `<dest>.bak`. With a `count` above 1, older backups become `.bak.2` and so on. */
export async function createBackup(dest: string, current: TargetState, count: number): Promise<void> {
  if (current.content === undefined || count === 0) return;
  const path = (number: number) => (number === 1 ? `${dest}.bak` : `${dest}.bak.${number}`);
  for (let number = count - 1; number >= 1; number--) {
    await rename(path(number), path(number + 1)).catch(ignoreMissing);
  }
  await rename(await stageCopy(dest, current, current.content), path(1));
}

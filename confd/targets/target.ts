/**
 * File operations on a target: compare it, stage new content next to it, and swap the two. Readers see either the
 * complete old file or the complete new file.
 *
 * The staged file is `.<dest>.<16 hex digits>`. The marker `.<dest>.roster-pending` is created before the swap and
 * removed once the reload succeeds. If a crash prevents the reload, it runs at the next start. While files that change
 * together are being replaced or checked, they also have `.<dest>.roster-unchecked`, which makes the next start restore
 * them. previous.ts, confirmed.ts and rejected.ts each add one more file.
 */
import { randomBytes } from 'node:crypto';
import { constants as fsConstants, type Stats } from 'node:fs';
import { type FileHandle, mkdir, open, readlink, rm, unlink } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { fsync, selectFileOperations } from '../../lib/files/file-operations.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import { GroupCommit } from './group-commit.ts';

const { O_CREAT, O_EXCL, O_NOFOLLOW, O_RDONLY, O_WRONLY } = fsConstants;

/** A target's path, mode and owner. An undefined mode or owner keeps the existing file's value. */
export type TargetSpec = Pick<TemplateResource, 'dest' | 'mode' | 'uid' | 'gid'>;

/** The current state of the target file, compared with the desired state. */
export interface TargetState {
  /** True for a regular file with the desired content, mode and owner, or for a missing file that should not exist. */
  inSync: boolean;
  /** The current content, if it is a regular file. */
  content: Buffer | undefined;
  mode: number | undefined;
  uid: number | undefined;
  gid: number | undefined;
  /** Modification time in Unix milliseconds, or undefined if there is no regular file. */
  modifiedMs: number | undefined;
  /** A reload is pending from an earlier swap. */
  reloadPending: boolean;
}

export type FileAttributes = Pick<TargetState, 'mode' | 'uid' | 'gid'>;

export const hasAttributes = (file: FileAttributes, desired: FileAttributes): boolean =>
  (['mode', 'uid', 'gid'] as const).every((name) => desired[name] === undefined || desired[name] === file[name]);

/** Maximum number of symlinks followed from one target. */
const LINKS_MAX = 40;

export function getErrorCode(error: unknown): string | undefined {
  return (error as NodeJS.ErrnoException | undefined)?.code;
}

const MARKER_TEXTS = {
  pending: 'was replaced, and its reload command has not succeeded yet',
  unchecked: 'is being replaced, and will be restored if the renderer stops first',
};
type Marker = keyof typeof MARKER_TEXTS;

function getMarkerPath(dest: string, marker: Marker): string {
  return join(dirname(dest), `.${basename(dest)}.roster-${marker}`);
}

async function lstat(path: string): Promise<Stats | undefined> {
  return (await selectFileOperations(path)).lstat(path);
}

async function rename(from: string, to: string): Promise<void> {
  return (await selectFileOperations(to)).rename(from, to);
}

export async function exists(path: string): Promise<boolean> {
  return (await lstat(path)) !== undefined;
}

/**
 * Resolves a symlinked target so that the link is preserved. Follows only links owned by root or the current user,
 * because in a shared directory other users could point them anywhere. Any other link is replaced.
 */
export async function resolveTarget(dest: string): Promise<string> {
  let path = dest;
  for (let links = 0; links < LINKS_MAX; links++) {
    const stat = await lstat(path).catch(() => undefined);
    if (!stat?.isSymbolicLink()) return path;
    if (stat.uid !== 0 && stat.uid !== process.geteuid?.()) return path;
    path = resolve(dirname(path), await readlink(path));
  }
  throw new Error(`${dest}: too many symbolic links`);
}

export async function createParentDirectory(dest: string): Promise<void> {
  const directory = dirname(dest);
  const stat = await (await selectFileOperations(dest)).lstat(directory);
  if (!stat?.isDirectory()) await mkdir(directory, { recursive: true, mode: 0o755 });
}

/**
 * Compares the target with the `desired` content, which is undefined if the file should not exist. A symlink is not
 * followed and counts as different.
 */
export async function inspectTarget(resource: TargetSpec, desired: Buffer | undefined): Promise<TargetState> {
  const [state, reloadPending] = await Promise.all([readTarget(resource, desired), isReloadPending(resource.dest)]);
  return { ...state, reloadPending };
}

async function readTarget(
  resource: TargetSpec,
  desired: Buffer | undefined,
): Promise<Omit<TargetState, 'reloadPending'>> {
  const missing = {
    inSync: desired === undefined,
    content: undefined,
    mode: undefined,
    uid: undefined,
    gid: undefined,
    modifiedMs: undefined,
  };
  const calls = await selectFileOperations(resource.dest);
  let fd: number;
  try {
    fd = await calls.open(resource.dest, O_RDONLY | O_NOFOLLOW | fsConstants.O_NONBLOCK);
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT') return missing;
    if (getErrorCode(error) === 'ELOOP') return { ...missing, inSync: false };
    throw error;
  }
  try {
    const stat = await calls.fstat(fd);
    if (!stat.isFile()) throw new Error(`${resource.dest} is not a regular file`);
    const content = await calls.read(fd, stat);
    const mode = stat.mode & 0o7777;
    const { uid, gid, mtimeMs: modifiedMs } = stat;
    const inSync = desired !== undefined && content.equals(desired) && hasAttributes({ mode, uid, gid }, resource);
    return { inSync, content, mode, uid, gid, modifiedMs };
  } finally {
    await calls.close(fd);
  }
}

/**
 * Durably writes the new content next to the target, with its final owner and mode, and returns the path. Fails if the
 * name already exists, even as a symlink. `random` generates the name's 16 hex digits.
 */
export async function stageFile(
  resource: TargetSpec,
  current: Pick<TargetState, 'mode' | 'uid' | 'gid'>,
  content: Buffer,
  random: () => string = () => randomBytes(8).toString('hex'),
): Promise<string> {
  const path = join(dirname(resource.dest), `.${basename(resource.dest)}.${random()}`);
  const calls = await selectFileOperations(path);
  const fd = await calls.open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW, 0o600);
  try {
    const [stat] = await Promise.all([calls.fstat(fd), calls.write(fd, content)]);
    // By default, the owner of the existing file is kept, which only root can do.
    const keepOwner = process.geteuid?.() === 0;
    const uid = resource.uid ?? (keepOwner ? current.uid : undefined) ?? stat.uid;
    const gid = resource.gid ?? (keepOwner ? current.gid : undefined) ?? stat.gid;
    if (uid !== stat.uid || gid !== stat.gid) await calls.fchown(fd, uid, gid);
    await calls.fchmod(fd, resource.mode ?? current.mode ?? 0o644);
    await fsync(fd);
  } catch (error) {
    await calls.close(fd);
    await rm(path, { force: true });
    throw error;
  }
  await calls.close(fd);
  return path;
}

const directorySyncs = new GroupCommit(fsyncDirectory);

/** Makes file creations, renames and removals in a directory durable. */
export function syncDirectory(directory: string): Promise<void> {
  return directorySyncs.sync(directory);
}

async function fsyncDirectory(directory: string): Promise<void> {
  const calls = await selectFileOperations(`${directory}/.`);
  const fd = await calls.open(directory, O_RDONLY);
  try {
    await fsync(fd);
  } catch (error) {
    // Some file systems do not support fsync on a directory, and there is no alternative.
    if (getErrorCode(error) !== 'EINVAL' && getErrorCode(error) !== 'ENOTSUP') throw error;
  } finally {
    await calls.close(fd);
  }
}

type SwapSpec = TargetSpec & { readonly hasSecret?: boolean };

/** Thrown before the target has changed. */
export class ExposedSecretError extends Error {}

/**
 * Overwrites a target that cannot be replaced by a rename, such as a file that is bind-mounted into a container. This
 * is not atomic, so the content is read back to verify it.
 */
async function overwrite({ dest, mode, uid, gid, hasSecret }: SwapSpec, content: Buffer): Promise<void> {
  const file = await open(dest, fsConstants.O_RDWR | O_NOFOLLOW);
  try {
    // Tightening the mode instead could lock out the service, which often runs as another user in another container.
    if (hasSecret && mode === undefined && ((await file.stat()).mode & fsConstants.S_IROTH) !== 0) {
      throw new ExposedSecretError(
        `${dest} would contain a secret, but it is a mounted file that all users can read; run "chmod o-r" on it, ` +
          'or set mode in the template resource',
      );
    }
    // The content matters more, so ignore failures here. The caller verifies the resulting attributes.
    if (uid !== undefined || gid !== undefined) await file.chown(uid ?? -1, gid ?? -1).catch(() => {});
    if (mode !== undefined) await file.chmod(mode).catch(() => {});
    await file.write(content, 0, content.length, 0);
    await file.truncate(content.length);
    await file.sync();
    const { buffer, bytesRead } = await file.read(Buffer.alloc(content.length + 1), 0, content.length + 1, 0);
    if (!buffer.subarray(0, bytesRead).equals(content))
      throw new Error(`${dest}: the content on disk differs from what was written`);
  } finally {
    await file.close();
  }
}

/**
 * Durably replaces the target with the staged file, which is consumed. A mounted file keeps its mode and owner unless
 * `target` specifies them.
 */
export async function swapTarget(
  staged: string,
  target: string | SwapSpec,
  content: Buffer,
  move = rename,
): Promise<void> {
  const spec = typeof target === 'string' ? { dest: target, mode: undefined, uid: undefined, gid: undefined } : target;
  const { dest } = spec;
  try {
    await move(staged, dest);
  } catch (error) {
    if (getErrorCode(error) !== 'EBUSY') throw error;
    await overwrite(spec, content);
    await unlink(staged);
  }
  await syncDirectory(dirname(dest));
}

/** Durably removes the target. */
export async function removeTarget(dest: string): Promise<void> {
  await rm(dest, { force: true });
  await syncDirectory(dirname(dest));
}

export const hasMarker = (dest: string, marker: Marker): Promise<boolean> => exists(getMarkerPath(dest, marker));

export const isReloadPending = (dest: string): Promise<boolean> => hasMarker(dest, 'pending');

/** Durable after {@link syncDirectory}. */
export async function createMarker(dest: string, marker: Marker): Promise<void> {
  let file: FileHandle;
  try {
    file = await open(getMarkerPath(dest, marker), O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW, 0o600);
  } catch (error) {
    if (getErrorCode(error) === 'EEXIST') return;
    throw error;
  }
  try {
    await file.writeFile(`${basename(dest)} ${MARKER_TEXTS[marker]}.\n`);
  } finally {
    await file.close();
  }
}

export async function removeMarker(dest: string, marker: Marker): Promise<void> {
  await rm(getMarkerPath(dest, marker), { force: true });
}

export async function removeStagedFile(staged: string): Promise<void> {
  await rm(staged, { force: true });
}

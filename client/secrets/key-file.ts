/** Reads and writes key files, and rejects those that other users can access. */
import type { Stats } from 'node:fs';
import { type FileHandle, realpath, stat } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { decodeText } from '../../lib/files/decode-text.ts';
import { readSmallFile } from '../../lib/files/read-file.ts';
import { replaceFile } from '../../lib/files/replace-file.ts';
import { SecretKeys } from './secret-keys.ts';

const GROUP_READ = 0o040;
const OTHERS_READ = 0o004;
/** All group and other permission bits. */
const GROUP_OTHER_MASK = 0o077;
/** The kubelet writes the files of a Secret into a directory like `..2026_01_31_12_00_00.123456789`. */
const KUBERNETES_VOLUME = /\/\.\.\d{4}(?:_\d\d){5}\.\d+\//;
/** Secrets are mounted as symlinks that get swapped, and only polling detects that on every platform. */
export const KEY_FILE_POLL_MS = 1_000;

/** Detects key file contents passed in place of a path, which error messages must not echo. */
const KEY_LINE = /^(?:[A-Za-z0-9-]{1,32} [\w-]{43}|cipher .+)$/m;

const ERRNO_MESSAGES: Readonly<Record<string, string>> = {
  ENOENT: 'no such file',
  EACCES: 'permission denied; change the file owner to this user, or set fsGroup in Kubernetes',
  EISDIR: 'it is a directory',
};

/**
 * Platforms share a root-owned file with a service through the group bits: Kubernetes does so with `fsGroup`, and
 * systemd's `LoadCredential=` uses an ACL whose mask shows up in those bits. A Secret volume defaults to mode 0644, but
 * only its pod can access it.
 */
async function isExposed(file: string, stats: Stats): Promise<boolean> {
  const granted = stats.mode & GROUP_OTHER_MASK;
  if (process.platform === 'win32' || !stats.isFile() || granted === 0) return false;
  if (stats.uid !== 0 || (granted & ~(GROUP_READ | OTHERS_READ)) !== 0) return true;
  return (granted & OTHERS_READ) !== 0 && !KUBERNETES_VOLUME.test(await realpath(file));
}

function describeExposure({ mode, uid }: Stats): string {
  const problem = `other users can access it (mode ${(mode & 0o777).toString(8).padStart(4, '0')}); use chmod 600`;
  if (uid !== 0) return problem;
  return `${problem}, chmod 640 to let its group read it, or "defaultMode: 0440" with fsGroup in Kubernetes`;
}

async function readKeyFile(file: string): Promise<string> {
  let reason: string;
  try {
    const stats = await stat(file);
    if (stats.isCharacterDevice()) reason = 'it is a device';
    else if (await isExposed(file, stats)) reason = describeExposure(stats);
    else return decodeText(await readSmallFile(file));
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException;
    reason = ERRNO_MESSAGES[code] ?? message;
  }
  const text = KEY_LINE.test(file)
    ? 'expected the path to the key file, not its contents'
    : `cannot use the key file ${file}: ${reason}`;
  throw otherError(GrpcStatus.FAILED_PRECONDITION, text);
}

/** Rejects if the file is exposed to other users. */
export async function readSecretKeys(file: string): Promise<SecretKeys> {
  return SecretKeys.parse(await readKeyFile(file), file);
}

/** Prepends a new key, making it the active encryption key. Creates the file if it does not exist. */
export async function addSecretKey(file: string, name: string): Promise<void> {
  const existing = await stat(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw keyFileWriteError(file, error);
  });
  const text = SecretKeys.withNewKey(existing === undefined ? '' : await readKeyFile(file), file, name);
  try {
    if (existing === undefined) await replaceFile(file, text);
    else await replaceFile(await realpath(file), text, { prepare: (handle) => preserveOwnership(handle, existing) });
  } catch (error) {
    throw keyFileWriteError(file, error as Error);
  }
}

const keyFileWriteError = (file: string, { message }: Error): Error =>
  otherError(GrpcStatus.FAILED_PRECONDITION, `cannot write the key file ${file}: ${message}`);

/** The service must still be able to read the file, as its owner or through its group, after root has added a key. */
async function preserveOwnership(handle: FileHandle, { uid, gid, mode }: Stats): Promise<void> {
  if (process.geteuid?.() !== 0) return;
  await handle.chown(uid, gid);
  await handle.chmod(0o600 | (mode & GROUP_READ));
}

/** Returns a stamp that changes with the file's content, mode or owner. Call this before reading the file. */
export function readFileStamp(file: string): Promise<string> {
  return stat(file, { bigint: true }).then(
    (stats) => (stats.isFile() ? [stats.ino, stats.ctimeNs, stats.size, stats.mode].join() : 'no regular file'),
    () => 'missing',
  );
}

/** Resolves when the file's stamp changes or `signal` aborts. */
export async function waitForKeyFileChange(file: string, stamp: string, signal: AbortSignal): Promise<void> {
  while (!signal.aborted && (await readFileStamp(file)) === stamp) {
    await delay(KEY_FILE_POLL_MS, undefined, { signal, ref: false }).catch(() => {});
  }
}

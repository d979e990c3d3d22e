/** Reads and writes key files, which only their owner may read. */
import type { Stats } from 'node:fs';
import { open, readFile, realpath, rename, rm, stat } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { decodeText } from '../../core/util/decode-text.ts';
import { SecretKeys } from './secret-keys.ts';

/** Permissions of everybody but the owner. */
const OTHERS = 0o077;
/** Secrets are mounted as links that are replaced, which only polling notices everywhere. */
export const KEY_FILE_POLL_MS = 1_000;

/** Somebody has given the content of a key file as its path. Messages must not repeat it. */
const KEY_LINE = /^(?:[A-Za-z0-9-]{1,32} [\w-]{43}|cipher .+)$/m;

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file',
  EACCES: 'permission denied; make the user of this program its owner',
  EISDIR: 'it is a folder',
};

async function readText(file: string): Promise<string> {
  let reason: string;
  try {
    const stats = await stat(file);
    const isShared = process.platform !== 'win32' && stats.isFile() && (stats.mode & OTHERS) !== 0;
    if (stats.isCharacterDevice()) reason = 'it is a device';
    else if (isShared) reason = 'others have access to it; use chmod 600, or "defaultMode: 0400" in Kubernetes';
    else return decodeText(await readFile(file));
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException;
    reason = REASONS[code] ?? message;
  }
  const text = KEY_LINE.test(file)
    ? 'expected the path of the key file, not its content'
    : `cannot use the key file ${file}: ${reason}`;
  throw otherError(GrpcStatus.FAILED_PRECONDITION, text);
}

/** Rejects if others may read the file. */
export async function readSecretKeys(file: string): Promise<SecretKeys> {
  return SecretKeys.parse(await readText(file), file);
}

/** Adds a key before the others, so that it seals from now on. Creates the file if there is none. */
export async function addSecretKey(file: string, name: string): Promise<void> {
  const present = await stat(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw unwritable(file, error);
  });
  const text = SecretKeys.withNewKey(present === undefined ? '' : await readText(file), file, name);
  try {
    await replace(present === undefined ? file : await realpath(file), text, present);
  } catch (error) {
    throw unwritable(file, error as Error);
  }
}

const unwritable = (file: string, { message }: Error): Error =>
  otherError(GrpcStatus.FAILED_PRECONDITION, `cannot write the key file ${file}: ${message}`);

async function replace(path: string, text: string, present: Stats | undefined): Promise<void> {
  const temporary = `${path}.${process.pid}.new`;
  const handle = await open(temporary, 'wx', 0o600);
  try {
    try {
      await handle.writeFile(text);
      // The service that owns the file must still be able to read it after root has added a key.
      if (present !== undefined && process.geteuid?.() === 0) await handle.chown(present.uid, present.gid);
      await handle.sync();
    } finally {
      await handle.close();
    }
    await rename(temporary, path);
  } finally {
    await rm(temporary, { force: true });
  }
}

/** A text that changes with the content, mode and owner of the file. Take it before the file is read. */
export function stampOf(file: string): Promise<string> {
  return stat(file, { bigint: true }).then(
    (stats) => (stats.isFile() ? [stats.ino, stats.ctimeNs, stats.size, stats.mode].join() : 'no regular file'),
    () => 'missing',
  );
}

/** Resolves when the file has another stamp, or with `signal`. */
export async function keysChanged(file: string, stamp: string, signal: AbortSignal): Promise<void> {
  while (!signal.aborted && (await stampOf(file)) === stamp) {
    await delay(KEY_FILE_POLL_MS, undefined, { signal, ref: false }).catch(() => {});
  }
}

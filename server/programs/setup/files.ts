/** File access for the host setup commands, with operator-friendly errors. */
import { existsSync, mkdirSync, realpathSync } from 'node:fs';
import { dirname } from 'node:path';
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import { readSmallFileSync } from '../../../lib/files/read-file.ts';
import { replaceFile } from '../../../lib/files/replace-file.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';

export function setupError(message: string, cause?: unknown): RosterError {
  return otherError(GrpcStatus.FAILED_PRECONDITION, message, { cause });
}

export function fileError(action: string, path: string, error: unknown): RosterError {
  const { code } = error as NodeJS.ErrnoException;
  const isDenied = code === 'EACCES' || code === 'EPERM';
  return setupError(
    `cannot ${action} ${path}: ${isDenied ? 'permission denied; run as root' : toErrorMessage(error)}`,
    error,
  );
}

export function readAndParseFile<T>(path: string, parse: (text: string) => T): T {
  try {
    return parse(readSmallFileSync(path).toString());
  } catch (error) {
    throw fileError('read', path, error);
  }
}

/** Atomically writes a file that only its owner can read. If `path` is a symlink, replaces its target instead. */
export async function writePrivateFile(path: string, text: string): Promise<void> {
  try {
    mkdirSync(dirname(path), { recursive: true });
    await replaceFile(existsSync(path) ? realpathSync(path) : path, text);
  } catch (error) {
    throw fileError('write', path, error);
  }
}

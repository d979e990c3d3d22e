/**
 * Validates a store directory before LMDB opens it, because the library crashes on files that it cannot open. Errors
 * explain how to fix the problem.
 */
import { accessSync, closeSync, constants, mkdirSync, openSync, readSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import { requireFreeSpaceSync } from './free-space.ts';

/**
 * LMDB's two headers occupy the first two pages. Each starts with a page header of this size, followed by the magic
 * number and version.
 */
const PAGE_HEADER_BYTES = 24;
const MAGIC = 0xbeefc0de;
const DATA_VERSION = 2;
/** Offset of the page size in the header. */
const PAGE_SIZE_OFFSET = PAGE_HEADER_BYTES + 24;

/** Space required for a new store's two files. */
const NEW_STORE_BYTES = 1024 * 1024;

/** LMDB's file in the store's directory. */
export const DATA_FILE = 'data.mdb';

class UnusableStoreError extends Error {
  override name = 'UnusableStoreError';
}

/** Creates `directory` if necessary. Throws a RosterError if LMDB could not open a store there. */
export function checkStoreDirectory(directory: string): void {
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    accessSync(directory, constants.R_OK | constants.W_OK | constants.X_OK);
    for (const name of [DATA_FILE, 'lock.mdb']) {
      const file = join(directory, name);
      const stats = statSync(file, { throwIfNoEntry: false });
      if (stats === undefined || stats.size === 0) requireFreeSpaceSync(directory, NEW_STORE_BYTES);
      if (stats === undefined) continue;
      if (!stats.isFile()) throw new UnusableStoreError(`${file} is not a regular file`);
      accessSync(file, constants.R_OK | constants.W_OK);
      if (name === DATA_FILE) checkHeader(file, stats.size);
    }
  } catch (error) {
    throw openError(directory, error as Error);
  }
}

/** Creates an error that names the directory, the problem, and the fix. */
export function openError(directory: string, cause: Error): RosterError {
  return otherError(GrpcStatus.FAILED_PRECONDITION, `cannot open the store in ${directory}: ${describeCause(cause)}`, {
    cause,
  });
}

/** An empty file is left over from an interrupted creation, and LMDB reinitializes it. */
function checkHeader(file: string, size: number): void {
  if (size === 0) return;
  const advice = 'restore the file from a backup, or rename it to start with an empty store';
  const header = Buffer.alloc(PAGE_SIZE_OFFSET + 4);
  const descriptor = openSync(file, 'r');
  try {
    readSync(descriptor, header, 0, header.length, 0);
  } finally {
    closeSync(descriptor);
  }
  if (header.readUInt32LE(PAGE_HEADER_BYTES) !== MAGIC)
    throw new UnusableStoreError(`${file} is damaged or is not a Roster database; ${advice}`);
  const version = header.readUInt32LE(PAGE_HEADER_BYTES + 4) & 0xffff;
  if (version !== DATA_VERSION)
    throw new UnusableStoreError(
      `${file} has format ${version}, but this version of Roster reads format ${DATA_VERSION}; ${advice}`,
    );
  if (size < 2 * header.readUInt32LE(PAGE_SIZE_OFFSET)) throw new UnusableStoreError(`${file} is truncated; ${advice}`);
}

function describeCause(cause: Error): string {
  switch ((cause as NodeJS.ErrnoException).code) {
    case 'ENOTDIR':
    case 'EEXIST':
      return 'it is not a directory';
    case 'EACCES':
    case 'EPERM':
      return 'permission denied; the user running Roster needs read and write access';
    case 'EROFS':
      return 'the file system is read-only';
    case 'ENOSPC':
      return 'no space left on the device';
    default:
      return cause.message;
  }
}

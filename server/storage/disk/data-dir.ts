/**
 * Creates, validates, and locks the data directory, which contains `roster.json`, `member/wal`, and `member/db` or its
 * successor (db-directory.ts).
 */

import fs from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import { findDurabilityWarning, requireSupportedPlatform } from '../../../lib/host/platform.ts';
import { DbDirectory } from './db-directory.ts';
import { type DirectoryLock, type DirectoryLockOptions, isDirectoryLockName, lockDirectory } from './directory-lock.ts';
import { diskError, getErrorCode } from './disk-error.ts';
import { checkRemoteFileSystem } from './file-system.ts';
import {
  DATA_FORMAT,
  type DataDirectoryMarker,
  MARKER_FILE,
  readMarker,
  syncDirectory,
  writeMarker,
} from './marker.ts';
import { inheritOwner } from './ownership.ts';

const DIRECTORY_MODE = 0o700;

export interface DataDir {
  readonly path: string;
  /** The write-ahead log directory. */
  readonly walPath: string;
  /** The location of the database. */
  readonly db: DbDirectory;
  /** The current database directory. */
  readonly dbPath: string;
  /** The content of `roster.json`. */
  readonly marker: DataDirectoryMarker;
  /** Updates `roster.json` durably. Throws a RosterError. */
  mark(changes: Partial<DataDirectoryMarker>): void;
  /** Changes any root-created files to the directory's owner, and releases the lock. */
  close(): void;
}

export interface DataDirOptions {
  /** Called with problems that the operator should fix but that do not prevent startup. */
  readonly warn?: (message: string) => void;
  /**
   * The WAL directory. Defaults to a subdirectory of the data directory; if set, the data directory gets a symlink to
   * it.
   */
  readonly walDir?: string;
  /**
   * If set, waits for the current owner to release the directory until this signal aborts. Otherwise, a directory in
   * use is rejected.
   */
  readonly wait?: AbortSignal | undefined;
  readonly onWait?: () => void;
}

/**
 * Opens the data directory at `path`, creating it if necessary. Rejects with a RosterError if another process owns it,
 * if it is not a Roster data directory or was written by a newer version, or if access is denied.
 */
export async function openDataDir(path: string, options: DataDirOptions = {}): Promise<DataDir> {
  requireSupportedPlatform('a member');
  const root = resolve(path);
  try {
    return await open(root, options);
  } catch (error) {
    throw error instanceof RosterError || getErrorCode(error) === '' ? error : diskError('open', root, error);
  }
}

async function open(root: string, { warn = () => {}, walDir, wait, onWait }: DataDirOptions): Promise<DataDir> {
  makeDirectory(root);
  checkMode(root, warn);
  for (const warning of [checkRemoteFileSystem(root), findDurabilityWarning()])
    if (warning !== undefined) warn(warning);
  const markerPath = join(root, MARKER_FILE);
  if (readMarker(markerPath) === undefined) rejectForeignDirectory(root);
  const locks = [await lockDirectory(root, { what: 'data directory', warn, wait, onWait })];
  const walPath = join(root, 'member', 'wal');
  const release = () => {
    // The log may be a symlink to a directory with a different owner.
    for (const directory of [root, walPath]) restoreOwner(directory, warn);
    for (const lock of locks.splice(0).reverse()) lock.release();
  };
  try {
    // The previous owner may have created the marker during the wait.
    let marker = readMarker(markerPath);
    if (isPresent(walPath) && !fs.existsSync(walPath)) {
      throw preconditionError(
        `the write-ahead log for ${root} is in ${fs.readlinkSync(walPath)}, which does not exist; check that its disk is mounted`,
      );
    }
    if (walDir !== undefined) checkWalLocation(walPath, resolve(walDir));
    makeDirectory(walDir === undefined ? walPath : resolve(walDir));
    const logLock = await lockLog(root, walDir === undefined ? walPath : resolve(walDir), { warn, wait, onWait });
    if (logLock !== undefined) locks.push(logLock);
    if (walDir !== undefined) linkWalDirectory(walPath, resolve(walDir));
    const db = new DbDirectory(join(root, 'member'));
    makeDirectory(db.path);
    if (marker === undefined) {
      marker = { format: DATA_FORMAT };
      writeMarker(markerPath, marker);
    }
    return {
      path: root,
      walPath,
      db,
      get dbPath() {
        return db.path;
      },
      get marker() {
        return marker!;
      },
      mark(changes) {
        const changed = { ...marker!, ...changes };
        try {
          writeMarker(markerPath, changed);
        } catch (error) {
          throw diskError('write', markerPath, error);
        }
        marker = changed;
      },
      close: release,
    };
  } catch (error) {
    release();
    throw error;
  }
}

function restoreOwner(directory: string, warn: (message: string) => void): void {
  try {
    inheritOwner(directory);
  } catch (error) {
    warn(`cannot give the files in ${directory} to its owner: ${(error as Error).message}`);
  }
}

/**
 * Locks a log that is outside the data directory, because another data directory, such as a copy, may also point to it.
 */
function lockLog(
  root: string,
  path: string,
  options: Omit<DirectoryLockOptions, 'what'>,
): Promise<DirectoryLock | undefined> {
  const directory = fs.realpathSync(path);
  if (directory.startsWith(`${fs.realpathSync(root)}/`)) return Promise.resolve(undefined);
  const warning = checkRemoteFileSystem(directory);
  if (warning !== undefined) options.warn(warning);
  return lockDirectory(directory, { what: 'WAL directory', ...options });
}

/** Rejects a --wal-dir that differs from the log's actual location. */
function checkWalLocation(walPath: string, walDir: string): void {
  if (!isPresent(walPath)) return;
  const actual = fs.realpathSync(walPath);
  if (fs.existsSync(walDir) && fs.realpathSync(walDir) === actual) return;
  throw preconditionError(
    `--wal-dir is ${walDir}, but the log is in ${actual}. To move the log, stop the member, copy the directory, and replace ${walPath} with a symlink to the copy`,
  );
}

/** Makes `walPath` a symlink to `walDir`, so that later runs and tools find the log without the flag. */
function linkWalDirectory(walPath: string, walDir: string): void {
  if (isPresent(walPath)) return;
  // Two members writing to one log would destroy each other's entries.
  if (fs.readdirSync(walDir).some((name) => name !== 'lost+found' && !isDirectoryLockName(name))) {
    throw preconditionError(`--wal-dir ${walDir} is not empty; a new log requires its own directory`);
  }
  makeDirectory(dirname(walPath));
  fs.symlinkSync(walDir, walPath);
  syncDirectory(dirname(walPath));
}

/** Also true for a dangling symlink. */
function isPresent(path: string): boolean {
  return fs.lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** Durably creates `path` and any missing parents. */
function makeDirectory(path: string): void {
  const parent = dirname(path);
  if (fs.existsSync(path) || parent === path) return;
  makeDirectory(parent);
  try {
    fs.mkdirSync(path, DIRECTORY_MODE);
  } catch (error) {
    if (getErrorCode(error) !== 'EEXIST') throw error;
  }
  syncDirectory(parent);
}

/** Values in the store may be secrets (etcd: CVE-2020-15113). */
function checkMode(root: string, warn: (message: string) => void): void {
  const stat = fs.statSync(root);
  if (!stat.isDirectory()) throw preconditionError(`${root} is not a directory`);
  const mode = stat.mode & 0o777;
  // With fsGroup, Kubernetes sets the setgid bit and restores the pod's group access on every mount.
  const isPodGroup = (stat.mode & 0o2000) !== 0 && process.getgroups?.().includes(stat.gid) === true;
  if ((mode & (isPodGroup ? 0o007 : 0o077)) === 0) return;
  warn(
    `the data directory ${root} is accessible to other users (mode ${mode.toString(8)}); run chmod 700 ${quoteShellWord(root)}`,
  );
}

/** A directory without `roster.json` must be empty, apart from leftovers of an interrupted first startup. */
function rejectForeignDirectory(root: string): void {
  const member = join(root, 'member');
  const inMember = fs.existsSync(member) ? fs.readdirSync(member) : [];
  if (inMember.includes('snap')) {
    throw preconditionError(`${root} is an etcd data directory; convert it with roster convert or roster serve`);
  }
  // --auto-tls creates the `fixtures` directory.
  const expected = ['member', 'fixtures', `${MARKER_FILE}.tmp`, 'lost+found'];
  const isKnown = (name: string) => expected.includes(name) || isDirectoryLockName(name);
  const hasData = ['wal', 'db'].some(
    (name) => inMember.includes(name) && fs.readdirSync(join(member, name)).length > 0,
  );
  const unexpected = fs.readdirSync(root).find((name) => !isKnown(name)) ?? (hasData ? 'member' : undefined);
  if (unexpected === undefined) return;
  throw preconditionError(
    `${root} is not empty (found ${unexpected}) and is not a Roster data directory: ${MARKER_FILE} is missing`,
  );
}

function preconditionError(message: string): RosterError {
  return new RosterError('Other', GrpcStatus.FAILED_PRECONDITION, message);
}

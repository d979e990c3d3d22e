/**
 * Creates, validates, and locks the data directory, which contains `roster.json`, `member/wal`, and `member/db` or its
 * successor (db-directory.ts).
 */

import fs from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { shellWord } from '../../../core/util/shell-words.ts';
import { durabilityWarning, requireSupportedPlatform } from '../../../lib/host/platform.ts';
import { DbFolder } from './db-folder.ts';
import { diskError, systemCode } from './disk-error.ts';
import { remoteWarning } from './file-system.ts';
import { type FolderLock, isFolderLockName, type LockOptions, lockFolder } from './folder-lock.ts';
import { DATA_FORMAT, MARKER, type Marker, readMarker, syncFolder, writeMarker } from './marker.ts';
import { inheritOwner } from './ownership.ts';

const DIRECTORY_MODE = 0o700;

export interface DataDir {
  readonly path: string;
  /** The write-ahead log directory. */
  readonly walPath: string;
  /** The location of the database. */
  readonly db: DbFolder;
  /** The current database directory. */
  readonly dbPath: string;
  /** The content of `roster.json`. */
  readonly marker: Marker;
  /** Updates `roster.json` durably. Throws a RosterError. */
  mark(changes: Partial<Marker>): void;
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
    throw error instanceof RosterError || systemCode(error) === '' ? error : diskError('open', root, error);
  }
}

async function open(root: string, { warn = () => {}, walDir, wait, onWait }: DataDirOptions): Promise<DataDir> {
  makeFolder(root);
  checkMode(root, warn);
  for (const warning of [remoteWarning(root), durabilityWarning()]) if (warning !== undefined) warn(warning);
  const markerPath = join(root, MARKER);
  if (readMarker(markerPath) === undefined) refuseForeign(root);
  const locks = [await lockFolder(root, { what: 'data directory', warn, wait, onWait })];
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
      throw refusal(
        `the write-ahead log for ${root} is in ${fs.readlinkSync(walPath)}, which does not exist; check that its disk is mounted`,
      );
    }
    if (walDir !== undefined) checkPlace(walPath, resolve(walDir));
    makeFolder(walDir === undefined ? walPath : resolve(walDir));
    const logLock = await lockLog(root, walDir === undefined ? walPath : resolve(walDir), { warn, wait, onWait });
    if (logLock !== undefined) locks.push(logLock);
    if (walDir !== undefined) placeLog(walPath, resolve(walDir));
    const db = new DbFolder(join(root, 'member'));
    makeFolder(db.path);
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
function lockLog(root: string, path: string, options: Omit<LockOptions, 'what'>): Promise<FolderLock | undefined> {
  const folder = fs.realpathSync(path);
  if (folder.startsWith(`${fs.realpathSync(root)}/`)) return Promise.resolve(undefined);
  const remote = remoteWarning(folder);
  if (remote !== undefined) options.warn(remote);
  return lockFolder(folder, { what: 'WAL directory', ...options });
}

/** Rejects a --wal-dir that differs from the log's actual location. */
function checkPlace(walPath: string, walDir: string): void {
  if (!isPresent(walPath)) return;
  const actual = fs.realpathSync(walPath);
  if (fs.existsSync(walDir) && fs.realpathSync(walDir) === actual) return;
  throw refusal(
    `--wal-dir is ${walDir}, but the log is in ${actual}. To move the log, stop the member, copy the directory, and replace ${walPath} with a symlink to the copy`,
  );
}

/** Makes `walPath` a symlink to `walDir`, so that later runs and tools find the log without the flag. */
function placeLog(walPath: string, walDir: string): void {
  if (isPresent(walPath)) return;
  // Two members writing to one log would destroy each other's entries.
  if (fs.readdirSync(walDir).some((name) => name !== 'lost+found' && !isFolderLockName(name))) {
    throw refusal(`--wal-dir ${walDir} is not empty; a new log requires its own directory`);
  }
  makeFolder(dirname(walPath));
  fs.symlinkSync(walDir, walPath);
  syncFolder(dirname(walPath));
}

/** Also true for a dangling symlink. */
function isPresent(path: string): boolean {
  return fs.lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** Durably creates `path` and any missing parents. */
function makeFolder(path: string): void {
  const parent = dirname(path);
  if (fs.existsSync(path) || parent === path) return;
  makeFolder(parent);
  try {
    fs.mkdirSync(path, DIRECTORY_MODE);
  } catch (error) {
    if (systemCode(error) !== 'EEXIST') throw error;
  }
  syncFolder(parent);
}

/** Values in the store may be secrets (etcd: CVE-2020-15113). */
function checkMode(root: string, warn: (message: string) => void): void {
  const stat = fs.statSync(root);
  if (!stat.isDirectory()) throw refusal(`${root} is not a directory`);
  const mode = stat.mode & 0o777;
  // With fsGroup, Kubernetes sets the setgid bit and restores the pod's group access on every mount.
  const isPodGroup = (stat.mode & 0o2000) !== 0 && process.getgroups?.().includes(stat.gid) === true;
  if ((mode & (isPodGroup ? 0o007 : 0o077)) === 0) return;
  warn(
    `the data directory ${root} is accessible to other users (mode ${mode.toString(8)}); run chmod 700 ${shellWord(root)}`,
  );
}

/** A directory without `roster.json` must be empty, apart from leftovers of an interrupted first startup. */
function refuseForeign(root: string): void {
  const member = join(root, 'member');
  const inMember = fs.existsSync(member) ? fs.readdirSync(member) : [];
  if (inMember.includes('snap')) {
    throw refusal(`${root} is an etcd data directory; convert it with roster convert or roster serve`);
  }
  // --auto-tls creates the `fixtures` directory.
  const expected = ['member', 'fixtures', `${MARKER}.tmp`, 'lost+found'];
  const known = (name: string) => expected.includes(name) || isFolderLockName(name);
  const used = ['wal', 'db'].some((name) => inMember.includes(name) && fs.readdirSync(join(member, name)).length > 0);
  const strange = fs.readdirSync(root).find((name) => !known(name)) ?? (used ? 'member' : undefined);
  if (strange === undefined) return;
  throw refusal(`${root} is not empty (found ${strange}) and is not a Roster data directory: ${MARKER} is missing`);
}

function refusal(message: string): RosterError {
  return new RosterError('Other', GrpcStatus.FAILED_PRECONDITION, message);
}

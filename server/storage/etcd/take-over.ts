/**
 * Converts an etcd data directory to a Roster data directory in place. The member keeps its ID, keys, leases, and
 * users.
 */
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { lockDirectory } from '../disk/directory-lock.ts';
import { getErrorCode } from '../disk/disk-error.ts';
import { type BuildOptions, type BuildResult, buildFromEtcd } from './build.ts';
import { conversionError } from './conversion-error.ts';
import {
  assertNoPreservedDir,
  finishSwap,
  isEtcdDataDir,
  isSwapIncomplete,
  PRESERVED_DIR,
  removeLeftovers,
  swapDirectories,
  UNFINISHED_DIR,
} from './exchange.ts';
import { etcdStillRunningError, fingerprintFiles, lockDatabase } from './in-use.ts';
import { checkOtherMembers, type NewClusterOptions } from './other-members.ts';

export interface TakeOverOptions extends NewClusterOptions, Omit<BuildOptions, 'source' | 'check'> {
  readonly dataDir: string;
  /** See --wal-dir; '' for the data directory. */
  readonly walDir: string;
  /** See DataDirOptions. */
  readonly wait?: AbortSignal | undefined;
  readonly warn: (message: string) => void;
}

export interface TakeOverResult extends BuildResult {
  /** The directory that holds etcd's original files. */
  readonly backupDir: string;
}

/**
 * Returns undefined if the directory does not belong to etcd. Throws a RosterError, leaving the directory unchanged, if
 * it cannot be converted.
 */
export async function takeOver(options: TakeOverOptions): Promise<TakeOverResult | undefined> {
  const root = resolve(options.dataDir);
  if (!isEtcdDataDir(root) && !isSwapIncomplete(root)) return undefined;
  const lock = await lockDirectory(root, { what: 'data directory', warn: options.warn, wait: options.wait });
  try {
    if (isSwapIncomplete(root)) {
      finishSwap(root);
      return undefined;
    }
    // Another process may have converted the directory first.
    return isEtcdDataDir(root) ? await convert(root, options) : undefined;
  } finally {
    lock.release();
  }
}

/** Runs the same checks and conversion as {@link takeOver}, but in a temporary directory that is removed afterward. */
export async function dryRun(options: TakeOverOptions): Promise<BuildResult | undefined> {
  const root = resolve(options.dataDir);
  if (isSwapIncomplete(root))
    throw conversionError(`the conversion of ${root} was interrupted: start roster serve to finish it`);
  if (!isEtcdDataDir(root)) return undefined;
  assertNoPreservedDir(root);
  const temporary = makeTemporaryDirectory();
  try {
    return await buildLocked(root, join(temporary, UNFINISHED_DIR), options, () => {});
  } finally {
    fs.rmSync(temporary, { recursive: true, force: true });
  }
}

function makeTemporaryDirectory(): string {
  try {
    return fs.mkdtempSync(join(tmpdir(), 'roster-convert-'));
  } catch (error) {
    throw conversionError(
      `cannot create a directory in ${tmpdir()} (${getErrorCode(error)}): set TMPDIR to a writable directory`,
    );
  }
}

async function convert(root: string, options: TakeOverOptions): Promise<TakeOverResult> {
  assertNoPreservedDir(root);
  removeLeftovers(root);
  try {
    const built = await buildLocked(root, join(root, UNFINISHED_DIR), options, () => swapDirectories(root));
    return { ...built, backupDir: join(root, PRESERVED_DIR) };
  } catch (error) {
    fs.rmSync(join(root, UNFINISHED_DIR), { recursive: true, force: true });
    throw error;
  }
}

/** Builds the new directory at `target` and calls `finish`, while etcd is locked out. */
async function buildLocked(
  root: string,
  target: string,
  options: TakeOverOptions,
  finish: () => void,
): Promise<BuildResult> {
  const source = { wal: join(root, 'member', 'wal'), snap: join(root, 'member', 'snap') };
  if (options.walDir !== '' || !fs.existsSync(source.wal)) {
    throw conversionError(
      `the etcd write-ahead log is not in ${source.wal}. Stop etcd, copy its --wal-dir directory to that path, and start without --wal-dir`,
    );
  }
  const unlock = await lockDatabase(root);
  try {
    const fingerprint = fingerprintFiles(Object.values(source));
    const built = await buildFromEtcd(target, {
      ...options,
      source,
      check: (member) => checkOtherMembers(root, member, options),
    });
    if (fingerprintFiles(Object.values(source)) !== fingerprint) throw etcdStillRunningError(root);
    finish();
    return built;
  } finally {
    unlock();
  }
}

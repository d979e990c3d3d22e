/**
 * Converts an etcd data directory to a Roster data directory in place. The member keeps its ID, keys, leases, and
 * users.
 */
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { systemCode } from '../disk/disk-error.ts';
import { lockFolder } from '../disk/folder-lock.ts';
import { type BuildOptions, type Built, buildFromEtcd } from './build.ts';
import {
  clear,
  exchange,
  finishExchange,
  holdsEtcd,
  isHalfExchanged,
  KEPT,
  refuseKept,
  UNFINISHED,
} from './exchange.ts';
import { lockDatabase, stillRunning, traces } from './in-use.ts';
import { checkOtherMembers, type NewClusterOptions } from './other-members.ts';
import { refusal } from './refusal.ts';

export interface TakeOverOptions extends NewClusterOptions, Omit<BuildOptions, 'source' | 'check'> {
  readonly dataDir: string;
  /** See --wal-dir; '' for the data directory. */
  readonly walDir: string;
  /** See DataDirOptions. */
  readonly wait?: AbortSignal | undefined;
  readonly warn: (message: string) => void;
}

export interface TakenOver extends Built {
  /** The directory that holds etcd's original files. */
  readonly kept: string;
}

/**
 * Returns undefined if the directory does not belong to etcd. Throws a RosterError, leaving the directory unchanged, if
 * it cannot be converted.
 */
export async function takeOver(options: TakeOverOptions): Promise<TakenOver | undefined> {
  const root = resolve(options.dataDir);
  if (!holdsEtcd(root) && !isHalfExchanged(root)) return undefined;
  const lock = await lockFolder(root, { what: 'data directory', warn: options.warn, wait: options.wait });
  try {
    if (isHalfExchanged(root)) {
      finishExchange(root);
      return undefined;
    }
    // Another process may have converted the directory first.
    return holdsEtcd(root) ? await convert(root, options) : undefined;
  } finally {
    lock.release();
  }
}

/** Runs the same checks and conversion as {@link takeOver}, but in a temporary directory that is removed afterward. */
export async function dryRun(options: TakeOverOptions): Promise<Built | undefined> {
  const root = resolve(options.dataDir);
  if (isHalfExchanged(root))
    throw refusal(`the conversion of ${root} was interrupted: start roster serve to finish it`);
  if (!holdsEtcd(root)) return undefined;
  refuseKept(root);
  const temporary = makeTemporaryDirectory();
  try {
    return await buildLocked(root, join(temporary, UNFINISHED), options, () => {});
  } finally {
    fs.rmSync(temporary, { recursive: true, force: true });
  }
}

function makeTemporaryDirectory(): string {
  try {
    return fs.mkdtempSync(join(tmpdir(), 'roster-convert-'));
  } catch (error) {
    throw refusal(
      `cannot create a directory in ${tmpdir()} (${systemCode(error)}): set TMPDIR to a writable directory`,
    );
  }
}

async function convert(root: string, options: TakeOverOptions): Promise<TakenOver> {
  refuseKept(root);
  clear(root);
  try {
    const built = await buildLocked(root, join(root, UNFINISHED), options, () => exchange(root));
    return { ...built, kept: join(root, KEPT) };
  } catch (error) {
    fs.rmSync(join(root, UNFINISHED), { recursive: true, force: true });
    throw error;
  }
}

/** Builds the new directory at `target` and calls `finish`, while etcd is locked out. */
async function buildLocked(root: string, target: string, options: TakeOverOptions, finish: () => void): Promise<Built> {
  const source = { wal: join(root, 'member', 'wal'), snap: join(root, 'member', 'snap') };
  if (options.walDir !== '' || !fs.existsSync(source.wal)) {
    throw refusal(
      `the etcd write-ahead log is not in ${source.wal}. Stop etcd, copy its --wal-dir directory to that path, and start without --wal-dir`,
    );
  }
  const unlock = await lockDatabase(root);
  try {
    const before = traces(Object.values(source));
    const built = await buildFromEtcd(target, {
      ...options,
      source,
      check: (member) => checkOtherMembers(root, member, options),
    });
    if (traces(Object.values(source)) !== before) throw stillRunning(root);
    finish();
    return built;
  } finally {
    unlock();
  }
}

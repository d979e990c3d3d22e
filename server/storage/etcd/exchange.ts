/**
 * Swaps a new data directory in for etcd's, in steps that the next startup can finish after a crash. etcd's files move,
 * unmodified, to `member.etcd` next to the new files.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { MARKER_FILE, syncDirectory } from '../disk/marker.ts';
import { inheritOwner } from '../disk/ownership.ts';
import { conversionError } from './conversion-error.ts';

/** The directory that holds etcd's files after the swap. */
export const PRESERVED_DIR = 'member.etcd';
/** Names of the new directory while it is being built and once it is complete. */
export const UNFINISHED_DIR = 'roster.tmp';
const COMPLETE_DIR = 'roster.new';

/** Whether the directory contains etcd's files and not Roster's. */
export function isEtcdDataDir(root: string): boolean {
  return fs.existsSync(join(root, 'member', 'snap')) && !fs.existsSync(join(root, MARKER_FILE));
}

/** Whether a crash interrupted {@link swapDirectories} after etcd's files were moved. */
export function isSwapIncomplete(root: string): boolean {
  return fs.existsSync(join(root, COMPLETE_DIR)) && fs.existsSync(join(root, PRESERVED_DIR)) && !isEtcdDataDir(root);
}

/** Throws a RosterError if files from an earlier conversion are in the way. */
export function assertNoPreservedDir(root: string): void {
  const kept = join(root, PRESERVED_DIR);
  if (!fs.existsSync(kept)) return;
  throw conversionError(`${kept} contains etcd files from an earlier conversion; move or remove that directory first`);
}

/** Removes leftovers from an interrupted conversion. */
export function removeLeftovers(root: string): void {
  for (const name of [UNFINISHED_DIR, COMPLETE_DIR]) fs.rmSync(join(root, name), { recursive: true, force: true });
}

/** Replaces etcd's files with the new ones in UNFINISHED_DIR. */
export function swapDirectories(root: string): void {
  inheritOwner(join(root, UNFINISHED_DIR), root);
  fs.renameSync(join(root, UNFINISHED_DIR), join(root, COMPLETE_DIR));
  syncDirectory(root);
  fs.renameSync(join(root, 'member'), join(root, PRESERVED_DIR));
  syncDirectory(root);
  finishSwap(root);
}

/** Moves the marker last, because without it the directory is not recognized as a Roster data directory. */
export function finishSwap(root: string): void {
  const complete = join(root, COMPLETE_DIR);
  for (const name of ['member', MARKER_FILE]) {
    if (fs.existsSync(join(complete, name))) fs.renameSync(join(complete, name), join(root, name));
    syncDirectory(root);
  }
  fs.rmSync(complete, { recursive: true });
}

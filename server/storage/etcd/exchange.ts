/**
 * Puts a new data directory in the place of etcd's, in steps that the next start can finish. etcd's files move to
 * `member.etcd` beside the new ones, and are not changed.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { MARKER, syncFolder } from '../disk/marker.ts';
import { inheritOwner } from '../disk/ownership.ts';
import { refusal } from './refusal.ts';

/** Where the files of etcd are afterwards. */
export const KEPT = 'member.etcd';
/** The new directory while it is made, and when it is complete. */
export const UNFINISHED = 'roster.tmp';
const COMPLETE = 'roster.new';

/** Whether etcd's files are in the directory, and Roster's are not. */
export function holdsEtcd(root: string): boolean {
  return fs.existsSync(join(root, 'member', 'snap')) && !fs.existsSync(join(root, MARKER));
}

/** Whether a crash has interrupted {@link exchange} after etcd's files had moved. */
export function isHalfExchanged(root: string): boolean {
  return fs.existsSync(join(root, COMPLETE)) && fs.existsSync(join(root, KEPT)) && !holdsEtcd(root);
}

/** Throws a RosterError if the files of an earlier conversion are in the way. */
export function refuseKept(root: string): void {
  const kept = join(root, KEPT);
  if (!fs.existsSync(kept)) return;
  throw refusal(`${kept} contains etcd files from an earlier conversion; move or remove that directory first`);
}

/** Removes what an interrupted conversion has left. */
export function clear(root: string): void {
  for (const name of [UNFINISHED, COMPLETE]) fs.rmSync(join(root, name), { recursive: true, force: true });
}

/** Moves the new directory, which is in UNFINISHED, to the place of etcd's. */
export function exchange(root: string): void {
  inheritOwner(join(root, UNFINISHED), root);
  fs.renameSync(join(root, UNFINISHED), join(root, COMPLETE));
  syncFolder(root);
  fs.renameSync(join(root, 'member'), join(root, KEPT));
  syncFolder(root);
  finishExchange(root);
}

/** The marker comes last, because without it the directory is not one of Roster. */
export function finishExchange(root: string): void {
  const complete = join(root, COMPLETE);
  for (const name of ['member', MARKER]) {
    if (fs.existsSync(join(complete, name))) fs.renameSync(join(complete, name), join(root, name));
    syncFolder(root);
  }
  fs.rmSync(complete, { recursive: true });
}

/**
 * Rejects data directories that are unsafe to start from and explains how to recover. A directory that has lost log
 * entries is marked so that it is never used again, because the member could vote as if it had never acknowledged them.
 */

import fs from 'node:fs';
import { join } from 'node:path';
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import type { Inconsistency } from '../../../core/raft/inconsistency.ts';
import { shell } from '../../../core/util/shell-words.ts';
import type { Member } from '../../../core/wire/messages.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import type { Storage } from './storage.ts';

const UNUSABLE_MARKER_FILE = 'unusable';

/** Returns instructions for removing and re-adding a member. */
export function formatRejoinInstructions({ ID, name, peerURLs }: Pick<Member, 'ID' | 'name' | 'peerURLs'>): string {
  const id = ID.toString(16);
  const add = shell`rosterctl member add ${name === '' ? 'NAME' : name} --peer-urls=${peerURLs.join(',')}`;
  return `Remove this member and add it again: run \`rosterctl member remove ${id}\` and \`${add}\`, then start it with an empty --data-dir and --initial-cluster-state existing`;
}

/** Returns the error for a member that was not restored from the same snapshot as its cluster. */
export function foreignDataDirError(self: Pick<Member, 'ID' | 'name' | 'peerURLs'>, directory: string): RosterError {
  return otherError(
    GrpcStatus.FAILED_PRECONDITION,
    `the data directory ${directory} does not belong to the running cluster: you cannot restore an individual member from a snapshot. ${formatRejoinInstructions(self)}. To restore the whole cluster instead, stop all members and restore each from the same file`,
  );
}

/**
 * Throws if the flags and the data directory identify different members, because two processes with the same identity
 * could vote twice.
 */
export function assertOwnDataDir(
  { isNew, machine, identity }: Pick<Storage, 'isNew' | 'machine' | 'identity'>,
  flags: Pick<ServeFlags, 'name' | 'data-dir' | 'initial-advertise-peer-urls'>,
): void {
  const { members } = machine.membership;
  const owner = members.find(({ ID }) => ID === identity.memberId);
  const advertised = flags['initial-advertise-peer-urls'];
  const configured = members.find(
    ({ name, peerURLs }) => name === flags.name && peerURLs.some((url) => advertised.includes(url)),
  );
  if (isNew || owner === undefined || configured === undefined || configured === owner) return;
  const describe = ({ ID, name }: Member) => `${name} (${ID.toString(16)})`;
  throw otherError(
    GrpcStatus.FAILED_PRECONDITION,
    `the data directory ${flags['data-dir']} belongs to member ${describe(owner)}, but --name and the peer URLs match member ${describe(configured)}; start each member with its own --data-dir`,
  );
}

/** Returns `error` with recovery instructions appended. Marks the directory as unusable if necessary. */
export function contradictionError(
  error: RosterError,
  { kind }: Inconsistency,
  self: Pick<Member, 'ID' | 'name' | 'peerURLs'>,
  directory: string,
): RosterError {
  const remedy = {
    logWentBack: formatRejoinInstructions(self),
    unknownToLeader: `Keep ${directory} until you have confirmed that the cluster has every write. ${formatRejoinInstructions(self)}`,
    twoLeaders: 'Restart this member, and replace the member that was started from an old copy of its data',
  }[kind];
  const text = `${error.message}. ${remedy}`;
  if (kind === 'logWentBack') markUnusable(directory, text);
  return otherError(error.status, text, { cause: error });
}

function markUnusable(directory: string, text: string): void {
  const descriptor = fs.openSync(join(directory, UNUSABLE_MARKER_FILE), 'w', 0o600);
  try {
    fs.writeSync(descriptor, `${text}\n`);
    fs.fsyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

/**
 * Throws the error that an earlier run recorded in the directory, if any. `force` (--force-new-cluster) makes the
 * directory usable again, because a forced cluster does not depend on other members.
 */
export function assertUsable(directory: string, force: boolean): void {
  const marker = join(directory, UNUSABLE_MARKER_FILE);
  if (force) fs.rmSync(marker, { force: true });
  else if (fs.existsSync(marker)) throw otherError(GrpcStatus.DATA_LOSS, fs.readFileSync(marker, 'utf8').trim());
}

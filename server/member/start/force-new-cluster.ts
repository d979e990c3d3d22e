/**
 * --force-new-cluster: makes this member the sole member of its cluster after a permanent loss of quorum. Keeps all log
 * entries, because some may have been acknowledged, and appends already-committed entries that remove every other
 * member. This is a single durable write, so a crash leaves either the old cluster or the new one.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import type { NodeWal, RecoveredLog } from '../../../core/node/deps.ts';
import {
  applyConfEntry,
  ConfChange,
  ConfChangeType,
  ConfTransition,
  isJoint,
  LEAVE_JOINT,
} from '../../../core/raft/conf-change.ts';
import type { ConfState } from '../../../core/raft/messages.ts';
import { encode } from '../../../core/wire/binary.ts';
import type { Member } from '../../../core/wire/messages.ts';
import { EntryType, type HardState, type LogEntry, MemberChange } from '../../../core/wire/stored.ts';
import type { Logger } from '../../config/log.ts';
import { fromCallback } from '../../storage/disk/from-callback.ts';

/**
 * Marker file kept in the data directory while the flag stays set, so that a restart does not remove newly added
 * members.
 */
const MARKER_FILE = 'forced-new-cluster';

export interface ForceNewClusterOptions {
  readonly wal: Pick<NodeWal, 'append'>;
  readonly recovered: RecoveredLog;
  readonly applied: AppliedConf;
  readonly selfId: bigint;
  /** The data directory. */
  readonly directory: string;
  readonly log: Logger;
  /** Returns a known peer that still belongs to a healthy cluster, if there is one. */
  readonly findHealthyPeer: () => Promise<Member | undefined>;
}

/**
 * Forces a new cluster, unless an earlier run already did and the flag has stayed set since. Returns the log to resume
 * from. Throws a RosterError on failure.
 */
export async function forceNewCluster(options: ForceNewClusterOptions): Promise<RecoveredLog> {
  const { wal, recovered, applied, selfId, directory, log } = options;
  const marker = join(directory, MARKER_FILE);
  if (fs.existsSync(marker)) {
    log.warn('ignoring --force-new-cluster because it was already applied on an earlier start; remove the flag');
    return recovered;
  }
  const forced = buildForcedEntries(recovered, applied, selfId);
  if (forced instanceof RosterError) throw forced;
  const { entries, hardState } = forced ?? { entries: [], hardState: recovered.hardState };
  if (forced === undefined) log.warn('--force-new-cluster: this member is already the only member of its cluster');
  else {
    const healthyPeer = await options.findHealthyPeer();
    if (healthyPeer !== undefined) throw clusterStillHealthyError(healthyPeer);
    const removed = forced.removed.map((id) => id.toString(16));
    log.warn({ removed }, 'FORCING A NEW CLUSTER: all other members are permanently removed and must not be restarted');
    await fromCallback((done) => wal.append(entries, hardState, done));
  }
  // If the process crashes before the marker is written, the next run finds a single voter and has nothing to do.
  writeMarker(marker);
  return { ...recovered, hardState, entries: [...recovered.entries, ...entries] };
}

function clusterStillHealthyError({ name, ID, peerURLs }: Member): RosterError {
  return otherError(
    GrpcStatus.FAILED_PRECONDITION,
    `--force-new-cluster: member ${name === '' ? ID.toString(16) : name} at ${peerURLs.join(', ')} is healthy, so the cluster still has quorum; forcing a new cluster would cause a split brain. Start without the flag, or stop the other members first`,
  );
}

function writeMarker(path: string): void {
  const descriptor = fs.openSync(path, 'w', 0o600);
  try {
    fs.writeSync(descriptor, `${new Date().toISOString()}\n`);
    fs.fsyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

/** Called when the member starts without the flag, so that the flag takes effect the next time it is set. */
export function clearForcedMarker(directory: string): void {
  fs.rmSync(join(directory, MARKER_FILE), { force: true });
}

/** The configuration in the database, as of entry `index`. */
export interface AppliedConf {
  readonly index: number;
  readonly conf: ConfState;
}

export interface ForcedEntries {
  readonly entries: LogEntry[];
  readonly hardState: HardState;
  /** IDs of the removed members. */
  readonly removed: readonly bigint[];
}

/**
 * Returns the entries that make `self` the only voter, or undefined if it already is. Returns FAILED_PRECONDITION if
 * `self` is not a member, because it then has no data to keep.
 */
export function buildForcedEntries(
  log: RecoveredLog,
  applied: AppliedConf,
  self: bigint,
): ForcedEntries | undefined | RosterError {
  let conf = applied.conf;
  for (const entry of log.entries) {
    if (entry.index > applied.index && entry.type === EntryType.values.CONF_CHANGE) conf = applyConfEntry(conf, entry);
  }
  const { vote } = log.hardState ?? { vote: 0n };
  // A founding member that never reached its peers is still in term 0, which is not a valid term for an entry.
  const term = Math.max(1, log.hardState?.term ?? 0);
  const entries: LogEntry[] = [];
  const append = (change: ConfChange) => {
    const index = log.prevIndex + log.entries.length + entries.length + 1;
    const entry = { type: EntryType.values.CONF_CHANGE, term, index, data: encode(ConfChange, change) };
    entries.push(entry);
    conf = applyConfEntry(conf, entry);
  };
  if (isJoint(conf)) append(LEAVE_JOINT);
  if (conf.learners.includes(self))
    append(createSingleChange(ConfChangeType.values.ADD_VOTER, self, { id: 0n, promote: self }));
  if (!conf.voters.includes(self)) {
    return otherError(
      GrpcStatus.FAILED_PRECONDITION,
      '--force-new-cluster: this member does not belong to a cluster (it never caught up or was removed), so it has no data to start a new cluster from',
    );
  }
  const removed = [...conf.voters, ...conf.learners].filter((id) => id !== self);
  for (const id of removed) append(createSingleChange(ConfChangeType.values.REMOVE, id, { id: 0n, remove: id }));
  const last = entries.at(-1);
  if (last === undefined) return undefined;
  return { entries, hardState: { term, vote, commit: last.index }, removed };
}

function createSingleChange(type: number, node: bigint, change: MemberChange): ConfChange {
  return {
    transition: ConfTransition.values.AUTO,
    changes: [{ type: type as ConfChange['changes'][number]['type'], node }],
    context: encode(MemberChange, change),
  };
}

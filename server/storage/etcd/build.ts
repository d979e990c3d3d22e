/**
 * Builds a Roster data directory from etcd's database and log. Keys keep their revisions, and the log continues after
 * etcd's last entry. Never modifies etcd's files.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { writeAppliedState } from '../../../core/apply/applied.ts';
import { createStateMachine } from '../../../core/apply/create.ts';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { Membership } from '../../../core/membership/membership.ts';
import { createConfState } from '../../../core/raft/conf-change.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { AlarmAction, AlarmType, Member } from '../../../core/wire/messages.ts';
import { computeClusterId, type Identity } from '../../config/identity.ts';
import { openDataDir } from '../disk/data-dir.ts';
import { fromCallback } from '../disk/from-callback.ts';
import { LmdbBackend } from '../disk/lmdb-backend.ts';
import { SnapshotFile } from '../snapshot/file.ts';
import { CORRUPT_SNAPSHOT_PREFIX } from '../snapshot/format.ts';
import { commitBackend, copyRows, createLog } from '../snapshot/new-state.ts';
import { EtcdAlarms } from './alarms.ts';
import { type EtcdCluster, replayCluster } from './cluster.ts';
import { conversionError } from './conversion-error.ts';
import { type LogEntries, type LogHead, readLogEntries, readLogHead } from './log.ts';
import type { EtcdMember } from './other-members.ts';
import { type ReplayCounts, replayV3 } from './replay.ts';
import { resolveReceivedDatabasePath } from './snap-files.ts';
import { type AddedV2Keys, addV2Keys, bumpRevision, checkV2Store, type V2DropOptions } from './v2-keys.ts';
import type { ExactVersion } from './version.ts';

export interface BuildOptions extends V2DropOptions {
  readonly source: { readonly wal: string; readonly snap: string };
  /** See --etcd-version. */
  readonly etcdVersion?: ExactVersion | undefined;
  /** Throws a RosterError if this member's directory cannot become a standalone cluster. */
  readonly check: (found: EtcdMember) => Promise<void>;
  /** Progress callback, called with the number of database bytes read so far. */
  readonly onRead: (bytes: number, total: number) => void;
}

export interface BuildResult extends StateSummary {
  readonly member: EtcdMember;
  readonly identity: Identity;
  /** Number of log entries that the database did not include. */
  readonly unappliedEntries: number;
}

interface StateSummary extends AddedV2Keys, ReplayCounts {
  readonly revision: number;
  /** Number of v3 keys and leases, excluding those that represent v2 keys. */
  readonly keys: number;
  readonly leases: number;
  readonly users: number;
  readonly roles: number;
  readonly authEnabled: boolean;
  /** Whether etcd had raised the CORRUPT alarm for this member. */
  readonly isCorrupt: boolean;
}

/** The state read from etcd's directory. */
interface EtcdSource {
  readonly file: SnapshotFile;
  readonly log: LogEntries;
  readonly cluster: EtcdCluster;
  readonly member: EtcdMember;
}

/** Throws a RosterError that names the file if one of etcd's files is damaged. */
export async function buildFromEtcd(path: string, options: BuildOptions): Promise<BuildResult> {
  const { source, onRead } = options;
  const head = await readLogHead(source.wal);
  let database = join(source.snap, 'db');
  let file: SnapshotFile | undefined;
  try {
    file = await SnapshotFile.open(database, { allowDatabase: true, onRead });
    const received = resolveReceivedDatabasePath(source.snap, head.snapshot);
    if (file.facts.index < head.snapshot.index && fs.existsSync(received)) {
      await file.close();
      database = received;
      file = await SnapshotFile.open(database, { allowDatabase: true, onRead });
    }
    if (file.facts.index < head.snapshot.index) {
      const reason = `it ends at entry ${file.facts.index}, but the log continues after entry ${head.snapshot.index}`;
      throw otherError(GrpcStatus.DATA_LOSS, `the etcd database is damaged: ${database}: ${reason}`);
    }
    return await buildDataDir(path, file, head, options);
  } catch (error) {
    if (!(error instanceof RosterError && error.message.startsWith(CORRUPT_SNAPSHOT_PREFIX))) throw error;
    const cause = error.message.slice(CORRUPT_SNAPSHOT_PREFIX.length);
    throw otherError(GrpcStatus.DATA_LOSS, `the etcd database is damaged: ${database}: ${cause}`, { cause: error });
  } finally {
    await file?.close();
  }
}

async function buildDataDir(
  path: string,
  file: SnapshotFile,
  head: LogHead,
  options: BuildOptions,
): Promise<BuildResult> {
  const { wal, snap } = options.source;
  const { memberId, snapshot } = head;
  const log = await readLogEntries(wal, snapshot, file.facts.index);
  const cluster = replayCluster({ file, snapDir: snap, snapshot, entries: log.entries }, options.etcdVersion);
  const { currentMembers } = cluster.members;
  const member: EtcdMember = {
    self: { ...(currentMembers.get(memberId) ?? createDefaultMessage(Member)), ID: memberId, isLearner: false },
    others: [...currentMembers.values()].filter(({ ID }) => ID !== memberId),
    removed: !currentMembers.has(memberId),
    wasLearner: currentMembers.get(memberId)?.isLearner === true,
    // A follower may apply committed entries before it has written them to its log.
    index: Math.max(1, log.last.index, file.facts.index),
    term: Math.max(1, log.last.term, file.facts.term),
  };
  await options.check(member);
  checkV2Store(cluster.v2, options);
  // A member of a larger cluster starts a new cluster, which needs a new ID so that it is not mistaken for the old one.
  const isSameCluster = member.others.length === 0 && !member.removed;
  const identity = { memberId, clusterId: isSameCluster ? head.clusterId : computeClusterId([memberId]) };
  const dataDir = await openDataDir(path);
  try {
    const backend = new LmdbBackend({ directory: dataDir.dbPath });
    let added: StateSummary & { index: number };
    try {
      await copyRows(file, backend);
      added = await addState(backend, { file, log, cluster, member }, options);
    } finally {
      await fromCallback((done) => backend.close(done));
    }
    const { index, ...rest } = added;
    await createLog(dataDir.walPath, identity, { index, term: Math.max(member.term, head.highestTerm) });
    return { member, identity, unappliedEntries: Math.max(0, log.last.index - file.facts.index), ...rest };
  } finally {
    dataDir.close();
  }
}

/** Adds the member, the entries that the database lacks, and the v2 keys. `index` is the last applied entry. */
async function addState(
  backend: LmdbBackend,
  source: EtcdSource,
  options: V2DropOptions,
): Promise<StateSummary & { index: number }> {
  const { file, log, cluster, member } = source;
  const { v2 } = cluster;
  new Membership(backend).bootstrap([member.self]);
  writeAppliedState(backend, {
    index: log.last.index > file.facts.index ? file.facts.index : member.index,
    term: Math.max(log.appliedTerm, file.facts.term),
    conf: createConfState([member.self.ID]),
    release: '',
  });
  let machine = await restoreMachine(backend);
  const alarms = new EtcdAlarms(file.database);
  const v3 = await replayV3(machine, log.entries, alarms, cluster.version, member.self.ID);
  checkRoles(machine);
  const counts = collectCounts(machine);
  // v2 clients remember indexes, which are revisions from now on.
  if (v2.hasClientWrites && v2.index > machine.store.revision) {
    await fromCallback((done) => machine.commit(done));
    bumpRevision(backend, v2.index);
    machine = await restoreMachine(backend);
  }
  const added = await addV2Keys(machine, v2, options);
  const { revision } = machine.store;
  for (const alarm of alarms.activeAlarms) {
    machine.alarms.apply({ ...alarm, action: AlarmAction.values.ACTIVATE, automatic: true }, revision);
  }
  for (const { ID } of member.others) machine.alarms.clearMemberAlarms(ID);
  await fromCallback((done) => machine.commit(done));
  const replayed = v3.replayed + cluster.replayed;
  const rejected = v3.rejected + cluster.rejected;
  const isCorrupt = alarms.activeAlarms.some(
    ({ alarm, memberID }) => alarm === AlarmType.values.CORRUPT && memberID === member.self.ID,
  );
  return { ...counts, ...added, isCorrupt, index: machine.appliedIndex, revision, replayed, rejected };
}

async function restoreMachine(backend: LmdbBackend): Promise<StateMachine> {
  await commitBackend(backend);
  const machine = createStateMachine({ backend, clock: { nowMs: () => 0 } });
  for (const _ of machine.restore()) await nextTurn();
  return machine;
}

/** Older etcd versions store a permission with an empty start key but ignore it. In Roster it would grant access. */
function checkRoles({ auth }: StateMachine): void {
  for (const name of auth.roleNames()) {
    if (!auth.role(name)!.keyPermission.some(({ key, range_end }) => key === '' && range_end !== '')) continue;
    throw conversionError(
      `role ${name} has a permission with an empty start key, which grants nothing in etcd but would grant access in Roster. Revoke the permission or delete the role in etcd first`,
    );
  }
}

function collectCounts({ store, lessor, auth }: StateMachine) {
  return {
    keys: store.keyCount,
    leases: lessor.size,
    users: auth.userNames().length,
    roles: auth.roleNames().length,
    authEnabled: auth.enabled,
  };
}

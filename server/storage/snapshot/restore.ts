/**
 * Restores a snapshot into a data directory for a member of a new cluster. Keys, leases, users, and roles come from the
 * snapshot and its archive; the members, IDs, and log are new. An interrupted restore leaves nothing that could be mistaken for a data
 * directory. Does not need a running server.
 */
import fs from 'node:fs';
import { join, resolve } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { writeAppliedState } from '../../../core/apply/applied.ts';
import { createStateMachine } from '../../../core/apply/create.ts';
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import { Membership } from '../../../core/membership/membership.ts';
import { Authors } from '../../../core/mvcc/authors.ts';
import type { Backend } from '../../../core/mvcc/backend.ts';
import { scheduleCompaction } from '../../../core/mvcc/compaction.ts';
import { createConfState } from '../../../core/raft/conf-change.ts';
import type { Identity } from '../../config/identity.ts';
import { computeClusterId } from '../../config/identity.ts';
import { type InitialFlags, resolveInitialMembers } from '../../config/initial-cluster.ts';
import { openDataDir } from '../disk/data-dir.ts';
import { fromCallback } from '../disk/from-callback.ts';
import { LmdbBackend } from '../disk/lmdb-backend.ts';
import { inheritOwner } from '../disk/ownership.ts';
import type { AccessHistory } from './access-archive.ts';
import type { ArchivedChanges } from './change-archive.ts';
import { SnapshotFile } from './file.ts';
import type { SnapshotFacts } from './format.ts';
import { COMMIT_BYTES, commitBackend, copyRows, createLog } from './new-state.ts';
import { replayChanges } from './replay.ts';
import { replayAccess } from './replay-access.ts';

export interface RestoreOptions extends InitialFlags {
  readonly file: string;
  /** Created if it does not exist; otherwise it must be empty. */
  readonly dataDir: string;
  /** The WAL directory, which must also be new or empty. Defaults to a subdirectory of the data directory. */
  readonly walDir?: string | undefined;
  readonly skipHashCheck: boolean;
  /**
   * Amount to add to the revision; all earlier revisions are then compacted. Through watches and caches, clients may
   * have seen revisions newer than the snapshot, and those numbers must never be reused. 0 continues from the
   * snapshot's revision.
   */
  readonly bumpRevision: number;
  /** Returns the changes to apply on top of the snapshot, all after its `revision`. */
  readonly changesAfter?: (revision: number) => AsyncIterable<ArchivedChanges>;
  /** Returns the users, roles and credentials that were archived after the snapshot. */
  readonly readAccess?: () => Promise<AccessHistory | undefined>;
  /** See SnapshotFileOptions. */
  readonly onRead?: ((bytes: number, total: number) => void) | undefined;
}

export interface RestoreResult {
  readonly identity: Identity;
  readonly revision: number;
  /** The origin of the snapshot. */
  readonly facts: SnapshotFacts;
  /** Up to when revocations are known, and the changes that were undone. Undefined if only the snapshot is known. */
  readonly access: { readonly knownUntilMs: number; readonly undone: readonly string[] } | undefined;
}

type VerifiedState = Pick<RestoreResult, 'revision' | 'access'>;

/** The restored state's log position. No member will ever request this entry, because all members start with it. */
const INITIAL_LOG_POSITION = { index: 1, term: 1, release: '' } as const;
const TEMPORARY_DIR = 'restore.tmp';
/** Throws a RosterError if the snapshot or directory is unusable, and a UsageError if the flags conflict. */
export async function restoreSnapshot(options: RestoreOptions): Promise<RestoreResult> {
  const { members, self } = resolveInitialMembers(options);
  const identity = { memberId: self.id, clusterId: computeClusterId(members.map(({ id }) => id)) };
  const target = resolve(options.dataDir);
  const file = await SnapshotFile.open(options.file, options);
  try {
    const cleanups = [claimEmptyDirectory(target, 'data-dir')];
    try {
      if (options.walDir !== undefined) cleanups.push(claimEmptyDirectory(resolve(options.walDir), 'wal-dir'));
      const temporary = join(target, TEMPORARY_DIR);
      const restored = await buildDataDir(temporary, file, options, identity);
      inheritOwner(temporary, target);
      moveIntoPlace(temporary, target);
      return { identity, ...restored, facts: file.facts };
    } catch (error) {
      for (const cleanup of cleanups) cleanup();
      throw error;
    }
  } finally {
    await file.close();
  }
}

/**
 * Creates the directory, or checks that it is empty apart from `lost+found`. Returns a function that reverts it to its
 * original state.
 */
function claimEmptyDirectory(path: string, flag: string): () => void {
  if (!fs.existsSync(path)) {
    fs.mkdirSync(path, { recursive: true, mode: 0o700 });
    return () => fs.rmSync(path, { recursive: true, force: true });
  }
  const listEntries = () => fs.readdirSync(path).filter((name) => name !== 'lost+found');
  if (!fs.statSync(path).isDirectory() || listEntries().length > 0) {
    throw preconditionError(
      `${flag} "${path}" not empty or could not be read: restore the snapshot into a new or empty directory`,
    );
  }
  return () => {
    for (const name of listEntries()) fs.rmSync(join(path, name), { recursive: true, force: true });
  };
}

async function buildDataDir(
  path: string,
  file: SnapshotFile,
  options: RestoreOptions,
  identity: Identity,
): Promise<VerifiedState> {
  const { walDir } = options;
  const dataDir = await openDataDir(path, walDir === undefined ? {} : { walDir });
  try {
    const backend = new LmdbBackend({ directory: dataDir.dbPath });
    try {
      const copied = await copyRows(file, backend);
      const added = await addChanges(backend, options.changesAfter?.(copied));
      const history = await options.readAccess?.();
      const replay = history && replayAccess(backend, history);
      writeCluster(backend, options, formatOrigin(file.facts, options.bumpRevision, added, replay?.checksum));
      await commitBackend(backend);
      const revision = await verifyState(backend);
      if (options.bumpRevision > 0) {
        scheduleCompaction(backend, revision + options.bumpRevision);
        await commitBackend(backend);
      }
      await createLog(dataDir.walPath, identity, INITIAL_LOG_POSITION);
      const access = history && replay && { knownUntilMs: history.latest.timeMs, undone: replay.undone };
      return { revision: revision + options.bumpRevision, access };
    } finally {
      await fromCallback((done) => backend.close(done));
    }
  } finally {
    dataDir.close();
  }
}

/** Returns the last revision added, or 0 if there were none. */
async function addChanges(backend: Backend, archive: AsyncIterable<ArchivedChanges> | undefined): Promise<number> {
  const authors = new Authors(backend);
  let revision = 0;
  let bytes = 0;
  for await (const changes of archive ?? []) {
    ({ revision } = changes);
    bytes += replayChanges(backend, authors, changes);
    if (bytes < COMMIT_BYTES) continue;
    bytes = 0;
    authors.flush();
    await commitBackend(backend);
  }
  authors.flush();
  return revision;
}

/** Writes the same rows on every member of the new cluster, so that all start with the same state at the same index. */
function writeCluster(backend: Backend, flags: InitialFlags, origin: string): void {
  const { members } = resolveInitialMembers(flags);
  const sorted = members
    .map(({ id, name, peerUrls }) => ({
      ID: id,
      name,
      peerURLs: [...peerUrls],
      clientURLs: [],
      isLearner: false,
    }))
    .sort((a, b) => (a.ID < b.ID ? -1 : 1));
  new Membership(backend).bootstrap(sorted, origin);
  writeAppliedState(backend, { ...INITIAL_LOG_POSITION, conf: createConfState(sorted.map(({ ID }) => ID)) });
}

/**
 * Builds the {@link Membership.origin} value, which reveals that a member restored on its own does not belong to the
 * running cluster.
 */
function formatOrigin(
  { cluster_id, index, term }: SnapshotFacts,
  bumpRevision: number,
  added: number,
  accessChecksum: number | undefined,
): string {
  const archived = [added || undefined, accessChecksum?.toString(16)].filter((part) => part !== undefined);
  return [cluster_id.toString(16), term, index, bumpRevision, ...archived].join('-');
}

/** Loads the whole state as startup would, and returns its revision. Throws a RosterError if the state is inconsistent. */
async function verifyState(backend: Backend): Promise<number> {
  const machine = createStateMachine({ backend, clock: { nowMs: () => 0 } });
  for (const _ of machine.restore()) await nextTurn();
  return machine.store.revision;
}

/** Moves the marker file last, because without it the directory is not recognized as a data directory. */
function moveIntoPlace(temporary: string, target: string): void {
  const names = fs.readdirSync(temporary).sort((a, b) => Number(a.endsWith('.json')) - Number(b.endsWith('.json')));
  for (const name of names) fs.renameSync(join(temporary, name), join(target, name));
  fs.rmdirSync(temporary);
  const descriptor = fs.openSync(target, 'r');
  try {
    fs.fsyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

function preconditionError(message: string): RosterError {
  return otherError(GrpcStatus.FAILED_PRECONDITION, message);
}

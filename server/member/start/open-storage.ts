/**
 * Opens a data directory: locks it, restores the state, and recovers the log. The work is time-sliced so that loading a
 * large store does not block the event loop. The state is restored first; the log must then either continue from that
 * state or, if the state came from a snapshot, be reset to it.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { createStateMachine, type StateMachineLimits } from '../../../core/apply/create.ts';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { type OpenLog, openForState, recoverForState } from '../../../core/log/after-snapshot.ts';
import { toDamageError } from '../../../core/log/damage.ts';
import { parseSegmentNumber } from '../../../core/log/format.ts';
import { createWal } from '../../../core/log/open.ts';
import type { Wal } from '../../../core/log/wal.ts';
import type { RecoveredLog } from '../../../core/node/deps.ts';
import type { Identity } from '../../config/identity.ts';
import type { Logger } from '../../config/log.ts';
import { formatReAddInstructions, replaceDamagedLog } from '../../storage/disk/damaged-log.ts';
import { type DataDir, openDataDir } from '../../storage/disk/data-dir.ts';
import { DiskSpace } from '../../storage/disk/disk-space.ts';
import { fromCallback } from '../../storage/disk/from-callback.ts';
import { DATA_FILE } from '../../storage/disk/lmdb-check.ts';
import { LmdbStaging } from '../../storage/disk/lmdb-staging.ts';
import { LogFiles } from '../../storage/disk/log-files.ts';
import type { Measurements } from '../measurements/measurements.ts';
import type { Bootstrap } from './bootstrap.ts';
import { clearForcedMarker, forceNewCluster } from './force-new-cluster.ts';
import { assertUsable } from './rejoin.ts';
import type { Storage } from './storage.ts';
import { clearIncompleteBootstrap, writeBootstrap } from './write-bootstrap.ts';

/** Startup work yields after this long so that signal handlers and timers can run. */
const SLICE_MS = 10;
/** Interval between progress messages. */
const PROGRESS_INTERVAL_MS = 2000;

export interface StorageOptions {
  dataDir: string;
  /** See --wal-dir; '' or absent for the data directory. */
  walDir?: string;
  /** See DataDirOptions. */
  wait?: AbortSignal | undefined;
  /**
   * Returns the identity of a new member. Called only for a new directory; afterward the stored identity wins, as in
   * etcd.
   */
  bootstrap: () => Promise<Bootstrap>;
  /** The initial members of the cluster; undefined if unknown. */
  founders: (identity: Identity) => Bootstrap | undefined;
  /** See force-new-cluster.ts. */
  forceNewCluster: boolean;
  /** Persisted if this run bootstraps a new cluster. */
  hasInitialRetention?: boolean;
  /** Lets a sole voter with a corrupt or missing log resume from the database. See damaged-log.ts. */
  acceptDataLoss?: boolean;
  /** Whether the member at these peer URLs belongs to a healthy cluster. */
  isHealthy?: (peerUrls: readonly string[]) => Promise<boolean>;
  limits: Partial<StateMachineLimits>;
  clock: { nowMs(): number };
  log: Logger;
  /** Records disk latency. */
  measurements?: Measurements;
  /** Called every few seconds while a large store is loading. */
  onProgress?: (status: string) => void;
}

/** Throws a RosterError if the directory is locked, is corrupt, or does not belong to this member. */
export async function openStorage(options: StorageOptions): Promise<Storage> {
  const { log, measurements } = options;
  const dataDir = await openDataDir(options.dataDir, {
    warn: (message) => log.warn(message),
    wait: options.wait,
    onWait: () => options.onProgress?.('waiting for another process to release the data directory'),
    ...(options.walDir === undefined || options.walDir === '' ? {} : { walDir: options.walDir }),
  });
  let staging: LmdbStaging | undefined;
  try {
    assertUsable(dataDir.path, options.forceNewCluster);
    const backends = new LmdbStaging({
      folder: dataDir.db,
      onCommit: (ms) => measurements?.backendCommit.observe(ms),
      warn: (error) => log.warn({ error }, 'cannot remove an old database; will retry on the next start'),
    });
    staging = backends;
    const { clock, limits } = options;
    const machine = createStateMachine({ backend: backends.first, staging: backends, clock, limits });
    const disk = new LogFiles(dataDir.walPath, {
      onWrite: (ms, bytes) => measurements?.recordWalWrite(ms, bytes),
      companion: () => join(dataDir.dbPath, DATA_FILE),
    });
    if (!disk.list().some((name) => parseSegmentNumber(name) !== undefined)) clearIncompleteBootstrap(backends.first);
    await runInSlices(machine.restore(), (rows) => {
      log.info({ rows }, 'loading the store');
      options.onProgress?.(`loading the store: ${rows} rows`);
    });
    const opened = await openLog(disk, machine, dataDir, options);
    persistIdentity(dataDir, opened.identity, log);
    // A joining member has no voters yet and must skip this: as leader, it would delete history that its cluster is
    // meant to keep.
    if (options.hasInitialRetention && opened.isNew && machine.confState.voters.length > 0) {
      dataDir.mark({ hasInitialRetention: true });
    }
    return {
      directory: dataDir.path,
      machine,
      ...opened,
      hasInitialRetention: dataDir.marker.hasInitialRetention === true,
      space: new DiskSpace({
        databasePath: () => dataDir.dbPath,
        databases: backends,
        logPath: dataDir.walPath,
        wal: opened.wal,
        log,
      }),
      stopWaitingForSpace: () => backends.stopWaitingForRoom(),
      recovered: await applyForceNewCluster(opened, machine, dataDir.path, options),
      async close() {
        if (disk.lostFile?.startsWith(dataDir.walPath)) await flushAfterLogLoss(machine, dataDir, log);
        await fromCallback((done) => disk.close(done));
        await backends.close();
        dataDir.close();
      },
    };
  } catch (error) {
    await staging?.close();
    dataDir.close();
    throw error;
  }
}

async function openLog(
  disk: LogFiles,
  machine: StateMachine,
  { marker }: DataDir,
  { bootstrap, founders, acceptDataLoss = false, log, onProgress }: StorageOptions,
): Promise<Pick<Storage, 'wal' | 'recovered' | 'identity' | 'isNew'>> {
  const { appliedIndex, snapshotMark } = machine;
  const read = (mark: typeof snapshotMark) =>
    runInSlices(recoverForState(disk, { appliedIndex }, mark), (progress) => {
      log.info(progress, 'reading the write-ahead log');
      onProgress?.('reading the write-ahead log');
    });
  let found = await read(snapshotMark);
  if (found.kind === 'damaged') {
    const { identity, completeAt } = marker;
    await replaceDamagedLog({ disk, damage: found, machine, identity, completeAt, acceptLoss: acceptDataLoss, log });
    // The new log starts right after the state, whether or not that state came from a snapshot.
    found = await read(undefined);
  }
  if (found.kind === 'damaged') throw toDamageError(found);
  if (found.kind === 'empty') {
    const initial = await bootstrap();
    await writeBootstrap(machine, initial);
    const { identity } = initial;
    const owner = { ...identity, nonce: randomBytes(8).readBigUInt64BE() };
    const wal = await fromCallback<Wal>((done) => createWal(disk, found, owner, {}, done));
    const recovered = { hardState: undefined, prevIndex: 0, prevTerm: 0, entries: [] };
    return { wal, recovered, identity, isNew: true };
  }
  if (found.torn) log.info('discarded an incomplete, unacknowledged write from before the last shutdown');
  const { identity } = found;
  if (machine.membership.members.length === 0) await writeBootstrap(machine, recoverFounders(identity, founders, log));
  const { wal, start } = await fromCallback<OpenLog>((done) => openForState(disk, found, {}, done));
  if (found.resetTo !== undefined) log.info({ ...found.resetTo }, 'resuming the log from the last installed snapshot');
  if (snapshotMark !== undefined) machine.installed();
  return { wal, recovered: start, identity, isNew: false };
}

/** Recovers the founding members when the database is empty or missing but the log still has the full history. */
function recoverFounders(identity: Identity, founders: StorageOptions['founders'], log: Logger): Bootstrap {
  const initial = founders(identity);
  if (initial === undefined)
    throw otherError(
      GrpcStatus.FAILED_PRECONDITION,
      `the database is missing. ${formatReAddInstructions(identity.memberId)}`,
    );
  log.warn('the database is missing; rebuilding it from the write-ahead log, which has the full history');
  return initial;
}

/**
 * Stores the identity so that a lost log can be recreated. Also clears `completeAt`, because the next entry may exist
 * only in the log.
 */
function persistIdentity(dataDir: DataDir, { memberId, clusterId }: Identity, log: Logger): void {
  const { identity, completeAt } = dataDir.marker;
  if (identity?.memberId === memberId && identity.clusterId === clusterId && completeAt === undefined) return;
  try {
    dataDir.mark({ identity: { memberId, clusterId }, completeAt: undefined });
  } catch (error) {
    if (completeAt !== undefined) throw error;
    log.warn({ error }, 'cannot record the member ID in the data directory; will retry on the next start');
  }
}

/**
 * Handles a log that was deleted while the member was running: its entries are still in memory, so flush them to the
 * database.
 */
async function flushAfterLogLoss(machine: StateMachine, dataDir: DataDir, log: Logger): Promise<void> {
  if (machine.snapshotMark !== undefined) return;
  try {
    await fromCallback((done) => machine.commit(done));
    dataDir.mark({ completeAt: machine.appliedIndex });
    log.info({ index: machine.appliedIndex }, 'all acknowledged writes are saved in the database; restart the member');
  } catch (error) {
    log.error({ error }, 'cannot flush the database; writes acknowledged in the last few seconds may be lost');
  }
}

/** Applies --force-new-cluster if it is set, and returns the log to resume from. */
async function applyForceNewCluster(
  { wal, recovered, identity, isNew }: Pick<Storage, 'wal' | 'recovered' | 'identity' | 'isNew'>,
  machine: StateMachine,
  directory: string,
  { forceNewCluster: isRequested, log, isHealthy = async () => false }: StorageOptions,
): Promise<RecoveredLog> {
  if (!isRequested || isNew) {
    clearForcedMarker(directory);
    return recovered;
  }
  const applied = { index: machine.appliedIndex, conf: machine.confState };
  const self = identity.memberId;
  const findWorking = async () => {
    const others = machine.membership.members.filter(({ ID }) => ID !== self);
    const healthy = await Promise.all(others.map(({ peerURLs }) => isHealthy(peerURLs)));
    return others.find((_, i) => healthy[i]);
  };
  return forceNewCluster({ wal, recovered, applied, selfId: self, directory, log, findHealthyPeer: findWorking });
}

/** Runs a generator to completion without blocking the event loop. */
async function runInSlices<Progress, Result>(
  steps: Generator<Progress, Result>,
  report: (progress: Progress) => void,
): Promise<Result> {
  let sliceStartMs = performance.now();
  let reportedMs = sliceStartMs;
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    const nowMs = performance.now();
    if (nowMs - reportedMs > PROGRESS_INTERVAL_MS) {
      reportedMs = nowMs;
      report(step.value);
    }
    if (nowMs - sliceStartMs > SLICE_MS) {
      await nextTurn();
      sliceStartMs = performance.now();
    }
  }
}

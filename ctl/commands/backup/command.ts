/**
 * The `backup` command: saves verified snapshots to a directory, once or on a schedule, and prunes old snapshots. With
 * --archive, it also saves the changes between snapshots.
 */
import { mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Command } from 'commander';
import { getEndpointSet } from '../../../client/etcd/client.ts';
import { JOIN_FILE_HELP } from '../../../client/flags/join-file.ts';
import type { FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { RosterError } from '../../../core/errors.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { BACKUP_REPORT_KEY, serializeBackupReport } from '../../../model/backup-report.ts';
import { type DirectoryLock, lockDirectory } from '../../../server/storage/disk/directory-lock.ts';
import { formatBackupPath, listBackupFiles } from '../../../server/storage/snapshot/backup-directory.ts';
import { readSnapshotStatus } from '../../../server/storage/snapshot/status.ts';
import { LISTEN_FLAG, withMonitor } from '../../connection/monitor.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { receiveSnapshot } from '../../etcdctl/v3/receive-snapshot.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { humanizeBytes } from '../../output/text.ts';
import { AccessArchiver } from './access-archiver.ts';
import { ChangeArchiver } from './archiver.ts';
import { applyJoinFile, type BackupJoinFlags } from './join.ts';

interface BackupFlags extends BackupJoinFlags {
  /** `every` and `keepFor` are in milliseconds. */
  every?: number;
  keep?: number;
  keepFor?: number;
  archive?: boolean;
  report?: boolean;
  listen?: string;
}

const DAY_MS = 24 * 3_600_000;
const INTERVAL_MS_MIN = 1_000;
/** Delay before retrying a failed snapshot, capped at the --every interval. */
const RETRY_MS = 60_000;
/** Matches the temporary file of an in-progress snapshot. */
const PARTIAL_SNAPSHOT_PATTERN = /^\.snapshot-\d+\.part$/;

export function addBackupCommand(program: Command, context: Context): void {
  program
    .command('backup [args...]')
    .usage('<directory> [options]')
    .description('Saves verified snapshots to a directory and prunes old snapshots')
    .option(
      '--every <duration>',
      'keep running and save a snapshot at this interval, such as 6h or 1d',
      createDurationParser('every'),
    )
    .option('--keep <n>', 'number of snapshots to keep (default: all)', createIntegerParser('keep'))
    .option(
      '--keep-for <duration>',
      'delete snapshots older than this, such as 30d (default: never)',
      createDurationParser('keep-for'),
    )
    .option('--archive', 'also archive every change, for point-in-time recovery (requires --every)')
    .option('--report', 'record each backup in the store, for doctor and the backup age alert')
    .option(...LISTEN_FLAG)
    .option('--join-file <file>', `${JOIN_FILE_HELP} (or set ETCDCTL_JOIN_FILE)`)
    .option('--state-dir <dir>', 'directory for the host credential of --join-file (default: $STATE_DIRECTORY)')
    .option('--no-learn-members', 'with --join-file, do not fall back to other members when no endpoint is reachable')
    .addHelpText(
      'after',
      `
The newest snapshot is always kept.

Examples:
  $ rosterctl backup /backups --keep 7
  $ rosterctl backup /backups --every 6h --keep 28 --archive
  $ rosterctl snapshot restore /backups --until 2026-01-31T12:00:00Z \\
      --data-dir /var/lib/roster

To copy the data directory of a stopped member:
  $ rosterctl backup --data-dir DIR --backup-dir DIR`,
    )
    .action((args: string[], flags: BackupFlags) => backup(context, args, { ...program.opts(), ...flags }));
}

function createDurationParser(flag: string): (text: string) => number {
  return (text) => {
    const ms = parseDuration(text);
    if (ms !== undefined && ms >= INTERVAL_MS_MIN) return ms;
    throw new CommandError(
      `invalid argument "${text}" for "--${flag}" flag: expected a duration of at least 1s, such as 6h or 30d`,
    );
  };
}

async function backup(context: Context, args: readonly string[], flags: BackupFlags): Promise<void> {
  if (args.length !== 1) throw new CommandError('backup requires exactly one directory', Exit.BAD_ARGUMENTS);
  if (flags.archive === true && flags.every === undefined) {
    throw new CommandError('--archive requires --every', Exit.BAD_ARGUMENTS);
  }
  if (flags.listen !== undefined && flags.archive !== true) {
    throw new CommandError('--listen requires --archive', Exit.BAD_ARGUMENTS);
  }
  if (flags.keep !== undefined && flags.keep < 1)
    throw new CommandError('--keep must be at least 1', Exit.BAD_ARGUMENTS);
  applyJoinFile(context, flags);
  const directory = args[0]!;
  const lock = await openBackupDirectory(directory);
  try {
    await withMonitor(context, 'archiver', flags.listen, (tracker) => runBackups(context, directory, flags, tracker));
  } finally {
    lock.release();
  }
}

/** Creates the directory if needed and locks it, because concurrent runs would delete each other's files. */
async function openBackupDirectory(directory: string): Promise<DirectoryLock> {
  let lock: DirectoryLock | undefined;
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    // Backups often live on file systems without socket support, where the lock is only effective within one host.
    lock = await lockDirectory(directory, { what: 'backup directory', warn: () => {}, allowsPidLock: true });
    await removeStalePartialSnapshots(directory);
    return lock;
  } catch (error) {
    lock?.release();
    const { message } = error as Error;
    throw new CommandError(error instanceof RosterError ? message : `cannot use ${directory}: ${message}`);
  }
}

async function runBackups(
  context: Context,
  directory: string,
  flags: BackupFlags,
  tracker: FreshnessTracker,
): Promise<void> {
  if (flags.every === undefined) {
    await takeSnapshot(context, directory);
    await prune(context, directory, flags);
    if (flags.report) await reportBackup(context);
    // The background poll may not have finished yet.
    await getEndpointSet(context.client).refreshMembers();
    return;
  }
  const archiver = flags.archive === true ? new ChangeArchiver(context, directory, tracker) : undefined;
  const archived = archiver?.run();
  // Start archiving before the first snapshot so that there is no gap between them.
  await archiver?.started;
  if (archiver?.gapSignal.aborted !== true) await printNextSnapshotTime(context, directory, flags.every);
  const access = archiver && new AccessArchiver(context, directory, tracker, () => archiver.isSameHistory());
  const scheduled = runSchedule(context, directory, { ...flags, every: flags.every }, archiver, access);
  await Promise.all([scheduled, archived, access?.run()]);
  context.exitCode = Exit.OK;
}

/** Prints when the next snapshot is due, because a recent snapshot can delay it by days. */
async function printNextSnapshotTime(context: Context, directory: string, everyMs: number): Promise<void> {
  const last = (await listBackupFiles(directory, 'snapshot')).at(-1);
  if (last === undefined || last.timeMs + everyMs <= Date.now()) return;
  const due = new Date(last.timeMs + everyMs).toISOString().replace(/\.\d+/, '');
  context.print(`the newest snapshot is ${basename(last.path)}; the next one is due at ${due}`);
}

/** Runs until interrupted. */
async function runSchedule(
  context: Context,
  directory: string,
  flags: BackupFlags & { every: number },
  archiver: ChangeArchiver | undefined,
  access: AccessArchiver | undefined,
): Promise<void> {
  const { signal } = context.io;
  while (!signal.aborted) {
    const last = (await listBackupFiles(directory, 'snapshot')).at(-1);
    const remainingMs = last === undefined ? 0 : last.timeMs + flags.every - Date.now();
    if (remainingMs > 0 && archiver?.gapSignal.aborted !== true) {
      const wakeSignal = archiver === undefined ? signal : AbortSignal.any([signal, archiver.gapSignal]);
      // Timers are limited to about 24 days.
      await sleep(Math.min(remainingMs, DAY_MS), wakeSignal);
      continue;
    }
    try {
      const save = () => takeSnapshot(context, directory);
      await (archiver?.withSnapshot(save) ?? save());
      access?.rotate();
      await prune(context, directory, flags);
      if (flags.report) await reportBackup(context);
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof RosterError || error instanceof CommandError)) throw error;
      const retryMs = Math.min(RETRY_MS, flags.every);
      context.warn(`cannot save a snapshot: ${error.message}; retrying in ${retryMs / 1000} seconds`);
      await sleep(retryMs, signal);
    }
  }
}

/** Returns the snapshot's revision. The file is renamed into place only after it has been read back and verified. */
async function takeSnapshot(context: Context, backupDirectory: string): Promise<number> {
  const part = join(backupDirectory, `.snapshot-${process.pid}.part`);
  let revision = 0;
  await receiveSnapshot(context, part, async () => {
    // File names have one-second resolution. Round up so that every change in the snapshot predates its timestamp.
    const timeMs = Math.ceil(Date.now() / 1000) * 1000;
    const bar = new ProgressBar(context.io.stderr, 'verifying');
    const status = await readSnapshotStatus(part, (done, total) => bar.show(done, total)).finally(() => bar.end());
    ({ revision } = status);
    const path = formatBackupPath(backupDirectory, 'snapshot', timeMs, revision);
    await rename(part, path);
    const directory = await open(backupDirectory, 'r');
    try {
      await directory.sync();
    } finally {
      await directory.close();
    }
    context.print(`saved ${basename(path)}: revision ${revision}, ${humanizeBytes(status.totalBytes)}`);
  });
  return revision;
}

/** A cluster that rejects writes can still be backed up, so a failure is only a warning. */
async function reportBackup(context: Context): Promise<void> {
  try {
    await context.client.put(BACKUP_REPORT_KEY, serializeBackupReport({ savedMs: Date.now() }), context.call);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    context.warn(`the snapshot was saved, but cannot be reported in ${BACKUP_REPORT_KEY}: ${error.message}`);
  }
}

/**
 * Deletes snapshots beyond --keep or older than --keep-for, along with archive files that no remaining snapshot needs.
 */
async function prune(context: Context, directory: string, { keep, keepFor }: BackupFlags): Promise<void> {
  const snapshots = await listBackupFiles(directory, 'snapshot');
  const excess = keep === undefined ? 0 : snapshots.length - keep;
  const cutoffMs = keepFor === undefined ? 0 : Date.now() - keepFor;
  const old = snapshots.slice(0, -1).filter(({ timeMs }, i) => i < excess || timeMs < cutoffMs);
  const oldest = snapshots.find((file) => !old.includes(file));
  const changes = await listBackupFiles(directory, 'changes');
  const obsolete = changes.filter(
    (_, i) => (changes[i + 1]?.revision ?? Number.POSITIVE_INFINITY) <= (oldest?.revision ?? 0),
  );
  const access = (await listBackupFiles(directory, 'access')).filter(({ timeMs }) => timeMs < (oldest?.timeMs ?? 0));
  for (const { path } of [...old, ...obsolete, ...access]) await rm(path, { force: true });
  if (old.length > 0) context.print(`deleted ${old.map(({ path }) => basename(path)).join(', ')}`);
}

/** Removes partial snapshots left behind by killed runs. */
async function removeStalePartialSnapshots(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    const path = join(directory, name);
    if (PARTIAL_SNAPSHOT_PATTERN.test(name) && (await stat(path)).mtimeMs < Date.now() - DAY_MS)
      await rm(path, { force: true });
  }
}

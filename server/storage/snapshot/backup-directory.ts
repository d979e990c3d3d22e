/**
 * The directory that `rosterctl backup` writes to: snapshots, and files with the changes between them. File names
 * contain the time and revision, so that they sort by age.
 */
import { mkdir, readdir, rename } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { SnapshotFile } from './file.ts';

export interface BackupFile {
  path: string;
  /** When a snapshot was completed, or when an archive file was started. */
  timeMs: number;
  /** For a snapshot, its last revision. For an archive file, the revision at which it starts. */
  revision: number;
}

type BackupKind = 'snapshot' | 'changes' | 'access';

/** `snapshot-20260131T120000Z-1234.db`, `changes-20260131T120000Z-1234.log`, `access-20260131T120000Z-1234.log` */
const NAME_PATTERNS: Readonly<Record<BackupKind, RegExp>> = {
  snapshot: /^snapshot-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\dZ)-(\d+)\.db$/,
  changes: /^changes-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\dZ)-(\d+)\.log$/,
  access: /^access-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\dZ)-(\d+)\.log$/,
};

export function formatBackupPath(directory: string, kind: BackupKind, timeMs: number, revision: number): string {
  return join(directory, `${kind}-${formatTime(timeMs)}-${revision}.${kind === 'snapshot' ? 'db' : 'log'}`);
}

const formatTime = (timeMs: number): string => new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, '');

/**
 * Moves all archive files, and the snapshots completed by `untilMs`, into a new subdirectory that is itself a backup
 * directory. Returns its path.
 */
export async function archiveBackups(directory: string, untilMs = Date.now()): Promise<string> {
  const target = join(directory, `before-reset-${formatTime(Date.now())}`);
  await mkdir(target, { recursive: true, mode: 0o700 });
  // Timestamps in file names are rounded up to whole seconds.
  const snapshots = (await listBackupFiles(directory, 'snapshot')).filter(({ timeMs }) => timeMs < untilMs + 1_000);
  const access = await listBackupFiles(directory, 'access');
  // Move the changes files last, so that the reset is detected again after a crash.
  for (const { path } of [...snapshots, ...access, ...(await listBackupFiles(directory, 'changes'))]) {
    await rename(path, join(target, basename(path)));
  }
  return target;
}

/** Lists the files of one kind, oldest first. */
export async function listBackupFiles(directory: string, kind: BackupKind): Promise<BackupFile[]> {
  const files = (await readdir(directory)).flatMap((name): BackupFile[] => {
    const parts = NAME_PATTERNS[kind].exec(name);
    if (parts === null) return [];
    const [, year, month, dayAndHour, minute, second, revision] = parts;
    const timeMs = Date.parse(`${year}-${month}-${dayAndHour}:${minute}:${second}`);
    return [{ path: join(directory, name), timeMs, revision: Number(revision) }];
  });
  return files.sort((a, b) => a.timeMs - b.timeMs || a.revision - b.revision);
}

/**
 * Returns the newest snapshot completed by `untilMs` that has a valid hash. Calls `onDamaged` for each corrupt snapshot
 * that it skips. Throws a RosterError if there is no valid snapshot.
 */
export async function findLatestValidSnapshot(
  directory: string,
  untilMs: number,
  onDamaged: (path: string, error: RosterError) => void,
): Promise<BackupFile> {
  const files = (await listBackupFiles(directory, 'snapshot')).filter(({ timeMs }) => timeMs <= untilMs);
  for (const file of files.reverse()) {
    try {
      await (await SnapshotFile.open(file.path)).close();
      return file;
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      onDamaged(file.path, error);
    }
  }
  const until = untilMs === Number.POSITIVE_INFINITY ? '' : ` from before ${new Date(untilMs).toISOString()}`;
  throw otherError(GrpcStatus.NOT_FOUND, `${directory} contains no valid snapshot${until}`);
}

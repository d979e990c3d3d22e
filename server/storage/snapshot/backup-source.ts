/** Selects what to restore from a `rosterctl backup` directory: a snapshot and the changes after it. */
import { stat } from 'node:fs/promises';
import { readAccessHistory } from './access-archive.ts';
import { findLatestValidSnapshot, listBackupFiles } from './backup-directory.ts';
import { readArchivedChanges } from './change-archive.ts';
import type { RestoreOptions } from './restore.ts';

export interface BackupSource extends Pick<RestoreOptions, 'file' | 'changesAfter' | 'readAccess'> {
  /** Messages for the operator. The list is complete only after the restore. */
  readonly notes: string[];
}

/**
 * Returns undefined if `path` is not a directory. Throws a RosterError if the directory has no valid snapshot from
 * before `untilMs`.
 */
export async function resolveBackupSource(path: string, untilMs: number): Promise<BackupSource | undefined> {
  const found = await stat(path).catch(() => undefined);
  if (found?.isDirectory() !== true) return undefined;
  const notes: string[] = [];
  const { path: file, timeMs } = await findLatestValidSnapshot(path, untilMs, (damaged, { message }) => {
    notes.push(`skipped ${damaged}: ${message}`);
  });
  const source = { file, notes, readAccess: () => readAccessHistory(path, timeMs, untilMs) };
  if ((await listBackupFiles(path, 'changes')).length === 0) return source;
  return { ...source, changesAfter: (revision) => readChangesWithNote(path, revision, untilMs, notes) };
}

async function* readChangesWithNote(
  path: string,
  after: number,
  untilMs: number,
  notes: string[],
): ReturnType<typeof readArchivedChanges> {
  let count = 0;
  let timeMs = 0;
  for await (const changes of readArchivedChanges(path, after, untilMs)) {
    if (changes.events.length > 0) count++;
    timeMs = changes.time_ms;
    yield changes;
  }
  if (timeMs > 0)
    notes.push(
      `replayed ${count} archived ${count === 1 ? 'revision' : 'revisions'}, up to ${new Date(timeMs).toISOString()}`,
    );
}

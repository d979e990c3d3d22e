/** The changes to keys between two snapshots, as written by `rosterctl backup --archive`. */
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { AuthorRecord } from '../../../core/wire/history.ts';
import { Event } from '../../../core/wire/messages.ts';
import { counter, type Decoded, message, repeated, revision, sub } from '../../../core/wire/schema.ts';
import { listBackupFiles } from './backup-directory.ts';
import { frameRecord, readRecordFile } from './record-file.ts';

/**
 * All changes in one revision. A record without events confirms that there were no other changes up to that revision.
 */
export const ArchivedChanges = message('roster.ArchivedChanges', {
  /** Wall-clock time at which the writer received the changes. */
  time_ms: counter(1),
  revision: revision(2),
  events: repeated(sub(3, () => Event)),
  /** Absent if unknown. */
  author: sub(4, () => AuthorRecord),
});
export type ArchivedChanges = Decoded<typeof ArchivedChanges>;

export function encodeArchiveRecord(changes: ArchivedChanges): Uint8Array {
  return frameRecord(encode(ArchivedChanges, changes));
}

export async function* readArchiveFile(path: string): AsyncGenerator<ArchivedChanges, void> {
  for await (const body of readRecordFile(path)) yield decode(ArchivedChanges, body);
}

/**
 * Yields the changes after revision `after` and up to `untilMs` from all files in a directory. Throws a RosterError if
 * there is a gap.
 */
export async function* readArchivedChanges(
  directory: string,
  after: number,
  untilMs: number,
): AsyncGenerator<ArchivedChanges, void> {
  const files = await listBackupFiles(directory, 'changes');
  let reached = after;
  let timeMs = 0;
  for (const [i, { path, revision }] of files.entries()) {
    // Skip this file if the next one starts before the first revision needed.
    if ((files[i + 1]?.revision ?? Number.POSITIVE_INFINITY) <= after) continue;
    // The first record only marks when the file was started.
    for await (const changes of readArchiveFile(path)) {
      if (changes.time_ms > untilMs) return;
      if (revision > reached) throw missingRevisionsError(directory, reached, revision, timeMs);
      if (changes.revision <= reached) continue;
      reached = changes.revision;
      timeMs = changes.time_ms;
      yield changes;
    }
  }
}

/** `reachedMs` is the time of the last change before the gap, or 0 if there is none. */
function missingRevisionsError(directory: string, reached: number, next: number, reachedMs: number): Error {
  const remedy =
    reachedMs === 0
      ? 'restore to a later point in time'
      : `use --until ${new Date(reachedMs).toISOString()} to restore to the last point before the gap`;
  const text = `${directory} is missing revisions ${reached + 1} to ${next}; ${remedy}`;
  return otherError(GrpcStatus.DATA_LOSS, text);
}

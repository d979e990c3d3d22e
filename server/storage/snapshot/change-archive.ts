/**
 * The changes between two snapshots, as written by `rosterctl backup --archive`. A file is a sequence of records, each
 * with a length and checksum. Reading stops at the first incomplete record, because the writer may have been killed.
 */
import { createReadStream } from 'node:fs';
import { crc32 } from 'node:zlib';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { AuthorRecord } from '../../../core/wire/history.ts';
import { Event } from '../../../core/wire/messages.ts';
import { counter, type Decoded, message, repeated, revision, sub } from '../../../core/wire/schema.ts';
import { listBackupFiles } from './backup-directory.ts';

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

/** Length and checksum. */
const PREFIX_BYTES = 8;
/** Larger than any transaction. */
const RECORD_BYTES_MAX = 256 * 1024 * 1024;
const READ_BYTES = 1024 * 1024;

export function encodeArchiveRecord(changes: ArchivedChanges): Uint8Array {
  const body = encode(ArchivedChanges, changes);
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(body.length, 0);
  prefix.writeUInt32BE(crc32(body), 4);
  return Buffer.concat([prefix, body]);
}

export async function* readArchiveFile(path: string): AsyncGenerator<ArchivedChanges, void> {
  let buffered: Buffer = Buffer.alloc(0);
  for await (const chunk of createReadStream(path, { highWaterMark: READ_BYTES }) as AsyncIterable<Buffer>) {
    buffered = buffered.length === 0 ? chunk : Buffer.concat([buffered, chunk]);
    let at = 0;
    while (buffered.length - at >= PREFIX_BYTES) {
      const end = at + PREFIX_BYTES + buffered.readUInt32BE(at);
      if (end - at > RECORD_BYTES_MAX) return;
      if (end > buffered.length) break;
      const body = buffered.subarray(at + PREFIX_BYTES, end);
      if (crc32(body) !== buffered.readUInt32BE(at + 4)) return;
      yield decode(ArchivedChanges, body);
      at = end;
    }
    buffered = buffered.subarray(at);
  }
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

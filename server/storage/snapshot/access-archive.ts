/**
 * The changes to users, roles and credentials, as written by `rosterctl backup --archive`. They have no revision, so
 * they have files of their own. A file's first record holds all rows, and each later record holds what has changed.
 *
 * A file that is named with a snapshot's time or a later one was started after that snapshot was complete. Only such
 * files are applied to the snapshot, so a restore never replaces rows with older ones.
 */
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { type ByteString, bytesEqual } from '../../../core/util/bytes.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { AccessRow } from '../../../core/wire/credentials.ts';
import { counter, key, message, repeated, sub } from '../../../core/wire/schema.ts';
import { listBackupFiles } from './backup-directory.ts';
import { frameRecord, readRecordFile } from './record-file.ts';

const ACCESS_FORMAT = 1;

/** Maps the names of rows to their values. */
export type AccessRows = ReadonlyMap<ByteString, Uint8Array>;

export interface AccessState {
  readonly rows: AccessRows;
  /** Wall-clock time at which the writer read the rows. */
  readonly timeMs: number;
}

export interface AccessHistory {
  /** The state at the requested time. Undefined if the archive starts later. */
  readonly requested: AccessState | undefined;
  readonly latest: AccessState;
}

/** A record without changes confirms that there were none up to its time. */
const ArchivedAccess = message('roster.ArchivedAccess', {
  format: counter(1),
  time_ms: counter(2),
  rows: repeated(sub(3, () => AccessRow)),
  deleted: repeated(key(4)),
});

export function encodeAccessRecord(previous: AccessRows, { rows, timeMs }: AccessState): Uint8Array {
  const changed = [...rows].filter(([name, value]) => !hasRow(previous, name, value));
  return frameRecord(
    encode(ArchivedAccess, {
      format: ACCESS_FORMAT,
      time_ms: timeMs,
      rows: changed.map(([name, value]) => ({ name, value })),
      deleted: [...previous.keys()].filter((name) => !rows.has(name)),
    }),
  );
}

export function hasRow(rows: AccessRows, name: ByteString, value: Uint8Array): boolean {
  const found = rows.get(name);
  return found !== undefined && bytesEqual(found, value);
}

/** Returns undefined if nothing was archived after the snapshot. Throws a RosterError for an unknown format. */
export async function readAccessHistory(
  directory: string,
  snapshotMs: number,
  untilMs: number,
): Promise<AccessHistory | undefined> {
  let latest: AccessState | undefined;
  let requested: AccessState | undefined;
  let isPastRequested = false;
  for (const { path, timeMs } of await listBackupFiles(directory, 'access')) {
    if (timeMs < snapshotMs) continue;
    const rows = new Map<ByteString, Uint8Array>();
    for await (const body of readRecordFile(path)) {
      const record = decode(ArchivedAccess, body);
      if (record.format !== ACCESS_FORMAT) throw unknownFormatError(path, record.format);
      if (record.time_ms > untilMs && !isPastRequested) {
        isPastRequested = true;
        requested = latest && { ...latest, rows: new Map(latest.rows) };
      }
      for (const { name, value } of record.rows) rows.set(name, value);
      for (const name of record.deleted) rows.delete(name);
      latest = { rows, timeMs: record.time_ms };
    }
  }
  return latest && { requested: isPastRequested ? requested : latest, latest };
}

function unknownFormatError(path: string, format: number): Error {
  const text = `${path} has format ${format}, but this version of Roster reads only format ${ACCESS_FORMAT}`;
  return otherError(GrpcStatus.FAILED_PRECONDITION, text);
}

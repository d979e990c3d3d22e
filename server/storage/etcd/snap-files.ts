/** The files in etcd's `member/snap`: databases and v2 store snapshots. */
import fs from 'node:fs';
import { join } from 'node:path';
import { RosterError } from '../../../core/errors.ts';
import { crc32c } from '../../../core/util/crc32.ts';
import { decode } from '../../../core/wire/binary.ts';
import type { EntryId } from './log.ts';
import { SnapshotContent, SnapshotEnvelope } from './messages.ts';
import { damaged } from './wal-records.ts';

/** Returns the path of a database received from the leader. etcd renames it to `db`, unless it stops first. */
export function receivedDatabasePath(folder: string, { index }: EntryId): string {
  return join(folder, `${hex(index)}.snap.db`);
}

export function v2SnapshotPath(folder: string, { index, term }: EntryId): string {
  return join(folder, `${hex(term)}-${hex(index)}.snap`);
}

/** Returns the v2 store as JSON. Throws a RosterError if the file is missing or damaged. */
export function readV2Snapshot(path: string): string {
  if (!fs.existsSync(path)) throw damaged(path, 'the log refers to this snapshot file, but the file is missing');
  try {
    const { crc, data } = decode(SnapshotEnvelope, fs.readFileSync(path));
    if (crc32c(data, 0) === crc) return Buffer.from(decode(SnapshotContent, data).data).toString();
  } catch (error) {
    if (error instanceof RosterError) throw damaged(path, error.message);
    throw error;
  }
  throw damaged(path, 'checksum mismatch');
}

function hex(number: number): string {
  return number.toString(16).padStart(16, '0');
}

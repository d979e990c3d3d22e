/** The files in etcd's `member/snap`: databases and v2 store snapshots. */
import fs from 'node:fs';
import { join } from 'node:path';
import { RosterError } from '../../../core/errors.ts';
import { crc32c } from '../../../core/util/crc32.ts';
import { decode } from '../../../core/wire/binary.ts';
import type { EntryId } from './log.ts';
import { SnapshotContent, SnapshotEnvelope } from './messages.ts';
import { corruptLogError } from './wal-records.ts';

/** Returns the path of a database received from the leader. etcd renames it to `db`, unless it stops first. */
export function resolveReceivedDatabasePath(directory: string, { index }: EntryId): string {
  return join(directory, `${toPaddedHex(index)}.snap.db`);
}

export function resolveV2SnapshotPath(directory: string, { index, term }: EntryId): string {
  return join(directory, `${toPaddedHex(term)}-${toPaddedHex(index)}.snap`);
}

/** Returns the v2 store as JSON. Throws a RosterError if the file is missing or damaged. */
export function readV2Snapshot(path: string): string {
  if (!fs.existsSync(path))
    throw corruptLogError(path, 'the log refers to this snapshot file, but the file is missing');
  try {
    const { crc, data } = decode(SnapshotEnvelope, fs.readFileSync(path));
    if (crc32c(data, 0) === crc) return Buffer.from(decode(SnapshotContent, data).data).toString();
  } catch (error) {
    if (error instanceof RosterError) throw corruptLogError(path, error.message);
    throw error;
  }
  throw corruptLogError(path, 'checksum mismatch');
}

function toPaddedHex(number: number): string {
  return number.toString(16).padStart(16, '0');
}

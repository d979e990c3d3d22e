/**
 * Describes a snapshot without restoring it, reporting the same values as etcd's `snapshot status`. Reads the whole
 * file.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { StateRow } from '../../../core/apply/state-rows.ts';
import { BUCKETS } from '../../../core/mvcc/backend.ts';
import { tryDecodeRevision } from '../../../core/mvcc/revision.ts';
import { fromByteString } from '../../../core/util/bytes.ts';
import { crc32c } from '../../../core/util/crc32.ts';
import type { BboltReader, BucketRows } from '../bbolt/reader.ts';
import { SnapshotFile, type SnapshotFileOptions, withSnapshotErrors } from './file.ts';
import { HASH_BYTES, type SnapshotFacts } from './format.ts';

export interface SnapshotStatus {
  /** CRC-32C of all buckets and their rows. */
  readonly hash: number;
  /** Revision of the newest row. */
  readonly revision: number;
  /** Number of rows in all buckets, as counted by etcd 3.5 and earlier. */
  readonly totalKeys: number;
  /** File size, excluding the trailing SHA-256 hash. */
  readonly totalBytes: number;
  /** The etcd storage version; '' if the file has none. */
  readonly version: string;
  readonly facts: SnapshotFacts;
}

type Counts = Pick<SnapshotStatus, 'hash' | 'revision' | 'totalKeys' | 'totalBytes'>;

/** Number of rows read in one turn of the event loop. */
const ROWS_PER_TURN = 5000;

/** Also accepts an etcd database without a hash. Throws a RosterError if the file is corrupt. */
export async function readSnapshotStatus(
  path: string,
  onRead?: SnapshotFileOptions['onRead'],
): Promise<SnapshotStatus> {
  const file = await SnapshotFile.open(path, { allowDatabase: true, onRead });
  try {
    const { facts, database } = file;
    const counts =
      database === undefined ? await computeFormat1Counts(file) : await computeBucketCounts(database, onRead);
    return { ...counts, version: facts.storage_version, facts };
  } finally {
    await file.close();
  }
}

async function computeBucketCounts(database: BboltReader, onRead: SnapshotFileOptions['onRead']): Promise<Counts> {
  const totalBytes = database.bytes;
  let hash = 0;
  let revision = 0;
  let totalKeys = 0;
  let bytes = 0;
  for (const bucket of database.buckets) {
    hash = crc32c(fromByteString(bucket.name), hash);
    const rows = withSnapshotErrors(() => database.rows(bucket));
    while (withSnapshotErrors(() => rows.next())) {
      const { key, value } = rows;
      hash = crc32c(value, crc32c(key, hash));
      if (bucket.name === 'key') revision = readMainRevision(rows);
      bytes += key.length + value.length;
      if (++totalKeys % ROWS_PER_TURN !== 0) continue;
      onRead?.(Math.min(bytes, totalBytes), totalBytes);
      await nextTurn();
    }
  }
  onRead?.(totalBytes, totalBytes);
  return { hash, revision, totalKeys, totalBytes };
}

function readMainRevision({ key }: BucketRows): number {
  return tryDecodeRevision(key)?.main ?? 0;
}

/** The resulting hash matches what the member returned for Maintenance.Hash. */
async function computeFormat1Counts(file: SnapshotFile): Promise<Counts> {
  const hash = new RowHash();
  let totalKeys = 0;
  let revision = 1;
  for (let rows = await file.readRows(); rows !== undefined; rows = await file.readRows()) {
    totalKeys += rows.length;
    for (const row of rows) {
      hash.add(row);
      revision = Math.max(revision, extractRevision(row));
    }
  }
  return { hash: hash.end(), revision, totalKeys, totalBytes: file.bytes - HASH_BYTES };
}

/** Returns the revision of a row, or of the compaction that it records, which may have removed the newest rows. */
export function extractRevision({ bucket, key, value }: StateRow): number {
  const name = BUCKETS[bucket];
  if (name === 'key') return tryDecodeRevision(fromByteString(key))?.main ?? 0;
  if (name !== 'meta' || !/^(?:scheduled|finished)CompactRev$/.test(key)) return 0;
  return tryDecodeRevision(value)?.main ?? 0;
}

/** Computes the hash of core/mvcc/backend-hash.ts from a sequence of rows. */
class RowHash {
  #crc = 0;
  #nextBucket = 0;

  add({ bucket, key, value }: StateRow): void {
    if (BUCKETS[bucket] === 'meta') return;
    this.#advanceToBucket(bucket);
    this.#crc = crc32c(value, crc32c(fromByteString(key), this.#crc));
  }

  end(): number {
    this.#advanceToBucket(BUCKETS.length - 1);
    return this.#crc;
  }

  #advanceToBucket(bucket: number): void {
    for (; this.#nextBucket <= bucket; this.#nextBucket++) {
      const name = BUCKETS[this.#nextBucket]!;
      if (name !== 'meta') this.#crc = crc32c(fromByteString(name), this.#crc);
    }
  }
}

/**
 * Computes HashKV from a snapshot file: the hash that a member would have returned for a revision
 * (core/mvcc/kv-hash.ts). Reads the file several times, so that only the revisions of live keys are held in memory.
 */
import type { StateRow } from '../../../core/apply/state-rows.ts';
import { rosterError } from '../../../core/errors.ts';
import { BUCKETS, type Bucket } from '../../../core/mvcc/backend.ts';
import { pairHead } from '../../../core/mvcc/pairs.ts';
import { isTombstoneKey, revisionIn } from '../../../core/mvcc/revision.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { crc32c } from '../../../core/util/crc32.ts';
import { inSnapshot, SnapshotFile } from './file.ts';
import { damaged } from './format.ts';

export interface SnapshotKvHash {
  readonly hash: number;
  /** The revision that was hashed. */
  readonly hashRevision: number;
  readonly compactRevision: number;
}

/**
 * Hashes the file at `path` up to `revision`, where 0 means the latest. Throws a RosterError if the revision is
 * compacted (Compacted) or in the future (FutureRev), or if the file is corrupt.
 */
export async function snapshotKvHash(path: string, revision: number): Promise<SnapshotKvHash> {
  const { compactRevision, last } = await survey(path);
  const hashRevision = revision === 0 ? last : revision;
  if (hashRevision < compactRevision) throw rosterError('Compacted');
  if (hashRevision > last) throw rosterError('FutureRev');
  let living = await livingAt(path, hashRevision);
  if (living.size === 0) living = await livingAt(path, compactRevision);
  let hash = crc32c(fromByteString('key'));
  await eachPair(path, ({ main, isTombstone, key, row }) => {
    if (main > hashRevision) return;
    if (main <= compactRevision && (isTombstone || living.get(key) !== row.key)) return;
    hash = crc32c(row.value, crc32c(fromByteString(row.key), hash));
  });
  return { hash, hashRevision, compactRevision };
}

/** The first pass. Finds the compact and latest revisions, and verifies the file's hash. */
async function survey(path: string): Promise<{ compactRevision: number; last: number }> {
  let compactRevision = 0;
  let last = 1;
  await eachRow(path, false, (bucket, { key, value }) => {
    if (bucket === 'key') last = Math.max(last, revisionIn(fromByteString(key))?.main ?? 0);
    if (bucket !== 'meta' || !/^(?:scheduled|finished)CompactRev$/.test(key)) return;
    compactRevision = Math.max(compactRevision, revisionIn(value)?.main ?? 0);
  });
  return { compactRevision, last: Math.max(last, compactRevision) };
}

/** Maps each key that exists at `revision` to its row key. */
async function livingAt(path: string, revision: number): Promise<Map<ByteString, ByteString>> {
  const living = new Map<ByteString, ByteString>();
  await eachPair(path, ({ main, isTombstone, key, row }) => {
    if (main > revision) return;
    if (isTombstone) living.delete(key);
    else living.set(key, row.key);
  });
  return living;
}

interface Pair {
  readonly main: number;
  readonly isTombstone: boolean;
  readonly key: ByteString;
  readonly row: StateRow;
}

function eachPair(path: string, visit: (pair: Pair) => void): Promise<void> {
  return eachRow(path, true, (bucket, row) => {
    if (bucket !== 'key') return;
    const revision = revisionIn(fromByteString(row.key));
    if (revision === undefined) throw damaged('a key-value pair has no revision');
    const { key } = inSnapshot(() => pairHead(row.value));
    visit({ main: revision.main, isTombstone: isTombstoneKey(row.key), key, row });
  });
}

async function eachRow(
  path: string,
  skipHashCheck: boolean,
  visit: (bucket: Bucket, row: StateRow) => void,
): Promise<void> {
  const file = await SnapshotFile.open(path, { allowDatabase: true, skipHashCheck });
  try {
    for (let rows = await file.rows(); rows !== undefined; rows = await file.rows()) {
      for (const row of rows) visit(BUCKETS[row.bucket]!, row);
    }
  } finally {
    await file.close();
  }
}

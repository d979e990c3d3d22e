/**
 * Computes HashKV from a snapshot file: the hash that a member would have returned for a revision
 * (core/mvcc/kv-hash.ts). Reads the file several times, so that only the revisions of live keys are held in memory.
 */
import type { StateRow } from '../../../core/apply/state-rows.ts';
import { rosterError } from '../../../core/errors.ts';
import { BUCKETS, type Bucket } from '../../../core/mvcc/backend.ts';
import { decodePairHead } from '../../../core/mvcc/pairs.ts';
import { isTombstoneKey, tryDecodeRevision } from '../../../core/mvcc/revision.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { crc32c } from '../../../core/util/crc32.ts';
import { SnapshotFile, withSnapshotErrors } from './file.ts';
import { corruptSnapshotError } from './format.ts';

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
export async function computeSnapshotKvHash(path: string, revision: number): Promise<SnapshotKvHash> {
  const { compactRevision, last } = await scanRevisions(path);
  const hashRevision = revision === 0 ? last : revision;
  if (hashRevision < compactRevision) throw rosterError('Compacted');
  if (hashRevision > last) throw rosterError('FutureRev');
  let liveKeys = await findLiveKeys(path, hashRevision);
  if (liveKeys.size === 0) liveKeys = await findLiveKeys(path, compactRevision);
  let hash = crc32c(fromByteString('key'));
  await forEachKeyRevision(path, ({ main, isTombstone, key, row }) => {
    if (main > hashRevision) return;
    if (main <= compactRevision && (isTombstone || liveKeys.get(key) !== row.key)) return;
    hash = crc32c(row.value, crc32c(fromByteString(row.key), hash));
  });
  return { hash, hashRevision, compactRevision };
}

/** The first pass. Finds the compact and latest revisions, and verifies the file's hash. */
async function scanRevisions(path: string): Promise<{ compactRevision: number; last: number }> {
  let compactRevision = 0;
  let last = 1;
  await forEachRow(path, false, (bucket, { key, value }) => {
    if (bucket === 'key') last = Math.max(last, tryDecodeRevision(fromByteString(key))?.main ?? 0);
    if (bucket !== 'meta' || !/^(?:scheduled|finished)CompactRev$/.test(key)) return;
    compactRevision = Math.max(compactRevision, tryDecodeRevision(value)?.main ?? 0);
  });
  return { compactRevision, last: Math.max(last, compactRevision) };
}

/** Maps each key that exists at `revision` to its row key. */
async function findLiveKeys(path: string, revision: number): Promise<Map<ByteString, ByteString>> {
  const liveKeys = new Map<ByteString, ByteString>();
  await forEachKeyRevision(path, ({ main, isTombstone, key, row }) => {
    if (main > revision) return;
    if (isTombstone) liveKeys.delete(key);
    else liveKeys.set(key, row.key);
  });
  return liveKeys;
}

interface KeyRevision {
  readonly main: number;
  readonly isTombstone: boolean;
  readonly key: ByteString;
  readonly row: StateRow;
}

function forEachKeyRevision(path: string, visit: (pair: KeyRevision) => void): Promise<void> {
  return forEachRow(path, true, (bucket, row) => {
    if (bucket !== 'key') return;
    const revision = tryDecodeRevision(fromByteString(row.key));
    if (revision === undefined) throw corruptSnapshotError('a key-value pair has no revision');
    const { key } = withSnapshotErrors(() => decodePairHead(row.value));
    visit({ main: revision.main, isTombstone: isTombstoneKey(row.key), key, row });
  });
}

async function forEachRow(
  path: string,
  skipHashCheck: boolean,
  visit: (bucket: Bucket, row: StateRow) => void,
): Promise<void> {
  const file = await SnapshotFile.open(path, { allowDatabase: true, skipHashCheck });
  try {
    for (let rows = await file.readRows(); rows !== undefined; rows = await file.readRows()) {
      for (const row of rows) visit(BUCKETS[row.bucket]!, row);
    }
  } finally {
    await file.close();
  }
}

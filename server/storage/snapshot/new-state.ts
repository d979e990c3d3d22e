/**
 * Populates a new data directory with the rows from a snapshot or an etcd database, and a log that continues after
 * them.
 */
import { randomBytes } from 'node:crypto';
import { createWal } from '../../../core/log/open.ts';
import { type EmptyLog, recover } from '../../../core/log/recover.ts';
import type { Wal } from '../../../core/log/wal.ts';
import { isAuthorsRow } from '../../../core/mvcc/authors.ts';
import { type Backend, BUCKETS, type Bucket } from '../../../core/mvcc/backend.ts';
import { assert } from '../../../core/util/assert.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import type { Identity } from '../../config/identity.ts';
import { fromCallback } from '../disk/from-callback.ts';
import { LogFiles } from '../disk/log-files.ts';
import type { SnapshotFile } from './file.ts';
import { extractRevision } from './status.ts';

/** Bytes of row data per commit. */
export const COMMIT_BYTES = 8 * 1024 * 1024;
/** Buckets that describe the old cluster rather than its data. */
const DROPPED_BUCKETS: readonly Bucket[] = ['members', 'members_removed', 'cluster', 'alarm'];
/** The `meta` rows that track compaction progress. Apart from author rows, these are the only `meta` rows copied. */
const COMPACTION_PROGRESS_KEYS: readonly ByteString[] = ['scheduledCompactRev', 'finishedCompactRev'];

/** Returns the snapshot's revision. Does not validate the rows. */
export async function copyRows(file: SnapshotFile, backend: Backend): Promise<number> {
  let revision = 1;
  let bytes = 0;
  for (let rows = await file.readRows(); rows !== undefined; rows = await file.readRows()) {
    for (const { bucket, key, value } of rows) {
      const name = BUCKETS[bucket]!;
      const isProgress = name === 'meta' && COMPACTION_PROGRESS_KEYS.includes(key);
      if (DROPPED_BUCKETS.includes(name) || (name === 'meta' && !isProgress && !isAuthorsRow(key))) continue;
      backend.put(name, key, value);
      bytes += key.length + value.length;
      revision = Math.max(revision, extractRevision({ bucket, key, value }));
    }
    if (bytes < COMMIT_BYTES) continue;
    bytes = 0;
    await commitBackend(backend);
  }
  return revision;
}

/** Creates a log that continues after the given entry. */
export async function createLog(
  walPath: string,
  identity: Identity,
  { index, term }: { index: number; term: number },
): Promise<void> {
  const disk = new LogFiles(walPath);
  try {
    const owner = { ...identity, nonce: randomBytes(8).readBigUInt64BE() };
    const wal = await fromCallback<Wal>((done) => createWal(disk, recoverEmptyLog(disk), owner, {}, done));
    const hardState = { term, vote: 0n, commit: index };
    await fromCallback((done) => wal.reset(index, term, hardState, done));
    await fromCallback((done) => wal.close(done));
  } finally {
    await fromCallback((done) => disk.close(done));
  }
}

function recoverEmptyLog(disk: LogFiles): EmptyLog {
  const steps = recover(disk, {});
  let step = steps.next();
  while (step.done !== true) step = steps.next();
  assert(step.value.kind === 'empty', 'a new directory contains a log');
  return step.value;
}

export function commitBackend(backend: Backend): Promise<void> {
  return fromCallback((done) => backend.commit(done));
}

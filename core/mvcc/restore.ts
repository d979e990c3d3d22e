/** Rebuilds the index from the backend's rows at startup, in slices. Rejects a store with inconsistent rows. */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import type { BorrowedRow } from '../util/borrowed-row.ts';
import { type ByteString, toByteString } from '../util/bytes.ts';
import type { Backend } from './backend.ts';
import type { KeyIndex } from './key-index.ts';
import type { KeySpace } from './key-space.ts';
import type { KeyLeases } from './kv-store.ts';
import { decodePairHead, type PairHead } from './pairs.ts';
import { REVISION_BYTES, type Revision, tryDecodeRevision } from './revision.ts';

/** Rows to read, or leases to attach, between yields. A slice takes a few milliseconds. */
export const RESTORE_SLICE_ROWS = 500;

/**
 * Populates `space` and attaches keys to `leases`. After each slice, yields the number of rows read so far. Returns the
 * main revision of the newest row, or 0 if there are no rows. Throws a RosterError if the rows are inconsistent.
 */
export function* restoreIndex(backend: Backend, space: KeySpace, leases: KeyLeases): Generator<number, number> {
  const builder = new IndexBuilder(space);
  let rows = 0;
  let from = '';
  for (;;) {
    let left = RESTORE_SLICE_ROWS;
    let lastKey: ByteString | undefined;
    backend.scanBorrowed('key', from, undefined, (row) => {
      builder.addRow(row);
      if (--left > 0) return true;
      lastKey = toByteString(row.keyBytes, row.keyStart, row.keyEnd);
      return false;
    });
    rows += RESTORE_SLICE_ROWS - left;
    yield rows;
    if (lastKey === undefined) break;
    from = `${lastKey}\0`;
  }
  let attached = 0;
  for (const [key, lease] of builder.leaseByKey) {
    // A key in an etcd database can refer to a lease that no longer exists. As in etcd, such a key remains until it is
    // explicitly deleted.
    if (leases.has(lease)) leases.attach(lease, key);
    if (++attached % RESTORE_SLICE_ROWS === 0) yield rows;
  }
  return builder.last.main;
}

class IndexBuilder {
  /** The lease of each live key, ordered by the key's most recent put. */
  readonly leaseByKey = new Map<ByteString, bigint>();
  /** The revision of the last row read. */
  last: Revision = { main: 0, sub: 0 };
  readonly #keySpace: KeySpace;

  constructor(space: KeySpace) {
    this.#keySpace = space;
  }

  /** Adds one row to the index. */
  addRow({ keyBytes, keyStart, keyEnd, valueBytes, valueEnd }: BorrowedRow): void {
    const at = tryDecodeRevision(keyBytes, keyStart, keyEnd);
    if (at === undefined) throw corruptStoreError('a key-value record has an invalid revision');
    // A put and a delete have different row keys, but they must never share a revision.
    if (at.main === this.last.main && at.sub === this.last.sub)
      throw corruptStoreError(`revision ${at.main} occurs twice`);
    this.last = at;
    const head = decodeHeadOrThrow(valueBytes, valueEnd, at);
    const keyLength = keyEnd - keyStart;
    const bytes = keyLength + valueEnd;
    if (keyLength > REVISION_BYTES) this.#trackLease(this.#keySpace.restoreTombstone(head.key, at, bytes), 0n);
    else this.#put(head, at, bytes);
  }

  #put({ key, created, modified, version, lease }: PairHead, at: Revision, bytes: number): void {
    // For an empty row (see decodePairKey), only the revision is used.
    const isConsistent = modified === at.main || (key === '' && modified === 0);
    const entry = isConsistent ? this.#keySpace.restorePut(key, at, created, version, bytes) : undefined;
    if (entry === undefined) throw corruptStoreError(`the key-value pair at revision ${at.main} is inconsistent`);
    this.#trackLease(entry, lease);
  }

  #trackLease(entry: KeyIndex, lease: bigint): void {
    // Delete first, so that the map stays ordered by most recent put.
    if (entry.leased) this.leaseByKey.delete(entry.key);
    entry.leased = lease !== 0n;
    if (entry.leased) this.leaseByKey.set(entry.key, lease);
  }
}

function decodeHeadOrThrow(value: Uint8Array, end: number, { main }: Revision): PairHead {
  try {
    return decodePairHead(value, end);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    throw corruptStoreError(`the key-value pair at revision ${main} cannot be read`);
  }
}

function corruptStoreError(detail: string): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, `the store is damaged: ${detail}`);
}

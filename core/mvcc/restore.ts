/** Rebuilds the index from the backend's rows at startup, in slices. Rejects a store with inconsistent rows. */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import { type ByteString, toByteString } from '../util/bytes.ts';
import type { LentRow } from '../util/lent-row.ts';
import type { Backend } from './backend.ts';
import type { KeyIndex } from './key-index.ts';
import type { KeySpace } from './key-space.ts';
import type { KeyLeases } from './kv-store.ts';
import { type PairHead, pairHead } from './pairs.ts';
import { REVISION_BYTES, type Revision, revisionIn } from './revision.ts';

/** Rows to read, or leases to attach, between yields. A slice takes a few milliseconds. */
export const RESTORE_SLICE_ROWS = 500;

/**
 * Populates `space` and attaches keys to `leases`. After each slice, yields the number of rows read so far. Returns the
 * main revision of the newest row, or 0 if there are no rows. Throws a RosterError if the rows are inconsistent.
 */
export function* restoreIndex(backend: Backend, space: KeySpace, leases: KeyLeases): Generator<number, number> {
  const restoring = new Restoring(space);
  let rows = 0;
  let from = '';
  for (;;) {
    let left = RESTORE_SLICE_ROWS;
    let lastKey: ByteString | undefined;
    backend.scanLent('key', from, undefined, (row) => {
      restoring.row(row);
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
  for (const [key, lease] of restoring.leaseOf) {
    // A key in an etcd database can refer to a lease that no longer exists. As in etcd, such a key remains until it is
    // explicitly deleted.
    if (leases.has(lease)) leases.attach(lease, key);
    if (++attached % RESTORE_SLICE_ROWS === 0) yield rows;
  }
  return restoring.last.main;
}

class Restoring {
  /** The lease of each live key, ordered by the key's most recent put. */
  readonly leaseOf = new Map<ByteString, bigint>();
  /** The revision of the last row read. */
  last: Revision = { main: 0, sub: 0 };
  readonly #space: KeySpace;

  constructor(space: KeySpace) {
    this.#space = space;
  }

  /** Adds one row to the index. */
  row({ keyBytes, keyStart, keyEnd, valueBytes, valueEnd }: LentRow): void {
    const at = revisionIn(keyBytes, keyStart, keyEnd);
    if (at === undefined) throw damaged('a key-value record has an invalid revision');
    // A put and a delete have different row keys, but they must never share a revision.
    if (at.main === this.last.main && at.sub === this.last.sub) throw damaged(`revision ${at.main} occurs twice`);
    this.last = at;
    const head = headOf(valueBytes, valueEnd, at);
    const keyLength = keyEnd - keyStart;
    const bytes = keyLength + valueEnd;
    if (keyLength > REVISION_BYTES) this.#lease(this.#space.restoreTombstone(head.key, at, bytes), 0n);
    else this.#put(head, at, bytes);
  }

  #put({ key, created, modified, version, lease }: PairHead, at: Revision, bytes: number): void {
    // For an empty row (see decodePairKey), only the revision is used.
    const belongs = modified === at.main || (key === '' && modified === 0);
    const entry = belongs ? this.#space.restorePut(key, at, created, version, bytes) : undefined;
    if (entry === undefined) throw damaged(`the key-value pair at revision ${at.main} is inconsistent`);
    this.#lease(entry, lease);
  }

  #lease(entry: KeyIndex, lease: bigint): void {
    // Delete first, so that the map stays ordered by most recent put.
    if (entry.leased) this.leaseOf.delete(entry.key);
    entry.leased = lease !== 0n;
    if (entry.leased) this.leaseOf.set(entry.key, lease);
  }
}

function headOf(value: Uint8Array, end: number, { main }: Revision): PairHead {
  try {
    return pairHead(value, end);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    throw damaged(`the key-value pair at revision ${main} cannot be read`);
  }
}

function damaged(what: string): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, `the store is damaged: ${what}`);
}

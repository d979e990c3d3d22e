/** Read access to LMDB tables: key and value encodings, copied and borrowed rows, and point-in-time views. */
import type { Database, RangeOptions, Transaction } from 'lmdb';
import type { BackendView, Bucket } from '../../../core/mvcc/backend.ts';
import type { PendingRow, RowSource } from '../../../core/mvcc/overlay.ts';
import { assert } from '../../../core/util/assert.ts';
import type { BorrowedRow } from '../../../core/util/borrowed-row.ts';
import { type ByteString, EMPTY_BYTES, toByteString } from '../../../core/util/bytes.ts';

/** A row in LMDB's own buffers. */
export class LmdbRow implements BorrowedRow {
  keyBytes: Uint8Array = EMPTY_BYTES;
  keyStart = 0;
  keyEnd = 0;
  valueBytes: Uint8Array = EMPTY_BYTES;
  valueEnd = 0;
  /** The lmdb buffer that `valueBytes` is a view into. */
  scratch: Uint8Array | undefined;
}

/**
 * Set while a borrowed row is being read. The decoders then record the row's position here instead of allocating a key
 * and value.
 */
let borrowTarget: LmdbRow | undefined;

/** Keys are byte strings, read and written as latin1 without an intermediate copy. */
const latin1Keys = {
  writeKey: (key: ByteString, target: Buffer, start: number): number => start + target.write(key, start, 'latin1'),
  readKey: (source: Buffer, start: number, end: number): ByteString => {
    if (borrowTarget === undefined) return toByteString(source, start, end);
    borrowTarget.keyBytes = source;
    borrowTarget.keyStart = start;
    borrowTarget.keyEnd = end;
    return '';
  },
};

/**
 * Values are copied from LMDB's scratch buffer into Node's buffer pool, because allocating each separately would cost
 * far more than the copy.
 */
const pooledValues = {
  encode: (value: Uint8Array): Uint8Array => value,
  decode: (scratch: Uint8Array): Uint8Array => {
    // lmdb sets `length` to the size of the value; the buffer itself is larger.
    const { length } = scratch;
    if (borrowTarget === undefined) {
      const value = Buffer.allocUnsafe(length);
      value.set(new Uint8Array(scratch.buffer, scratch.byteOffset, length));
      return value;
    }
    // Nearly always the same buffer as before. Creating a view of it would double the cost of reading a row.
    if (borrowTarget.scratch !== scratch) {
      borrowTarget.scratch = scratch;
      borrowTarget.valueBytes = new Uint8Array(scratch.buffer, scratch.byteOffset);
    }
    borrowTarget.valueEnd = length;
    return EMPTY_BYTES;
  },
};

export const ROW_OPTIONS = { encoding: 'binary', encoder: pooledValues, keyEncoder: latin1Keys, cache: false } as const;

export type Table = Database<Buffer, ByteString>;

/** Returns the value of `key`, borrowed through `row` without copying. */
export function readBorrowedValue(table: Table, key: ByteString, row: LmdbRow): Uint8Array | undefined {
  borrowTarget = row;
  try {
    if (table.get(key) === undefined) return undefined;
  } finally {
    borrowTarget = undefined;
  }
  return row.valueBytes.subarray(0, row.valueEnd);
}

/** Scans borrowed rows (see Backend). Reads from `transaction` if given, or else from the current state. */
export function scanBorrowedRows(
  table: Table,
  from: ByteString,
  to: ByteString | undefined,
  visit: (row: BorrowedRow) => boolean,
  transaction?: Transaction,
): void {
  if (to !== undefined && to <= from) return;
  const rows = iterateRows(table, from, to, transaction);
  const row = new LmdbRow();
  try {
    while (!borrowNextRow(rows, row) && visit(row));
  } finally {
    rows.return?.();
  }
}

/**
 * An LMDB read transaction, which sees the state as of its start. It blocks nothing, but the pages it can see are not
 * reused while it is open, so the file grows with every write.
 */
export class LmdbView implements BackendView {
  readonly #tables: Readonly<Record<Bucket, Table>>;
  readonly #onClose: () => void;
  #transaction: Transaction | undefined;

  constructor(tables: Readonly<Record<Bucket, Table>>, transaction: Transaction, onClose: () => void) {
    this.#tables = tables;
    this.#transaction = transaction;
    this.#onClose = onClose;
  }

  get(bucket: Bucket, key: ByteString): Uint8Array | undefined {
    // lmdb's own `get` would read from an open write transaction, regardless of the transaction passed to it.
    let found: Uint8Array | undefined;
    this.scan(bucket, key, `${key}\0`, (_key, value) => {
      found = value;
      return false;
    });
    return found;
  }

  scan(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (key: ByteString, value: Uint8Array) => boolean,
  ): void {
    const transaction = this.#transaction;
    assert(transaction !== undefined, 'the view is closed');
    if (to !== undefined && to <= from) return;
    const rows = new TableCursor(this.#tables[bucket], from, to, transaction);
    try {
      for (; rows.key !== undefined; rows.advance()) if (!visit(rows.key, rows.value!)) return;
    } finally {
      rows.close();
    }
  }

  scanBorrowed(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (row: BorrowedRow) => boolean,
  ): void {
    assert(this.#transaction !== undefined, 'the view is closed');
    scanBorrowedRows(this.#tables[bucket], from, to, visit, this.#transaction);
  }

  close(): void {
    this.#transaction?.done();
    this.#transaction = undefined;
    this.#onClose();
  }
}

type Rows = Iterator<{ key: ByteString; value: Uint8Array }>;

function iterateRows(
  table: Table,
  from: ByteString,
  to: ByteString | undefined,
  transaction: Transaction | undefined,
): Rows {
  // LMDB does not allow an empty key, so start at "\0", the lowest valid key.
  const range: RangeOptions = { start: from === '' ? '\0' : from };
  if (to !== undefined) range.end = to;
  if (transaction !== undefined) range.transaction = transaction;
  return table.getRange(range)[Symbol.iterator]();
}

/** Reads the next row into `row`. Returns true at the end. */
function borrowNextRow(rows: Iterator<unknown>, row: LmdbRow): boolean {
  borrowTarget = row;
  try {
    return rows.next().done === true;
  } finally {
    borrowTarget = undefined;
  }
}

/** A cursor over LMDB rows. Keys and values are copies that remain valid after the read transaction ends. */
export class TableCursor implements RowSource {
  key: ByteString | undefined;
  value: PendingRow = null;
  readonly #rows: Rows;

  /** Reads from `transaction` if given, or else from the current state. */
  constructor(table: Table, from: ByteString, to: ByteString | undefined, transaction: Transaction | undefined) {
    this.#rows = iterateRows(table, from, to, transaction);
    this.advance();
  }

  advance(): void {
    const step = this.#rows.next();
    if (step.done === true) {
      this.key = undefined;
      return;
    }
    this.key = step.value.key;
    this.value = step.value.value;
  }

  close(): void {
    this.#rows.return?.();
  }
}

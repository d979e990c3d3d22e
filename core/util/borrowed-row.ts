/** Rows that a scan passes to its visitor without copying. */
import { type ByteString, fromByteString } from './bytes.ts';

/** A row in borrowed memory, valid until the visitor returns or reads something else from the backend. */
export interface BorrowedRow {
  /** The key is `keyBytes[keyStart..keyEnd]`. */
  readonly keyBytes: Uint8Array;
  readonly keyStart: number;
  readonly keyEnd: number;
  /** The value is `valueBytes[0..valueEnd]`. */
  readonly valueBytes: Uint8Array;
  readonly valueEnd: number;
}

/** Wraps an in-memory row for callers that expect borrowed rows. */
export function toBorrowedRow(key: ByteString, value: Uint8Array): BorrowedRow {
  return { keyBytes: fromByteString(key), keyStart: 0, keyEnd: key.length, valueBytes: value, valueEnd: value.length };
}

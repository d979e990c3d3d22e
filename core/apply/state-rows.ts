/**
 * Wire format for transferring a state between members. Rows are in a fixed order: by bucket as listed in BUCKETS, then
 * by ascending key.
 */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import { BACKEND_KEY_BYTES_MAX, BUCKETS, type Bucket } from '../mvcc/backend.ts';
import type { ByteString } from '../util/bytes.ts';
import { decode, encode } from '../wire/binary.ts';
import { bytes, counter, type Decoded, key, message, repeated, sub } from '../wire/schema.ts';
import { SNAPSHOT_MARK_KEY } from './snapshot-mark.ts';

export const StateRow = message('roster.StateRow', {
  /** Index into BUCKETS. */
  bucket: counter(1),
  key: key(2),
  value: bytes(3),
});
export type StateRow = Decoded<typeof StateRow>;

const StateRows = message('roster.StateRows', { rows: repeated(sub(1, () => StateRow)) });

/** Per-row overhead in a chunk, beyond the key and value. */
export const ROW_OVERHEAD_BYTES = 10;

/** Whether the row is local to this member and must not be sent to other members. */
export function isLocalRow(bucket: Bucket, rowKey: ByteString): boolean {
  return bucket === 'meta' && rowKey === SNAPSHOT_MARK_KEY;
}

export function encodeRows(rows: StateRow[]): Uint8Array {
  return encode(StateRows, { rows });
}

/** Decodes the rows of a chunk, in order. Returns DATA_LOSS if the chunk is corrupt. Values are views into `chunk`. */
export function decodeRows(chunk: Uint8Array): StateRow[] | RosterError {
  let rows: StateRow[];
  try {
    rows = decode(StateRows, chunk).rows;
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return otherError(GrpcStatus.DATA_LOSS, `a snapshot chunk is damaged: ${error.message}`, { cause: error });
  }
  for (const row of rows) {
    const bucket = BUCKETS[row.bucket];
    if (bucket === undefined) return otherError(GrpcStatus.DATA_LOSS, 'the snapshot has rows in an unknown bucket');
    if (row.key === '' || row.key.length > BACKEND_KEY_BYTES_MAX || isLocalRow(bucket, row.key)) {
      return otherError(GrpcStatus.DATA_LOSS, 'the snapshot has a row with an invalid key');
    }
  }
  return rows;
}

/** Encodes a position in the row order, whether or not row `rowKey` exists. '' is the start. */
export function encodeRowPosition(bucket: number, rowKey: ByteString): ByteString {
  return String.fromCharCode(bucket) + rowKey;
}

/** Splits a position into bucket number and key. Positions come from other members, so overlong keys are truncated. */
export function parseRowPosition(position: ByteString): { bucket: number; rowKey: ByteString } {
  if (position === '') return { bucket: 0, rowKey: '' };
  return { bucket: position.charCodeAt(0), rowKey: position.slice(1, 2 + BACKEND_KEY_BYTES_MAX) };
}

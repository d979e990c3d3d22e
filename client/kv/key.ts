/** Converts keys and prefixes to their form in requests. */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { asBuffer, type ByteString, prefixEnd, toByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import type { Key, WatchOptions } from './api.ts';

/** Keys from `key` up to but excluding `range_end`; only `key` if `range_end` is empty. */
export interface KeyRange {
  readonly key: ByteString;
  readonly range_end: ByteString;
}

/** Encodes text as UTF-8; bytes are unchanged. */
export function keyBytes(key: Key): ByteString {
  return typeof key === 'string' ? utf8ToByteString(key) : toByteString(checked(key, 'key'));
}

/** The same for a value. */
export function valueBytes(value: string | Uint8Array): Uint8Array {
  return typeof value === 'string' ? Buffer.from(value, 'utf8') : checked(value, 'value');
}

/** Callers in JavaScript have no compiler that would tell them. */
function checked(bytes: Uint8Array, what: string): Uint8Array {
  if (ArrayBuffer.isView(bytes)) return bytes;
  throw otherError(GrpcStatus.INVALID_ARGUMENT, `${what} must be a string or a Uint8Array, not ${typeof bytes}`);
}

/** The range of all keys with `prefix`; all keys for an empty prefix. */
export function prefixRange(prefix: Key): { key: ByteString; range_end: ByteString } {
  const start = keyBytes(prefix);
  return { key: start === '' ? '\0' : start, range_end: prefixEnd(start) };
}

/** The range of a watch. */
export function watchRange(
  key: Key,
  { prefix, rangeEnd }: Pick<WatchOptions, 'prefix' | 'rangeEnd'>,
): { key: ByteString; range_end: ByteString } {
  return prefix ? prefixRange(key) : { key: keyBytes(key), range_end: keyBytes(rangeEnd ?? '') };
}

export function textOf(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('utf8');
}

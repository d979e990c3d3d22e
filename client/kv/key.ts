/** Converts keys and prefixes to their wire representation. */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { asBuffer, type ByteString, prefixEnd, toByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import type { Key, WatchOptions } from './api.ts';

/** The keys from `key` up to but excluding `range_end`, or just `key` if `range_end` is empty. */
export interface RequestRange {
  readonly key: ByteString;
  readonly range_end: ByteString;
}

/** Encodes a string key as UTF-8. Byte keys pass through unchanged. */
export function keyBytes(key: Key): ByteString {
  return typeof key === 'string' ? utf8ToByteString(key) : toByteString(validateBytes(key, 'key'));
}

/** Encodes a string value as UTF-8. Byte values pass through unchanged. */
export function encodeValue(value: string | Uint8Array): Uint8Array {
  return typeof value === 'string' ? Buffer.from(value, 'utf8') : validateBytes(value, 'value');
}

/** Runtime type check for JavaScript callers. */
function validateBytes(bytes: Uint8Array, argumentName: string): Uint8Array {
  if (ArrayBuffer.isView(bytes)) return bytes;
  throw otherError(
    GrpcStatus.INVALID_ARGUMENT,
    `${argumentName} must be a string or a Uint8Array, not ${typeof bytes}`,
  );
}

/** Returns the range of keys under `prefix`. An empty prefix matches all keys. */
export function prefixRange(prefix: Key): { key: ByteString; range_end: ByteString } {
  const start = keyBytes(prefix);
  return { key: start === '' ? '\0' : start, range_end: prefixEnd(start) };
}

/** Returns the key range that a watch covers. */
export function resolveWatchRange(
  key: Key,
  { prefix, rangeEnd }: Pick<WatchOptions, 'prefix' | 'rangeEnd'>,
): { key: ByteString; range_end: ByteString } {
  return prefix ? prefixRange(key) : { key: keyBytes(key), range_end: keyBytes(rangeEnd ?? '') };
}

export function decodeText(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('utf8');
}

/**
 * Encodes revisions as backend keys, in etcd's format: an 8-byte main revision, "_", an 8-byte sub-revision (both
 * big-endian), and a trailing "t" for a tombstone. Keys sort in revision order.
 */
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';

/**
 * Identifies a change by its transaction (`main`, starting at 1) and its position within that transaction (`sub`,
 * starting at 0).
 */
export interface Revision {
  main: number;
  sub: number;
}

const TWO_32 = 2 ** 32;
const UNDERSCORE = 0x5f;
const TOMBSTONE_MARK = 't';
const TOMBSTONE_BYTE = 0x74;
/** The length of the keys returned by {@link revisionKey}. */
export const REVISION_BYTES = 17;

/** The backend key of a put. `sub` must be below 2^32. */
export function revisionKey(main: number, sub: number): ByteString {
  const high = Math.floor(main / TWO_32);
  // A single call with 17 arguments produces a flat string; concatenation would produce a rope.
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    (main >>> 24) & 0xff,
    (main >>> 16) & 0xff,
    (main >>> 8) & 0xff,
    main & 0xff,
    UNDERSCORE,
    0,
    0,
    0,
    0,
    sub >>> 24,
    (sub >>> 16) & 0xff,
    (sub >>> 8) & 0xff,
    sub & 0xff,
  );
}

/** The backend key of a delete. */
export function tombstoneKey(main: number, sub: number): ByteString {
  return revisionKey(main, sub) + TOMBSTONE_MARK;
}

export function isTombstoneKey(key: ByteString): boolean {
  return key.length > REVISION_BYTES;
}

/**
 * Decodes untrusted bytes `start..end`. The inverse of {@link revisionKey} and {@link tombstoneKey}. Returns undefined
 * if the bytes are not a valid revision.
 */
export function tryDecodeRevision(bytes: Uint8Array, start = 0, end = bytes.length): Revision | undefined {
  const length = end - start;
  if (length !== REVISION_BYTES && (length !== REVISION_BYTES + 1 || bytes[end - 1] !== TOMBSTONE_BYTE))
    return undefined;
  if (bytes[start + 8] !== UNDERSCORE || readUint32(bytes, start + 9) !== 0) return undefined;
  const high = readUint32(bytes, start);
  // `main` must be below 2^53.
  if (high >= 2 ** 21) return undefined;
  return { main: high * TWO_32 + readUint32(bytes, start + 4), sub: readUint32(bytes, start + 13) };
}

/** Decodes a backend key that is known to be a revision. */
export function parseRevision(key: ByteString): Revision {
  assert(key.length >= REVISION_BYTES && key.charCodeAt(8) === UNDERSCORE, 'a revision key has 17 bytes or 18');
  return { main: readUint64(key, 0), sub: readUint64(key, 9) };
}

function readUint64(key: ByteString, at: number): number {
  let value = 0;
  for (let i = at; i < at + 8; i++) value = value * 256 + key.charCodeAt(i);
  assert(Number.isSafeInteger(value), 'a revision must be a safe integer');
  return value;
}

function readUint32(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
}

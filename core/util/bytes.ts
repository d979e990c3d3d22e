/**
 * Roster's two representations of binary data: `Uint8Array` for values and `ByteString` for keys. Only functions with
 * UTF-8 in their name convert to or from text.
 */

/**
 * Bytes as a latin1 string, one UTF-16 code unit (0..255) per byte. Comparing with `<` gives unsigned byte order, which
 * is etcd's key order. Can be used as a Map key.
 */
export type ByteString = string;

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

/** A Buffer over the same memory, without a copy. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

// Buffer's decoders work on any Uint8Array. Calling them directly costs a third of `asBuffer(...).toString(...)`.
type BufferSliceMethod = (this: Uint8Array, start: number, end: number) => string;
const { latin1Slice, utf8Slice } = Buffer.prototype as unknown as {
  latin1Slice: BufferSliceMethod;
  utf8Slice: BufferSliceMethod;
};

/** Bytes `start..end` of `bytes` as a byte string. */
export function toByteString(bytes: Uint8Array, start = 0, end = bytes.length): ByteString {
  return latin1Slice.call(bytes, start, end);
}

/** Copies a byte string into a new byte array. */
export function fromByteString(text: ByteString): Uint8Array {
  return Buffer.from(text, 'latin1');
}

/** Encodes a string as UTF-8, the way clients encode keys, and returns it as a byte string. */
export function utf8ToByteString(text: string): ByteString {
  return Buffer.from(text, 'utf8').toString('latin1');
}

/** Decodes a byte string as UTF-8; malformed sequences become U+FFFD. */
export function byteStringToUtf8(text: ByteString): string {
  return Buffer.from(text, 'latin1').toString('utf8');
}

export function bytesEqual(a: Uint8Array, b: Uint8Array): boolean {
  return a === b || (a.length === b.length && asBuffer(a).equals(b));
}

/** Compares in unsigned lexicographic order. Returns a negative number, 0 or a positive number. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}

/**
 * Returns the range end that covers every key with `prefix` (etcd's client convention: last byte + 1, carrying at
 * 0xff). Returns `"\0"`, meaning no upper bound, if the prefix is empty or consists only of 0xff bytes.
 */
export function prefixEnd(prefix: ByteString): ByteString {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const unit = prefix.charCodeAt(i);
    if (unit < 0xff) return prefix.slice(0, i) + String.fromCharCode(unit + 1);
  }
  return '\0';
}

const SLAB_BYTES = 8192;
const SLAB_ALLOCATION_BYTES_MAX = SLAB_BYTES / 4;

/**
 * Allocates uninitialized memory. Small allocations share a slab, at a tenth of the cost of separate ArrayBuffers, so
 * retaining one pins 8 KiB. Long-lived allocations should therefore use a dedicated allocator.
 */
export class SlabAllocator {
  #slab = new ArrayBuffer(SLAB_BYTES);
  #usedBytes = 0;

  allocate(length: number): Uint8Array {
    if (length > SLAB_ALLOCATION_BYTES_MAX) return new Uint8Array(Buffer.allocUnsafeSlow(length).buffer);
    if (this.#usedBytes + length > SLAB_BYTES) {
      this.#slab = new ArrayBuffer(SLAB_BYTES);
      this.#usedBytes = 0;
    }
    const allocation = new Uint8Array(this.#slab, this.#usedBytes, length);
    this.#usedBytes += (length + 7) & ~7;
    return allocation;
  }
}

const sharedAllocator = new SlabAllocator();

/** Allocates uninitialized, short-lived memory. See {@link SlabAllocator}. */
export function allocateBytes(length: number): Uint8Array {
  return sharedAllocator.allocate(length);
}

/**
 * Bytes `start..end` of `bytes` without a copy. Unlike `subarray` this never returns a Buffer, whose `slice` would not
 * copy either.
 */
export function viewBytes(bytes: Uint8Array, start: number, end: number): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset + start, end - start);
}

/** The length of `text` in UTF-8 bytes. */
export function utf8Length(text: string): number {
  return Buffer.byteLength(text, 'utf8');
}

/**
 * Writes `text` as UTF-8 at offset `offset`; lone surrogates become U+FFFD. The target must have enough room; see {@link
 * utf8Length}.
 */
export function writeUtf8(target: Uint8Array, text: string, offset: number): void {
  asBuffer(target).write(text, offset, 'utf8');
}

const strictUtf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Decodes bytes `start..end` as UTF-8; `undefined` if they are not valid. */
export function utf8ToText(bytes: Uint8Array, start = 0, end = bytes.length): string | undefined {
  const text = utf8Slice.call(bytes, start, end);
  // The fast decoder replaces malformed sequences with U+FFFD, so a result without that character is valid.
  if (!text.includes('\ufffd')) return text;
  try {
    return strictUtf8.decode(bytes.subarray(start, end));
  } catch {
    return undefined;
  }
}

/** Standard base64 with padding. */
export function toBase64(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('base64');
}

/** Decodes base64 in the standard or URL-safe alphabet, with or without padding; `undefined` if it is neither. */
export function fromBase64(text: string): Uint8Array | undefined {
  const unpadded = text.replace(/={1,2}$/, '');
  if (unpadded !== text && text.length % 4 !== 0) return undefined;
  if (unpadded.length % 4 === 1 || /[^A-Za-z0-9+/_-]/.test(unpadded)) return undefined;
  const octets = Buffer.from(unpadded, 'base64');
  return viewBytes(octets, 0, octets.length);
}

/** Returns the exclusive end of a request's range, or `undefined` for the end of the key space. */
export function toExclusiveEnd(key: ByteString, rangeEnd: ByteString): ByteString | undefined {
  if (rangeEnd === '\0') return undefined;
  return rangeEnd === '' ? `${key}\0` : rangeEnd;
}

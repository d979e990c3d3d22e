/**
 * The encoder's buffer. It is filled back to front so that a nested message's length is known by the time its length
 * prefix is written.
 */
import { assert } from '../util/assert.ts';
import { allocateBytes, type ByteString, utf8Length, writeUtf8 } from '../util/bytes.ts';

/** A scratch buffer that grows beyond this size is released once the message is encoded. */
const SCRATCH_RETAINED_BYTES = 1 << 20;
const SCRATCH_BYTES = 1 << 16;

/** Up to this size, a loop is faster than calling `set`. */
const SHORT_COPY_BYTES = 16;

const TWO_32 = 2 ** 32;

// Views of one 64-bit integer as a bigint and as two 32-bit halves. This is the only way to split a bigint without
// allocating.
const asUint64 = new BigUint64Array(1);
const halves = new Uint32Array(asUint64.buffer);
const LOW_INDEX = new Uint8Array(new Uint32Array([1]).buffer)[0] === 1 ? 0 : 1;

export class BackwardWriter {
  #bytes = new Uint8Array(SCRATCH_BYTES);
  #offset = SCRATCH_BYTES;

  /** The number of bytes written. */
  get length(): number {
    return this.#bytes.length - this.#offset;
  }

  reset(): void {
    if (this.#bytes.length > SCRATCH_RETAINED_BYTES) this.#bytes = new Uint8Array(SCRATCH_BYTES);
    this.#offset = this.#bytes.length;
  }

  /** Returns a copy of the written bytes, preceded by `headroom` bytes for the caller to fill. */
  finish(headroom: number): Uint8Array {
    const result = allocateBytes(headroom + this.length);
    result.set(this.#bytes.subarray(this.#offset), headroom);
    return result;
  }

  /** Like `finish`, but returns a view that is valid only until the next reset. */
  borrow(headroom: number): Uint8Array {
    this.#reserve(headroom);
    return this.#bytes.subarray(this.#offset);
  }

  /** Writes an unsigned integer below 2^32. */
  uint32(value: number): void {
    if (value < 0x80) {
      this.#reserve(1);
      this.#bytes[this.#offset] = value;
      return;
    }
    const size = value < 0x4000 ? 2 : value < 0x20_0000 ? 3 : value < 0x1000_0000 ? 4 : 5;
    this.#reserve(size);
    const bytes = this.#bytes;
    let at = this.#offset;
    let rest = value;
    for (let left = size - 1; left > 0; left--) {
      bytes[at++] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    bytes[at] = rest;
  }

  /** Writes a 64-bit integer given as two unsigned 32-bit halves. */
  writeUint64Halves(low: number, high: number): void {
    if (high === 0) {
      this.uint32(low);
      return;
    }
    let size = 5;
    for (let rest = high >>> 3; rest !== 0; rest >>>= 7) size++;
    this.#reserve(size);
    const bytes = this.#bytes;
    let at = this.#offset;
    let rest = low;
    for (let i = 0; i < 4; i++) {
      bytes[at++] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    const middle = (rest & 0x0f) | ((high & 0x07) << 4);
    bytes[at++] = size > 5 ? middle | 0x80 : middle;
    rest = high >>> 3;
    for (let left = size - 6; left >= 0; left--) {
      bytes[at++] = left > 0 ? (rest & 0x7f) | 0x80 : rest;
      rest >>>= 7;
    }
  }

  /** Writes a safe integer as an int64. Negative values take ten bytes. */
  writeInteger(value: number): void {
    if (value >= 0 && value < TWO_32) {
      assert(value === Math.trunc(value), 'an integer field must hold an integer');
      this.uint32(value);
      return;
    }
    assert(Number.isSafeInteger(value), 'an integer field must hold a safe integer');
    this.writeUint64Halves(value >>> 0, Math.floor(value / TWO_32) >>> 0);
  }

  /** Writes the low 64 bits of a signed or unsigned bigint. */
  writeBigint(value: bigint): void {
    asUint64[0] = value;
    this.writeUint64Halves(halves[LOW_INDEX]!, halves[1 - LOW_INDEX]!);
  }

  raw(source: Uint8Array): void {
    const length = source.length;
    this.#reserve(length);
    if (length > SHORT_COPY_BYTES) {
      this.#bytes.set(source, this.#offset);
      return;
    }
    const bytes = this.#bytes;
    const at = this.#offset;
    for (let i = 0; i < length; i++) bytes[at + i] = source[i]!;
  }

  writeByteString(text: ByteString): void {
    const length = text.length;
    this.#reserve(length);
    const bytes = this.#bytes;
    const at = this.#offset;
    let seen = 0;
    for (let i = 0; i < length; i++) {
      const unit = text.charCodeAt(i);
      seen |= unit;
      bytes[at + i] = unit;
    }
    assert(seen < 0x100, 'a key must be a byte string');
  }

  /** Writes a string as UTF-8 and returns its length in bytes. */
  text(text: string): number {
    const size = utf8Length(text);
    this.#reserve(size);
    writeUtf8(this.#bytes, text, this.#offset);
    return size;
  }

  #reserve(size: number): void {
    if (size > this.#offset) this.#grow(size);
    this.#offset -= size;
  }

  #grow(size: number): void {
    const used = this.length;
    let capacity = this.#bytes.length * 2;
    while (capacity < used + size) capacity *= 2;
    const bytes = new Uint8Array(capacity);
    bytes.set(this.#bytes.subarray(this.#offset), capacity - used);
    this.#bytes = bytes;
    this.#offset = capacity - used;
  }
}

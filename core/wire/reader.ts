/**
 * Reads tags, varints and lengths from a binary message, with bounds checking. Every failure is a RosterError with
 * status INTERNAL, which is what grpc-go returns for malformed requests.
 */
import { GrpcStatus, otherError, type RosterError } from '../errors.ts';
import { type ByteString, EMPTY_BYTES, toByteString, utf8ToText, viewBytes } from '../util/bytes.ts';
import { WireType } from './plan.ts';

const TWO_32 = 2 ** 32;

/** Views of one shared buffer, used to assemble a 64-bit integer from two 32-bit halves. */
const asUint64 = new BigUint64Array(1);
const asInt64 = new BigInt64Array(asUint64.buffer);
const halves = new Uint32Array(asUint64.buffer);
const LOW_INDEX = new Uint8Array(new Uint32Array([1]).buffer)[0] === 1 ? 0 : 1;

export class Reader {
  readonly bytes: Uint8Array;
  at: number;
  /** End offset of the innermost message. */
  end: number;
  /** The low and high 32 bits of the last varint read, unsigned. */
  low = 0;
  high = 0;

  /** The caller guarantees `at <= end <= bytes.length`. */
  constructor(bytes: Uint8Array, at: number, end: number) {
    this.bytes = bytes;
    this.at = at;
    this.end = end;
  }

  parseError(problem: string): RosterError {
    return otherError(
      GrpcStatus.INTERNAL,
      `proto: cannot parse invalid wire-format data: ${problem} at byte ${this.at}`,
    );
  }

  /** Reads one varint into `low` and `high`. */
  readVarint(): void {
    if (this.at >= this.end) throw this.parseError('truncated integer');
    const byte = this.bytes[this.at]!;
    this.high = 0;
    if (byte < 0x80) {
      this.low = byte;
      this.at++;
    } else this.#readLongVarint();
  }

  #readLongVarint(): void {
    const { bytes, end } = this;
    let at = this.at;
    let low = 0;
    let high = 0;
    for (let shift = 0; ; shift += 7) {
      if (at >= end) throw this.parseError('truncated integer');
      const byte = bytes[at++]!;
      const bits = byte & 0x7f;
      if (shift < 28) low |= bits << shift;
      else if (shift === 28) {
        low |= bits << 28;
        high = bits >>> 4;
      } else high |= bits << (shift - 32);
      if (shift === 63 && byte > 1) throw this.parseError('integer longer than 64 bits');
      if (byte < 0x80) break;
    }
    this.at = at;
    this.low = low >>> 0;
    this.high = high >>> 0;
  }

  /** Reads the next tag: field number * 8 + wire type. */
  readTag(): number {
    this.readVarint();
    if (this.high !== 0 || this.low < 8) throw this.parseError('invalid field number');
    return this.low;
  }

  /** Reads an int64 varint, clamped to the safe integer range. */
  readSignedInteger(): number {
    this.readVarint();
    if (this.high === 0) return this.low;
    const value = (this.high | 0) * TWO_32 + this.low;
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));
  }

  /** Reads a uint64 varint, clamped to the safe integer range. */
  readUnsignedInteger(): number {
    this.readVarint();
    if (this.high === 0) return this.low;
    return Math.min(this.high * TWO_32 + this.low, Number.MAX_SAFE_INTEGER);
  }

  int64(): bigint {
    this.readVarint();
    if (this.high === 0) return BigInt(this.low);
    halves[LOW_INDEX] = this.low;
    halves[1 - LOW_INDEX] = this.high;
    return asInt64[0]!;
  }

  uint64(): bigint {
    this.readVarint();
    if (this.high === 0) return BigInt(this.low);
    halves[LOW_INDEX] = this.low;
    halves[1 - LOW_INDEX] = this.high;
    return asUint64[0]!;
  }

  int32(): number {
    this.readVarint();
    return this.low | 0;
  }

  uint32(): number {
    this.readVarint();
    return this.low;
  }

  bool(): boolean {
    this.readVarint();
    return this.low !== 0 || this.high !== 0;
  }

  /** Reads a length prefix and returns the end offset of the block. */
  readDelimitedEnd(): number {
    this.readVarint();
    if (this.high !== 0 || this.low > this.end - this.at) throw this.parseError('length exceeds the message size');
    return this.at + this.low;
  }

  /** Returns a view, not a copy. */
  readBytesView(): Uint8Array {
    const stop = this.readDelimitedEnd();
    const start = this.at;
    this.at = stop;
    return start === stop ? EMPTY_BYTES : viewBytes(this.bytes, start, stop);
  }

  readByteString(): ByteString {
    const stop = this.readDelimitedEnd();
    const start = this.at;
    this.at = stop;
    return start === stop ? '' : toByteString(this.bytes, start, stop);
  }

  text(): string {
    const stop = this.readDelimitedEnd();
    const text = utf8ToText(this.bytes, this.at, stop);
    if (text === undefined) throw this.parseError('invalid UTF-8');
    this.at = stop;
    return text;
  }

  /** Skips the value of an unknown field. */
  skip(wireType: number): void {
    if (wireType === WireType.VARINT) this.readVarint();
    else if (wireType === WireType.LENGTH) this.at = this.readDelimitedEnd();
    else if (wireType === WireType.FIXED64) this.#advance(8);
    else if (wireType === WireType.FIXED32) this.#advance(4);
    else throw this.parseError(`unsupported wire type ${wireType}`);
  }

  #advance(size: number): void {
    if (size > this.end - this.at) throw this.parseError('length exceeds the message size');
    this.at += size;
  }
}

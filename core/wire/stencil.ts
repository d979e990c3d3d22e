/**
 * Writes many copies of a message that differ in a single 64-bit field. The message is encoded once, so each copy costs
 * only a memory copy and a varint write. The output is identical to that of `encode`.
 */
import { assert } from '../util/assert.ts';
import { encode } from './binary.ts';
import type { MessageType } from './schema.ts';

// Views of one 64-bit integer as a bigint and as two 32-bit halves.
const whole = new BigUint64Array(1);
const halves = new Uint32Array(whole.buffer);
const LOW = new Uint8Array(new Uint32Array([1]).buffer)[0] === 1 ? 0 : 1;

/** Returns the varint length of the value in `halves`, or 0 for zero, which is not encoded. */
function varintBytes(): number {
  const high = halves[1 - LOW]!;
  const bits = high === 0 ? 32 - Math.clz32(halves[LOW]!) : 64 - Math.clz32(high);
  return Math.ceil(bits / 7);
}

export class Stencil<T extends object> {
  /**
   * The encoded bytes that precede the variable field. `#tag` is the field's tag and `#after` holds the bytes that
   * follow it.
   */
  readonly #before: Uint8Array;
  readonly #tag: Uint8Array;
  readonly #after: Uint8Array;
  readonly #frame: (bytes: Uint8Array) => void;
  /** Encoded messages with the value left blank, indexed by value length. */
  readonly #forms: (Uint8Array | undefined)[] = [];

  /**
   * Reserves `headroom` bytes before each message for `frame` to fill in. `frame` receives the buffer for a whole
   * message, and its output must depend only on the length.
   */
  constructor(
    type: MessageType<T>,
    message: T,
    field: keyof T & string,
    headroom = 0,
    frame: (bytes: Uint8Array) => void = () => {},
  ) {
    const { kind, number, repeated, optional } = type.fields[field]!;
    assert((kind === 'int64' || kind === 'uint64') && !repeated && !optional, `${field} must be a plain 64-bit field`);
    const part = (wanted: (other: number) => boolean): Partial<T> =>
      Object.fromEntries(Object.entries(message).filter(([name]) => wanted(type.fields[name]!.number))) as Partial<T>;
    this.#before = encode(
      type,
      part((other) => other < number),
      headroom,
    );
    this.#after = encode(
      type,
      part((other) => other > number),
    );
    this.#tag = encode(type, { [field]: 1n } as Partial<T>).slice(0, -1);
    this.#frame = frame;
  }

  /** Returns the total encoded length of the messages for `values`. */
  bytesFor(values: readonly bigint[]): number {
    let bytes = 0;
    for (let i = 0; i < values.length; i++) {
      whole[0] = values[i]!;
      bytes += this.#form(varintBytes()).length;
    }
    return bytes;
  }

  /** Writes the messages for `values` back to back into `target`. */
  write(values: readonly bigint[], into: Uint8Array): void {
    const valueAt = this.#before.length + this.#tag.length;
    let at = 0;
    for (let i = 0; i < values.length; i++) {
      whole[0] = values[i]!;
      const size = varintBytes();
      const form = this.#form(size);
      into.set(form, at);
      if (size > 0) writeVarint(into, at + valueAt, size);
      at += form.length;
    }
  }

  #form(valueBytes: number): Uint8Array {
    return this.#forms[valueBytes] ?? this.#makeForm(valueBytes);
  }

  #makeForm(valueBytes: number): Uint8Array {
    const [before, tag, after] = [this.#before, this.#tag, this.#after];
    const fieldBytes = valueBytes === 0 ? 0 : tag.length + valueBytes;
    const form = new Uint8Array(before.length + fieldBytes + after.length);
    form.set(before);
    if (valueBytes > 0) form.set(tag, before.length);
    form.set(after, before.length + fieldBytes);
    this.#frame(form);
    this.#forms[valueBytes] = form;
    return form;
  }
}

/** Writes `halves` as a varint of `size` bytes. */
function writeVarint(into: Uint8Array, at: number, size: number): void {
  let low = halves[LOW]!;
  let high = halves[1 - LOW]!;
  for (let end = at + size - 1; at < end; at++) {
    into[at] = (low & 0x7f) | 0x80;
    low = (low >>> 7) | (high << 25);
    high >>>= 7;
  }
  into[at] = low;
}

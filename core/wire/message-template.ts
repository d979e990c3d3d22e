/**
 * Writes many copies of a message that differ in a single 64-bit field. The message is encoded once, so each copy costs
 * only a memory copy and a varint write. The output is identical to that of `encode`.
 */
import { assert } from '../util/assert.ts';
import { encode } from './binary.ts';
import type { MessageType } from './schema.ts';

// Views of one 64-bit integer as a bigint and as two 32-bit halves.
const asUint64 = new BigUint64Array(1);
const halves = new Uint32Array(asUint64.buffer);
const LOW_INDEX = new Uint8Array(new Uint32Array([1]).buffer)[0] === 1 ? 0 : 1;

/** Returns the varint length of the value in `halves`, or 0 for zero, which is not encoded. */
function measureVarint(): number {
  const high = halves[1 - LOW_INDEX]!;
  const bits = high === 0 ? 32 - Math.clz32(halves[LOW_INDEX]!) : 64 - Math.clz32(high);
  return Math.ceil(bits / 7);
}

export class MessageTemplate<T extends object> {
  /**
   * The encoded bytes that precede the variable field. `#tag` is the field's tag and `#suffixBytes` holds the bytes that
   * follow it.
   */
  readonly #prefixBytes: Uint8Array;
  readonly #tag: Uint8Array;
  readonly #suffixBytes: Uint8Array;
  readonly #frame: (bytes: Uint8Array) => void;
  /** Encoded messages with the value left blank, indexed by value length. */
  readonly #templates: (Uint8Array | undefined)[] = [];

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
    const pickFields = (predicate: (other: number) => boolean): Partial<T> =>
      Object.fromEntries(
        Object.entries(message).filter(([name]) => predicate(type.fields[name]!.number)),
      ) as Partial<T>;
    this.#prefixBytes = encode(
      type,
      pickFields((other) => other < number),
      headroom,
    );
    this.#suffixBytes = encode(
      type,
      pickFields((other) => other > number),
    );
    this.#tag = encode(type, { [field]: 1n } as Partial<T>).slice(0, -1);
    this.#frame = frame;
  }

  /** Returns the total encoded length of the messages for `values`. */
  measure(values: readonly bigint[]): number {
    let bytes = 0;
    for (let i = 0; i < values.length; i++) {
      asUint64[0] = values[i]!;
      bytes += this.#getTemplate(measureVarint()).length;
    }
    return bytes;
  }

  /** Writes the messages for `values` back to back into `target`. */
  write(values: readonly bigint[], target: Uint8Array): void {
    const valueAt = this.#prefixBytes.length + this.#tag.length;
    let at = 0;
    for (let i = 0; i < values.length; i++) {
      asUint64[0] = values[i]!;
      const size = measureVarint();
      const template = this.#getTemplate(size);
      target.set(template, at);
      if (size > 0) writeVarint(target, at + valueAt, size);
      at += template.length;
    }
  }

  #getTemplate(valueBytes: number): Uint8Array {
    return this.#templates[valueBytes] ?? this.#buildTemplate(valueBytes);
  }

  #buildTemplate(valueBytes: number): Uint8Array {
    const [before, tag, after] = [this.#prefixBytes, this.#tag, this.#suffixBytes];
    const fieldBytes = valueBytes === 0 ? 0 : tag.length + valueBytes;
    const template = new Uint8Array(before.length + fieldBytes + after.length);
    template.set(before);
    if (valueBytes > 0) template.set(tag, before.length);
    template.set(after, before.length + fieldBytes);
    this.#frame(template);
    this.#templates[valueBytes] = template;
    return template;
  }
}

/** Writes `halves` as a varint of `size` bytes. */
function writeVarint(target: Uint8Array, at: number, size: number): void {
  let low = halves[LOW_INDEX]!;
  let high = halves[1 - LOW_INDEX]!;
  for (let end = at + size - 1; at < end; at++) {
    target[at] = (low & 0x7f) | 0x80;
    low = (low >>> 7) | (high << 25);
    high >>>= 7;
  }
  target[at] = low;
}

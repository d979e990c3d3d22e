import type { HeaderField } from '../../../../lib/grpc/http2/header-list.ts';
import { computeLiteralBytesMax, putInteger, putLiteral } from '../../../../lib/grpc/http2/hpack.ts';
import {
  DEFAULT_TABLE_BYTES,
  FIELD_OVERHEAD_BYTES,
  findStaticField,
  findStaticName,
  STATIC_ENTRY_COUNT,
} from '../../../../lib/grpc/http2/hpack-table.ts';

/** An encoder with a dynamic table, for clients that repeat the same fields. */
export class HpackEncoder {
  #tableBytesMax: number;
  #tableBytes = 0;
  /** Field -> number of insertions before it. */
  readonly #insertionIndexByField = new Map<string, number>();
  #insertions = 0;
  #hasPendingSizeUpdate = false;

  constructor(tableBytesMax = DEFAULT_TABLE_BYTES) {
    this.#tableBytesMax = tableBytesMax;
  }

  /** Applies the peer's SETTINGS_HEADER_TABLE_SIZE; the next block announces the change. */
  resize(tableBytesMax: number): void {
    this.#tableBytesMax = tableBytesMax;
    this.#hasPendingSizeUpdate = true;
    this.#evict(tableBytesMax);
  }

  encode(fields: readonly HeaderField[]): Buffer {
    let capacity = 8;
    for (const [name, value] of fields) capacity += computeLiteralBytesMax(name, value);
    const out = Buffer.allocUnsafe(capacity);
    let at = 0;
    if (this.#hasPendingSizeUpdate) {
      this.#hasPendingSizeUpdate = false;
      at = putInteger(out, at, 0x20, 0x1f, this.#tableBytesMax);
    }
    for (const [name, value] of fields) {
      const key = `${name}\0${value}`;
      const insertionIndex = this.#insertionIndexByField.get(key);
      const index =
        insertionIndex === undefined
          ? findStaticField(name, value)
          : STATIC_ENTRY_COUNT + this.#insertions - insertionIndex;
      if (index > 0) at = putInteger(out, at, 0x80, 0x7f, index);
      else {
        at = putLiteral(out, at, 0x40, 0x3f, findStaticName(name), name, value);
        this.#insert(key, name.length + value.length + FIELD_OVERHEAD_BYTES);
      }
    }
    return out.subarray(0, at);
  }

  #insert(key: string, size: number): void {
    this.#evict(this.#tableBytesMax - size);
    if (size > this.#tableBytesMax) return;
    this.#insertionIndexByField.set(key, this.#insertions++);
    this.#tableBytes += size;
  }

  #evict(bytes: number): void {
    for (const key of this.#insertionIndexByField.keys()) {
      if (this.#tableBytes <= bytes) return;
      this.#insertionIndexByField.delete(key); // oldest first: a Map preserves insertion order
      this.#tableBytes -= key.length - 1 + FIELD_OVERHEAD_BYTES;
    }
  }
}

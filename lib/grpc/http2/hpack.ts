/**
 * HPACK (RFC 7541): a decoder with its dynamic table, and an encoder. Every request passes through it, so table entries
 * keep their decoded strings, and a block that repeats recent bytes is not decoded again while the table is unchanged.
 */
import { type HeaderField, HeaderList, isFieldName, isFieldValue } from './header-list.ts';
import {
  DEFAULT_TABLE_BYTES,
  FIELD_OVERHEAD_BYTES,
  findStaticField,
  findStaticName,
  STATIC_ENTRY_COUNT,
  STATIC_NAMES,
  STATIC_VALUES,
} from './hpack-table.ts';
import { huffmanDecode, huffmanEncode, huffmanLength } from './huffman.ts';

/**
 * The block cannot be decoded, so the two endpoints' tables are out of sync. This is a connection error of type
 * COMPRESSION_ERROR.
 */
export class HpackError extends Error {
  override name = 'HpackError';
}

/** Size updates allowed in one block (RFC 7541 section 4.2). */
const SIZE_UPDATES_MAX = 2;
/** Limit on integers in a block: valid lengths, indexes and sizes are far smaller. */
const INTEGER_MAX = 0x0fffffff;

const CACHED_BLOCKS_MAX = 4;
const CACHED_BLOCK_BYTES_MAX = 96;

interface CachedBlock {
  readonly bytes: Uint8Array;
  readonly generation: number;
  readonly list: HeaderList;
}

/** Scratch buffer for the string being decoded; grows as needed. */
let scratch = Buffer.allocUnsafe(4096);

export class HpackDecoder {
  readonly #listBytesMax: number;
  readonly #tableBytesLimit: number;
  #tableBytesMax: number;
  #tableBytes = 0;
  // The dynamic table is a ring: #newest is the entry with index 62, older ones precede it.
  readonly #mask: number;
  readonly #names: string[];
  readonly #values: string[];
  readonly #invalidFlags: Uint8Array;
  #newestSlot = 0;
  #entryCount = 0;
  /** Incremented when the table changes: the same bytes may then decode differently. */
  #generation = 0;
  readonly #cache: (CachedBlock | undefined)[] = new Array(CACHED_BLOCKS_MAX).fill(undefined);
  #nextCacheSlot = 0;

  // The block being decoded.
  #bytes: Buffer = scratch;
  #offset = 0;
  #end = 0;
  #fields: string[] = [];
  #listBytes = 0;
  #malformed = false;
  /** The last literal that was read contains forbidden octets. */
  #lastLiteralInvalid = false;

  /**
   * `listBytesMax` limits the decoded list (RFC 9113 section 6.5.2, SETTINGS_MAX_HEADER_LIST_SIZE); `tableBytesMax` is
   * the SETTINGS_HEADER_TABLE_SIZE that we advertised.
   */
  constructor(listBytesMax: number, tableBytesMax = DEFAULT_TABLE_BYTES) {
    this.#listBytesMax = listBytesMax;
    this.#tableBytesLimit = tableBytesMax;
    this.#tableBytesMax = tableBytesMax;
    let capacity = 1;
    while (capacity * FIELD_OVERHEAD_BYTES < tableBytesMax) capacity *= 2;
    this.#mask = capacity - 1;
    this.#names = new Array(capacity).fill('');
    this.#values = new Array(capacity).fill('');
    this.#invalidFlags = new Uint8Array(capacity);
  }

  /** Size of the dynamic table as RFC 7541 counts it. */
  get tableBytes(): number {
    return this.#tableBytes;
  }

  /**
   * Decodes one complete header block. Throws {@link HpackError}. A list above the limit is truncated, not rejected.
   */
  decode(bytes: Buffer, start = 0, end = bytes.length): HeaderList {
    const cacheable = end - start <= CACHED_BLOCK_BYTES_MAX;
    if (cacheable) {
      const cached = this.#findCached(bytes, start, end);
      if (cached !== undefined) return cached;
    }
    const generation = this.#generation;
    this.#bytes = bytes;
    this.#offset = start;
    this.#end = end;
    this.#fields = [];
    this.#listBytes = 0;
    this.#malformed = false;
    this.#readSizeUpdates();
    while (this.#offset < end) this.#readField();
    const list = new HeaderList(this.#fields, this.#malformed, this.#listBytes > this.#listBytesMax);
    if (cacheable && generation === this.#generation) {
      this.#cache[this.#nextCacheSlot] = {
        bytes: Uint8Array.prototype.slice.call(bytes, start, end),
        generation,
        list,
      };
      this.#nextCacheSlot = (this.#nextCacheSlot + 1) % CACHED_BLOCKS_MAX;
    }
    this.#bytes = scratch; // do not keep the received chunk in memory
    return list;
  }

  #findCached(bytes: Buffer, start: number, end: number): HeaderList | undefined {
    next: for (let i = 0; i < CACHED_BLOCKS_MAX; i++) {
      const entry = this.#cache[i];
      if (entry === undefined || entry.generation !== this.#generation || entry.bytes.length !== end - start) continue;
      const known = entry.bytes;
      for (let k = 0; k < known.length; k++) if (known[k] !== bytes[start + k]) continue next;
      return entry.list;
    }
    return undefined;
  }

  /** Reads dynamic table size updates, which are allowed only at the beginning of a block. */
  #readSizeUpdates(): void {
    for (let updates = 1; this.#offset < this.#end && (this.#bytes[this.#offset]! & 0xe0) === 0x20; updates++) {
      if (updates > SIZE_UPDATES_MAX) throw new HpackError('too many dynamic table size updates');
      const size = this.#readInteger(0x1f);
      if (size > this.#tableBytesLimit) throw new HpackError('dynamic table size update exceeds the advertised limit');
      if (size === this.#tableBytesMax) continue;
      this.#tableBytesMax = size;
      this.#generation++;
      this.#evict(size);
    }
  }

  #readField(): void {
    const first = this.#bytes[this.#offset]!;
    if ((first & 0x80) !== 0) {
      const index = this.#readInteger(0x7f);
      if (index <= STATIC_ENTRY_COUNT) {
        if (index === 0) throw new HpackError('index 0 is invalid');
        this.#addField(STATIC_NAMES[index]!, STATIC_VALUES[index]!, false);
      } else {
        const slot = this.#resolveSlot(index);
        this.#addField(this.#names[slot]!, this.#values[slot]!, this.#invalidFlags[slot] === 1);
      }
      return;
    }
    const indexing = (first & 0x40) !== 0;
    if (!indexing && (first & 0x20) !== 0) throw new HpackError('dynamic table size update after a field');
    const nameIndex = this.#readInteger(indexing ? 0x3f : 0x0f);
    let name: string;
    let bad = false;
    if (nameIndex === 0) {
      name = this.#readString(true);
      bad = this.#lastLiteralInvalid;
    } else if (nameIndex <= STATIC_ENTRY_COUNT) name = STATIC_NAMES[nameIndex]!;
    else {
      const slot = this.#resolveSlot(nameIndex);
      name = this.#names[slot]!;
      bad = this.#invalidFlags[slot] === 1;
    }
    const value = this.#readString(false);
    bad ||= this.#lastLiteralInvalid;
    if (indexing) this.#insert(name, value, bad);
    this.#addField(name, value, bad);
  }

  #addField(name: string, value: string, bad: boolean): void {
    this.#listBytes += name.length + value.length + FIELD_OVERHEAD_BYTES;
    if (bad) this.#malformed = true;
    if (this.#listBytes <= this.#listBytesMax) this.#fields.push(name, value);
  }

  #resolveSlot(index: number): number {
    const age = index - STATIC_ENTRY_COUNT - 1;
    if (age >= this.#entryCount) throw new HpackError('index outside the dynamic table');
    return (this.#newestSlot - age) & this.#mask;
  }

  #insert(name: string, value: string, bad: boolean): void {
    this.#generation++;
    const size = name.length + value.length + FIELD_OVERHEAD_BYTES;
    this.#evict(this.#tableBytesMax - size);
    if (size > this.#tableBytesMax) return; // clears the table and is not an error (RFC 7541 section 4.4)
    this.#newestSlot = (this.#newestSlot + 1) & this.#mask;
    this.#names[this.#newestSlot] = name;
    this.#values[this.#newestSlot] = value;
    this.#invalidFlags[this.#newestSlot] = bad ? 1 : 0;
    this.#entryCount++;
    this.#tableBytes += size;
  }

  /** Drops the oldest entries until the table holds at most `bytes` octets. */
  #evict(bytes: number): void {
    while (this.#entryCount > 0 && this.#tableBytes > bytes) {
      const slot = (this.#newestSlot - this.#entryCount + 1) & this.#mask;
      this.#tableBytes -= this.#names[slot]!.length + this.#values[slot]!.length + FIELD_OVERHEAD_BYTES;
      this.#names[slot] = '';
      this.#values[slot] = '';
      this.#entryCount--;
    }
  }

  /** Reads an integer (RFC 7541 section 5.1); `mask` selects the prefix bits of the first byte. */
  #readInteger(mask: number): number {
    const bytes = this.#bytes;
    const small = bytes[this.#offset++]! & mask;
    if (small < mask) return small;
    let value = mask;
    for (let shift = 0; shift <= 21; shift += 7) {
      if (this.#offset >= this.#end) throw new HpackError('truncated integer in header block');
      const byte = bytes[this.#offset++]!;
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw new HpackError(`integer above ${INTEGER_MAX}`);
  }

  /** Reads a string (RFC 7541 section 5.2). Sets #lastLiteralInvalid. */
  #readString(isName: boolean): string {
    if (this.#offset >= this.#end) throw new HpackError('missing string in header block');
    const huffman = (this.#bytes[this.#offset]! & 0x80) !== 0;
    const length = this.#readInteger(0x7f);
    const start = this.#offset;
    const end = start + length;
    if (end > this.#end) throw new HpackError('truncated string in header block');
    this.#offset = end;
    if (!huffman) return this.#validateAndDecode(this.#bytes, start, end, isName);
    const capacity = Math.ceil((length * 8) / 5);
    if (capacity > scratch.length) scratch = Buffer.allocUnsafe(capacity);
    const decoded = huffmanDecode(this.#bytes, start, end, scratch);
    if (decoded < 0) throw new HpackError('malformed Huffman string');
    return this.#validateAndDecode(scratch, 0, decoded, isName);
  }

  #validateAndDecode(octets: Buffer, start: number, end: number, isName: boolean): string {
    this.#lastLiteralInvalid = !(isName ? isFieldName(octets, start, end) : isFieldValue(octets, start, end));
    return octets.toString('latin1', start, end);
  }
}

// ---- encoding

/** Upper bound for the bytes that {@link putLiteral} writes. */
export function computeLiteralBytesMax(name: string, value: string): number {
  return 16 + name.length + value.length;
}

export function putInteger(out: Uint8Array, at: number, pattern: number, mask: number, value: number): number {
  if (value < mask) {
    out[at] = pattern | value;
    return at + 1;
  }
  out[at++] = pattern | mask;
  let rest = value - mask;
  for (; rest >= 0x80; rest >>>= 7) out[at++] = (rest & 0x7f) | 0x80;
  out[at] = rest;
  return at + 1;
}

function putString(out: Uint8Array, at: number, text: string): number {
  const coded = huffmanLength(text);
  if (coded < text.length) return huffmanEncode(text, out, putInteger(out, at, 0x80, 0x7f, coded));
  at = putInteger(out, at, 0, 0x7f, text.length);
  for (let i = 0; i < text.length; i++) out[at++] = text.charCodeAt(i);
  return at;
}

/** Writes a literal field; `pattern` and `mask` apply to its first byte (RFC 7541 section 6.2). */
export function putLiteral(
  out: Uint8Array,
  at: number,
  pattern: number,
  mask: number,
  nameIndex: number,
  name: string,
  value: string,
): number {
  at = putInteger(out, at, pattern, mask, nameIndex);
  if (nameIndex === 0) at = putString(out, at, name);
  return putString(out, at, value);
}

/**
 * Encodes a header block without the dynamic table, so it can be built once and sent on any connection. The caller must
 * pass lowercase names and latin1 strings, with pseudo-headers first.
 */
export function encodeHeaderBlock(fields: readonly HeaderField[]): Buffer {
  let capacity = 0;
  for (const [name, value] of fields) capacity += computeLiteralBytesMax(name, value);
  const out = Buffer.allocUnsafe(capacity);
  let at = 0;
  for (const [name, value] of fields) {
    const index = findStaticField(name, value);
    at =
      index > 0
        ? putInteger(out, at, 0x80, 0x7f, index)
        : putLiteral(out, at, 0, 0x0f, findStaticName(name), name, value);
  }
  return out.subarray(0, at);
}

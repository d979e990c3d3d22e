/**
 * CRC-32 (IEEE 802.3, reflected, as in zlib and gzip) and CRC-32C (Castagnoli, as in etcd's hashes) in plain
 * TypeScript, eight bytes per step. For CRC-32, the server injects the node:zlib implementation, which is several times
 * faster; a test compares the two.
 */

/**
 * Returns the CRC-32 of `bytes` as an unsigned 32-bit number. `seed` is the CRC of the preceding bytes, or 0 at the
 * start.
 */
export type Crc32 = (bytes: Uint8Array, seed?: number) => number;

const SLICES = 8;

/** SLICES tables of 256 entries each. Table k holds the CRC of a byte followed by k zero bytes. */
const IEEE_TABLES: Int32Array = makeTables(0xedb88320);
const CASTAGNOLI_TABLES: Int32Array = makeTables(0x82f63b78);

function makeTables(polynomial: number): Int32Array {
  const tables = new Int32Array(SLICES * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ polynomial : crc >>> 1;
    tables[byte] = crc;
  }
  for (let at = 256; at < tables.length; at++) {
    const previous = tables[at - 256]!;
    tables[at] = (previous >>> 8) ^ tables[previous & 0xff]!;
  }
  return tables;
}

/** See {@link Crc32}. */
export function crc32(bytes: Uint8Array, seed = 0): number {
  return updateCrc(IEEE_TABLES, bytes, seed);
}

/** CRC-32C of `bytes`, continuing from `seed` as {@link Crc32} does. */
export function crc32c(bytes: Uint8Array, seed = 0): number {
  return updateCrc(CASTAGNOLI_TABLES, bytes, seed);
}

function updateCrc(t: Int32Array, bytes: Uint8Array, seed: number): number {
  const end = bytes.length;
  let crc = ~seed;
  let at = 0;
  for (; at + SLICES <= end; at += SLICES) {
    crc ^= bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    crc =
      t[1792 + (crc & 0xff)]! ^
      t[1536 + ((crc >>> 8) & 0xff)]! ^
      t[1280 + ((crc >>> 16) & 0xff)]! ^
      t[1024 + (crc >>> 24)]! ^
      t[768 + bytes[at + 4]!]! ^
      t[512 + bytes[at + 5]!]! ^
      t[256 + bytes[at + 6]!]! ^
      t[bytes[at + 7]!]!;
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ t[(crc ^ bytes[at]!) & 0xff]!;
  return ~crc >>> 0;
}

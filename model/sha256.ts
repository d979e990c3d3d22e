/** SHA-256 (FIPS 180-4). Web Crypto is asynchronous, and browsers provide it only over TLS. */
import type { ByteText } from './byte-text.ts';

const BLOCK_BYTES = 64;

const PRIMES: number[] = [];
for (let n = 2; PRIMES.length < 64; n++) if (PRIMES.every((prime) => n % prime !== 0)) PRIMES.push(n);

const toFractionBits = (root: number): number => ((root % 1) * 2 ** 32) | 0;
const INITIAL_HASH = PRIMES.slice(0, 8).map((prime) => toFractionBits(Math.sqrt(prime)));
const ROUND_CONSTANTS = PRIMES.map((prime) => toFractionBits(Math.cbrt(prime)));

const rotate = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

/** Returns the digest in hexadecimal. */
export function sha256(bytes: ByteText): string {
  const message = new DataView(new ArrayBuffer(Math.ceil((bytes.length + 9) / BLOCK_BYTES) * BLOCK_BYTES));
  for (let i = 0; i < bytes.length; i++) message.setUint8(i, bytes.charCodeAt(i));
  message.setUint8(bytes.length, 0x80);
  message.setBigUint64(message.byteLength - 8, BigInt(bytes.length * 8));
  let hash = INITIAL_HASH;
  for (let at = 0; at < message.byteLength; at += BLOCK_BYTES) hash = compress(hash, message, at);
  return hash.map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
}

function compress(hash: readonly number[], message: DataView, offset: number): number[] {
  const schedule: number[] = [];
  const lookBack = (distance: number): number => schedule.at(-distance) ?? 0;
  let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = hash;
  for (const [round, constant] of ROUND_CONSTANTS.entries()) {
    const s0 = rotate(lookBack(15), 7) ^ rotate(lookBack(15), 18) ^ (lookBack(15) >>> 3);
    const s1 = rotate(lookBack(2), 17) ^ rotate(lookBack(2), 19) ^ (lookBack(2) >>> 10);
    const word = round < 16 ? message.getInt32(offset + round * 4) : (lookBack(16) + s0 + lookBack(7) + s1) | 0;
    schedule.push(word);
    const t1 = h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g)) + constant + word;
    const t2 = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
    [a, b, c, d, e, f, g, h] = [(t1 + t2) | 0, a, b, c, (d + t1) | 0, e, f, g];
  }
  return [a, b, c, d, e, f, g, h].map((word, i) => (word + (hash[i] ?? 0)) | 0);
}

/** SHA-256 (FIPS 180-4). Web Crypto is asynchronous, and browsers provide it only over TLS. */
import type { ByteText } from './byte-text.ts';

const BLOCK_BYTES = 64;

const PRIMES: number[] = [];
for (let n = 2; PRIMES.length < 64; n++) if (PRIMES.every((prime) => n % prime !== 0)) PRIMES.push(n);

const toFractionBits = (root: number): number => ((root % 1) * 2 ** 32) | 0;
const INITIAL_HASH = PRIMES.slice(0, 8).map((prime) => toFractionBits(Math.sqrt(prime)));
const ROUND_CONSTANTS = Int32Array.from(PRIMES, (prime) => toFractionBits(Math.cbrt(prime)));

const rotate = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

/** Reused for every block, because a list of routes needs thousands of digests. */
const schedule = new Int32Array(ROUND_CONSTANTS.length);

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

const getWord = (words: Int32Array, index: number): number => words[index] ?? 0;

function extendSchedule(round: number): number {
  const early = getWord(schedule, round - 15);
  const late = getWord(schedule, round - 2);
  const s0 = rotate(early, 7) ^ rotate(early, 18) ^ (early >>> 3);
  const s1 = rotate(late, 17) ^ rotate(late, 19) ^ (late >>> 10);
  return (getWord(schedule, round - 16) + s0 + getWord(schedule, round - 7) + s1) | 0;
}

function compress(hash: readonly number[], message: DataView, offset: number): number[] {
  let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = hash;
  for (let round = 0; round < schedule.length; round++) {
    const word = round < 16 ? message.getInt32(offset + round * 4) : extendSchedule(round);
    schedule[round] = word;
    const t1 =
      h +
      (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) +
      ((e & f) ^ (~e & g)) +
      getWord(ROUND_CONSTANTS, round) +
      word;
    const t2 = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
    h = g;
    g = f;
    f = e;
    e = (d + t1) | 0;
    d = c;
    c = b;
    b = a;
    a = (t1 + t2) | 0;
  }
  return [a, b, c, d, e, f, g, h].map((word, i) => (word + (hash[i] ?? 0)) | 0);
}

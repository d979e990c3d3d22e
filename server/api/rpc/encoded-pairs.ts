/**
 * Accumulates stored key-value pairs as the encoded `kvs` field of a RangeResponse, so that large responses can be
 * built without decoding them. The buffer is reused for the next chunk.
 */
import { assert } from '../../../core/util/assert.ts';

/** Protobuf tag of etcdserverpb.RangeResponse field 2 (length-delimited). */
const KVS_TAG = 0x12;
const LENGTH_BYTES_MAX = 5;
/** A buffer that grows beyond this size is not reused for the next chunk. */
const RETAINED_BYTES_MAX = 1024 * 1024;
const BUFFER_BYTES_MIN = 128 * 1024;

export class EncodedPairs {
  #bytes = new Uint8Array(BUFFER_BYTES_MIN);
  #length = 0;

  /** Copies `pair`, an encoded mvccpb.KeyValue. */
  add(pair: Uint8Array): void {
    const needed = this.#length + 1 + LENGTH_BYTES_MAX + pair.length;
    if (needed > this.#bytes.length) this.#grow(needed);
    const bytes = this.#bytes;
    let at = this.#length;
    bytes[at++] = KVS_TAG;
    let rest = pair.length;
    for (; rest >= 0x80; rest >>>= 7) bytes[at++] = (rest & 0x7f) | 0x80;
    bytes[at++] = rest;
    bytes.set(pair, at);
    this.#length = at + pair.length;
  }

  /** Returns the bytes added since the last call. The next `add` overwrites them. */
  take(): Uint8Array {
    const piece = this.#bytes.subarray(0, this.#length);
    this.#length = 0;
    if (this.#bytes.length > RETAINED_BYTES_MAX) this.#bytes = new Uint8Array(BUFFER_BYTES_MIN);
    return piece;
  }

  #grow(bytesMin: number): void {
    let bytes = this.#bytes.length;
    while (bytes < bytesMin) bytes *= 2;
    const larger = new Uint8Array(bytes);
    larger.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = larger;
  }
}

/** Returns the number of bytes that {@link EncodedPairs.add} writes for a key-value pair of size `pairBytes`. */
export function computeFieldBytes(pairBytes: number): number {
  assert(pairBytes < 2 ** 31, 'a pair fits into a message');
  let lengthBytes = 1;
  for (let rest = pairBytes; rest >= 0x80; rest >>>= 7) lengthBytes++;
  return 1 + lengthBytes + pairBytes;
}

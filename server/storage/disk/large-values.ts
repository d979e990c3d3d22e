/**
 * Reused memory for large values that wait for a commit. In memory of their own they would outlive the young
 * generation, and V8 would collect the whole heap for every 32 MiB of them.
 */
import { CACHED_WRITE_BYTES_MAX } from '../../../core/mvcc/pairs.ts';

export const BLOCK_BYTES = 4 * 1024 * 1024;
/** Limit on the blocks, in use or free. Past it, values stay in their own memory. */
export const BLOCKS_MAX = 16;

export class LargeValues {
  readonly #blocks = new Set<ArrayBufferLike>();
  readonly #free: ArrayBufferLike[] = [];
  /** The blocks with values since the last `seal`; the last one is filled up to `#used`. */
  #open: ArrayBufferLike[] = [];
  #used = BLOCK_BYTES;

  /** Returns the bytes of `value`, in a block if it is large. Smaller values stay in the cache of pairs anyway. */
  hold(value: Uint8Array): Uint8Array {
    const { length } = value;
    if (length <= CACHED_WRITE_BYTES_MAX || length > BLOCK_BYTES) return value;
    if (this.#used + length > BLOCK_BYTES && !this.#openBlock()) return value;
    const held = new Uint8Array(this.#open.at(-1)!, this.#used, length);
    held.set(value);
    this.#used += length;
    return held;
  }

  /** Returns the bytes of `value` in memory that is never reused. */
  lasting(value: Uint8Array): Uint8Array {
    return value.length > CACHED_WRITE_BYTES_MAX && this.#blocks.has(value.buffer) ? Buffer.from(value) : value;
  }

  /** Returns the function that frees the values held since the last call. */
  seal(): () => void {
    const sealed = this.#open;
    this.#open = [];
    this.#used = BLOCK_BYTES;
    // One block stays, for stores that get a large value now and then.
    if (sealed.length === 0) for (const block of this.#free.splice(1)) this.#blocks.delete(block);
    return () => void this.#free.push(...sealed);
  }

  #openBlock(): boolean {
    if (this.#free.length === 0 && this.#blocks.size === BLOCKS_MAX) return false;
    const block = this.#free.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES).buffer;
    this.#blocks.add(block);
    this.#open.push(block);
    this.#used = 0;
    return true;
  }
}

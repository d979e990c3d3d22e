/**
 * A buffer pool for large values that are awaiting a commit. If allocated individually, they would outlive the young
 * generation, and V8 would run a full collection for every 32 MiB of them.
 */
import { CACHED_WRITE_BYTES_MAX } from '../../../core/mvcc/pairs.ts';

export const BLOCK_BYTES = 4 * 1024 * 1024;
/** Maximum number of blocks, in use or free. Beyond this, values stay in their own buffers. */
export const BLOCKS_MAX = 16;

export class LargeValuePool {
  readonly #blocks = new Set<ArrayBufferLike>();
  readonly #freeBlocks: ArrayBufferLike[] = [];
  /** The blocks written since the last `seal`. The last block is filled up to `#usedBytes`. */
  #openBlocks: ArrayBufferLike[] = [];
  #usedBytes = BLOCK_BYTES;

  /** Returns `value`, copied into a block if it is large. Smaller values stay in the key-value cache anyway. */
  store(value: Uint8Array): Uint8Array {
    const { length } = value;
    if (length <= CACHED_WRITE_BYTES_MAX || length > BLOCK_BYTES) return value;
    if (this.#usedBytes + length > BLOCK_BYTES && !this.#openBlock()) return value;
    const pooled = new Uint8Array(this.#openBlocks.at(-1)!, this.#usedBytes, length);
    pooled.set(value);
    this.#usedBytes += length;
    return pooled;
  }

  /** Returns `value` in memory that is never reused, copying it out of the pool if necessary. */
  detach(value: Uint8Array): Uint8Array {
    return value.length > CACHED_WRITE_BYTES_MAX && this.#blocks.has(value.buffer) ? Buffer.from(value) : value;
  }

  /** Returns a function that frees the values stored since the last call. */
  seal(): () => void {
    const sealed = this.#openBlocks;
    this.#openBlocks = [];
    this.#usedBytes = BLOCK_BYTES;
    // Keep one block for stores that receive an occasional large value.
    if (sealed.length === 0) for (const block of this.#freeBlocks.splice(1)) this.#blocks.delete(block);
    return () => void this.#freeBlocks.push(...sealed);
  }

  #openBlock(): boolean {
    if (this.#freeBlocks.length === 0 && this.#blocks.size === BLOCKS_MAX) return false;
    const block = this.#freeBlocks.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES).buffer;
    this.#blocks.add(block);
    this.#openBlocks.push(block);
    this.#usedBytes = 0;
    return true;
  }
}

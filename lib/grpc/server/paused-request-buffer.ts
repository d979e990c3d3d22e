/**
 * Buffers the request bytes of a stream whose method has paused. Their flow control credit has not been returned, so
 * the stream's receive window bounds the buffer. Small frames share a block to avoid per-frame overhead.
 */

const BLOCK_BYTES = 16 * 1024;

export class PausedRequestBuffer {
  #blocks: Buffer[] = [];
  /** Read position in the first block. */
  #start = 0;
  /** Write position in the last block. */
  #writeOffset = 0;

  get isEmpty(): boolean {
    return this.#blocks.length === 0;
  }

  /** Copies `bytes[start..end]`, because a view would keep the whole chunk in memory. */
  add(bytes: Buffer, start: number, end: number): void {
    let from = start;
    const last = this.#blocks.at(-1);
    if (last !== undefined) {
      const copied = bytes.copy(last, this.#writeOffset, from, end);
      this.#writeOffset += copied;
      from += copied;
    }
    if (from === end) return;
    const block = Buffer.allocUnsafeSlow(Math.max(BLOCK_BYTES, end - from));
    this.#writeOffset = bytes.copy(block, 0, from, end);
    this.#blocks.push(block);
  }

  /**
   * Passes the first block to `read`, which returns the position reached. Bytes that were read are never overwritten.
   */
  read(read: (bytes: Buffer, start: number, end: number) => number): void {
    const block = this.#blocks[0];
    if (block === undefined) return;
    const end = this.#blocks.length === 1 ? this.#writeOffset : block.length;
    this.#start = read(block, this.#start, end);
    if (this.#start < end) return;
    this.#blocks.shift();
    this.#start = 0;
  }

  clear(): void {
    this.#blocks = [];
    this.#start = 0;
  }
}

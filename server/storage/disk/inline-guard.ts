/**
 * Decides whether a single durable write runs inline on the calling thread. Two thread switches take as long as a write
 * to a fast disk, so inline writes are twice as fast for a single client. They block the event loop, however, so they
 * are used only while the disk is fast.
 */

/** Maximum average duration of inline writes. Anything slower delays other requests too much. */
export const INLINE_MILLISECONDS_MAX = 1;
/**
 * Maximum credit that fast writes can accumulate to offset slow ones. On a busy host, an occasional write waits for the
 * CPU, and it would wait twice in the thread pool.
 */
export const CREDIT_MILLISECONDS_MAX = 4;
/** Larger writes use the thread pool, where the overhead of switching does not matter. */
export const INLINE_BYTES_MAX = 64 * 1024;
/**
 * Number of writes sent to the thread pool after a slow inline write. Doubles each time the next inline attempt is also
 * slow.
 */
export const PAUSE_WRITES_MIN = 16;
export const PAUSE_WRITES_MAX = 4096;

/** Number of consecutive fast inline writes needed to halve the next pause. */
export const RECOVERY_WRITES = 16;

export class InlineWriteGuard {
  /** Writes remaining until inline writing is tried again. */
  #pauseWrites = 0;
  #nextPauseWrites = PAUSE_WRITES_MIN;
  #fastWrites = 0;
  #creditMs = 0;

  /** Whether to perform this write of `bytes` bytes inline. Must be called once per write. */
  allows(bytes: number): boolean {
    if (bytes > INLINE_BYTES_MAX) return false;
    if (this.#pauseWrites === 0) return true;
    this.#pauseWrites--;
    return false;
  }

  /** Records the duration of an inline write. */
  recordDuration(milliseconds: number): void {
    this.#creditMs = Math.min(this.#creditMs + INLINE_MILLISECONDS_MAX - milliseconds, CREDIT_MILLISECONDS_MAX);
    if (this.#creditMs < 0) {
      this.#creditMs = 0;
      this.#pauseWrites = this.#nextPauseWrites;
      this.#nextPauseWrites = Math.min(this.#nextPauseWrites * 2, PAUSE_WRITES_MAX);
      this.#fastWrites = 0;
    } else if (++this.#fastWrites >= RECOVERY_WRITES) {
      this.#nextPauseWrites = Math.max(this.#nextPauseWrites / 2, PAUSE_WRITES_MIN);
      this.#fastWrites = 0;
    }
  }
}

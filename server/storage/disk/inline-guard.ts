/**
 * Decides whether a single durable write runs on the calling thread. Two thread switches take as long as a write to a
 * fast disk, so for one client inline writes are twice as fast. But they block the event loop, so they are used only
 * while the disk is fast.
 */

/** Inline writes that take longer on average delay other requests too much. */
export const INLINE_MILLISECONDS_MAX = 1;
/**
 * Time that faster writes can save up for slower ones. On a busy machine, single writes wait for the processor, and
 * would wait twice in the pool.
 */
export const CREDIT_MILLISECONDS_MAX = 4;
/** Larger writes use the thread pool, where the overhead of switching does not matter. */
export const INLINE_BYTES_MAX = 64 * 1024;
/** Single writes sent to the pool after a slow inline write. Doubled each time the next attempt is slow, too. */
export const PAUSE_WRITES_MIN = 16;
export const PAUSE_WRITES_MAX = 4096;

/** Fast inline writes in a row that halve the next pause. */
export const FORGIVEN_WRITES = 16;

export class InlineGuard {
  /** Single writes left before inline is tried again. */
  #pauseWrites = 0;
  #nextPauseWrites = PAUSE_WRITES_MIN;
  #fastWrites = 0;
  #creditMs = 0;

  /** Whether to do this single write of `bytes` inline. Must be called once per write. */
  allows(bytes: number): boolean {
    if (bytes > INLINE_BYTES_MAX) return false;
    if (this.#pauseWrites === 0) return true;
    this.#pauseWrites--;
    return false;
  }

  /** Records the duration of an inline write. */
  took(milliseconds: number): void {
    this.#creditMs = Math.min(this.#creditMs + INLINE_MILLISECONDS_MAX - milliseconds, CREDIT_MILLISECONDS_MAX);
    if (this.#creditMs < 0) {
      this.#creditMs = 0;
      this.#pauseWrites = this.#nextPauseWrites;
      this.#nextPauseWrites = Math.min(this.#nextPauseWrites * 2, PAUSE_WRITES_MAX);
      this.#fastWrites = 0;
    } else if (++this.#fastWrites >= FORGIVEN_WRITES) {
      this.#nextPauseWrites = Math.max(this.#nextPauseWrites / 2, PAUSE_WRITES_MIN);
      this.#fastWrites = 0;
    }
  }
}

/**
 * Limits the cost of one render, in both template languages. Templates run on the event loop, so endless loops and unlimited output must be
 * stopped. The budget counts steps and the bytes that are read or created, and throws {@link GoCallError} when it is
 * exceeded.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { isAscii } from '../text/runes.ts';
import { GoCallError } from './errors.ts';

/**
 * Limit on the steps of one render, about half a second. A step is an evaluated expression, a visited item, or {@link
 * BYTES_PER_STEP} bytes of processed text.
 */
export const STEPS_MAX = 3_000_000;
export const BYTES_PER_STEP = 256;
/** Steps for a millisecond of work that cannot be counted otherwise. */
const STEPS_PER_MS = 6_000;
/** Limit on the length of any text in a render, including the output. */
export const TEXT_BYTES_MAX = 32 * 1024 * 1024;

/** Limit on the length of a list that a function creates. */
export const ITEMS_MAX = 500_000;

export class Budget {
  #left = STEPS_MAX;

  spend(steps: number): void {
    this.#left -= steps;
    if (this.#left < 0) {
      throw new GoCallError(`the template exceeded the limit of ${STEPS_MAX} steps; check for an infinite loop`);
    }
  }

  /** Counts the items of a list that a function creates. */
  items(count: number): void {
    if (count > ITEMS_MAX) throw new GoCallError(`the template creates a list of more than ${ITEMS_MAX} items`);
    this.spend(count);
  }

  /** Counts bytes that a function reads. */
  read(bytes: number): void {
    if (bytes >= BYTES_PER_STEP) this.spend(Math.floor(bytes / BYTES_PER_STEP));
  }

  /** Runs work that cannot be counted in steps, and counts its processor time. */
  timed<T>(work: () => T): T {
    const before = process.cpuUsage();
    const result = work();
    this.spend(Math.floor((process.cpuUsage(before).user / 1_000) * STEPS_PER_MS));
    return result;
  }

  /** Counts text that a function processes character by character. */
  letters(text: ByteString): void {
    if (!isAscii(text)) this.spend(text.length);
  }

  /** Counts a text of `bytes` bytes, of which `added` are new. Must be called before the text is created. */
  make(bytes: number, added = bytes): void {
    if (bytes > TEXT_BYTES_MAX)
      throw new GoCallError(`the template creates a string of more than ${TEXT_BYTES_MAX} bytes`);
    this.read(added);
  }
}

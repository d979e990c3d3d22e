/**
 * Limits the cost of a render in both template languages. Templates run on the event loop, so infinite loops and
 * unbounded output must be stopped. The budget counts steps and bytes read or allocated, and throws {@link GoCallError}
 * when exhausted.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { isAscii } from '../text/runes.ts';
import { GoCallError } from './errors.ts';

/**
 * Maximum number of steps per render (about half a second). A step is one evaluated expression, one visited item, or
 * {@link BYTES_PER_STEP} bytes of processed text.
 */
export const STEPS_MAX = 3_000_000;
export const BYTES_PER_STEP = 256;
/** Steps charged per millisecond of work that cannot be metered any other way. */
const STEPS_PER_MS = 6_000;
/** Maximum length of any string in a render, including the output. */
export const TEXT_BYTES_MAX = 32 * 1024 * 1024;

/** Maximum length of a list created by a function. */
export const ITEMS_MAX = 500_000;

export class Budget {
  #remainingSteps = STEPS_MAX;

  spend(steps: number): void {
    this.#remainingSteps -= steps;
    if (this.#remainingSteps < 0) {
      throw new GoCallError(`the template exceeded the limit of ${STEPS_MAX} steps; check for an infinite loop`);
    }
  }

  /** Charges for the items in a list that a function creates. */
  chargeItems(count: number): void {
    if (count > ITEMS_MAX) throw new GoCallError(`the template creates a list of more than ${ITEMS_MAX} items`);
    this.spend(count);
  }

  /** Charges for bytes that a function reads. */
  read(bytes: number): void {
    if (bytes >= BYTES_PER_STEP) this.spend(Math.floor(bytes / BYTES_PER_STEP));
  }

  /** Charges for work that cannot be metered in steps. */
  chargeCpuTime(cpuMs: number): void {
    this.spend(Math.floor(cpuMs * STEPS_PER_MS));
  }

  /** Charges for text that a function processes character by character. */
  chargeRunes(text: ByteString): void {
    if (!isAscii(text)) this.spend(text.length);
  }

  /** Charges for a string of `bytes` bytes, of which `added` are new. Call this before creating the string. */
  chargeString(bytes: number, added = bytes): void {
    if (bytes > TEXT_BYTES_MAX)
      throw new GoCallError(`the template creates a string of more than ${TEXT_BYTES_MAX} bytes`);
    this.read(added);
  }
}

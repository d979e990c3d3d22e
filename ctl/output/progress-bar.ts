/** A progress bar that redraws in place on standard error. Prints nothing unless standard error is a terminal. */
import type { Writable } from 'node:stream';
import { humanizeBytes } from './text.ts';

const BAR_WIDTH = 30;
const REDRAW_INTERVAL_MS = 100;

export class ProgressBar {
  readonly #out: (Writable & { isTTY?: boolean }) | undefined;
  readonly #label: string;
  #lastDrawnAt = 0;
  #isDrawn = false;

  constructor(out: Writable & { isTTY?: boolean }, label: string) {
    this.#out = out.isTTY === true ? out : undefined;
    this.#label = label;
  }

  /** Shows progress as `done` out of `total`. Values are formatted as bytes unless `unit` is provided. */
  show(done: number, total: number, unit: (value: number) => string = humanizeBytes): void {
    const now = performance.now();
    if (this.#out === undefined || (done < total && now - this.#lastDrawnAt < REDRAW_INTERVAL_MS)) return;
    this.#lastDrawnAt = now;
    this.#isDrawn = true;
    const fraction = total === 0 ? 1 : Math.min(done / total, 1);
    const filled = Math.round(fraction * BAR_WIDTH);
    const bar = `${'='.repeat(filled)}${' '.repeat(BAR_WIDTH - filled)}`;
    this.#out.write(`\r${this.#label} [${bar}] ${Math.floor(fraction * 100)}% ${unit(done)} of ${unit(total)}\x1b[K`);
  }

  /** Removes the progress bar. */
  end(): void {
    if (this.#isDrawn) this.#out!.write('\r\x1b[K');
  }
}

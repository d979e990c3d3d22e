/**
 * nginx cannot limit the size of a log, so it logs a request for counting only if a file exists whose name ends with the
 * current period. It therefore stops by itself once the renderer no longer creates those.
 */
import { closeSync, openSync, readdirSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** The configuration derives the period by dropping the last digit of the Unix time. */
const PERIOD_MS = 10_000;

export class LogLeases {
  readonly #directory: string;
  readonly #prefix: string;
  #period: number | undefined;

  constructor(logPath: string) {
    this.#directory = dirname(logPath);
    this.#prefix = `${basename(logPath)}.`;
  }

  /** Lets nginx log for another 10 to 20 seconds. */
  renew(nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS);
    if (period === this.#period) return;
    this.#keepOnly([period, period + 1].map((each) => `${this.#prefix}${each}`));
    this.#period = period;
  }

  release(): void {
    if (this.#period === undefined) return;
    this.#period = undefined;
    try {
      this.#keepOnly([]);
    } catch {
      // They expire anyway.
    }
  }

  #keepOnly(wanted: readonly string[]): void {
    const isLease = (name: string): boolean =>
      name.startsWith(this.#prefix) && /^\d{9,}$/.test(name.slice(this.#prefix.length));
    const present = readdirSync(this.#directory).filter(isLease);
    for (const name of present) if (!wanted.includes(name)) rmSync(join(this.#directory, name), { force: true });
    for (const name of wanted) if (!present.includes(name)) closeSync(openSync(join(this.#directory, name), 'wx'));
  }
}

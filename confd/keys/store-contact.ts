/** Remembers whether the store answers. Logs one line when it has been silent for a while, and one when it is back. */
import { type Logger, messageOf } from '../../lib/host/log.ts';

/** A shorter silence is not reported, because a store that restarts is soon back. */
export const SILENCE_MS = 3_000;

const SILENT = 'the store does not answer: files may be out of date';

export class StoreContact {
  readonly #log: Logger;
  #reason = '';
  #timer: NodeJS.Timeout | undefined;
  #silent = false;

  constructor(log: Logger) {
    this.#log = log;
  }

  /** The problem in one sentence, or undefined if there is none. */
  get trouble(): string | undefined {
    return this.#silent ? `${SILENT} (${this.#reason})` : undefined;
  }

  /** Called whenever the store could not be reached. */
  lost(error: unknown): void {
    this.#reason = messageOf(error);
    this.#timer ??= setTimeout(() => {
      this.#silent = true;
      this.#log.warn({ reason: this.#reason }, SILENT);
    }, SILENCE_MS).unref();
  }

  /** Called whenever the store has answered. */
  answered(): void {
    this.close();
    if (this.#silent) this.#log.info({}, 'the store answers again');
    this.#silent = false;
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}

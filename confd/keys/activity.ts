import { onAbort } from '../../lib/host/wait.ts';

/** Wakes everybody who waits for the next change. */
export class Activity {
  readonly #waiting = new Set<() => void>();

  /** Something has changed: all waits end. */
  tell(): void {
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const resume of waiting) resume();
  }

  /** Resolves at the next {@link tell}, or as soon as `signal` fires. */
  next(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      if (signal.aborted) return resolve();
      const done = () => {
        this.#waiting.delete(done);
        forget();
        resolve();
      };
      const forget = onAbort(signal, done);
      this.#waiting.add(done);
    });
  }
}

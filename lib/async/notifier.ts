import { onAbort } from './wait.ts';

/** Either limit ends a wait without an error, so the caller must check its condition afterward. */
export interface WaitLimits {
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number;
}

/** A condition variable: the owner of some state calls {@link notify} after each change. */
export class Notifier {
  readonly #waiters = new Set<() => void>();

  notify(): void {
    for (const check of this.#waiters) check();
  }

  /** Resolves at the next notification. */
  next(limits: WaitLimits = {}): Promise<void> {
    return this.#wait(() => true, limits);
  }

  /** Resolves as soon as `isDone` returns true, now or at a notification. */
  waitUntil(isDone: () => boolean, limits: WaitLimits = {}): Promise<void> {
    return isDone() ? Promise.resolve() : this.#wait(isDone, limits);
  }

  #wait(isDone: () => boolean, { signal, timeoutMs }: WaitLimits): Promise<void> {
    return new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      const end = (): void => {
        this.#waiters.delete(check);
        clearTimeout(timer);
        removeAbortListener();
        resolve();
      };
      const check = (): void => {
        if (isDone()) end();
      };
      const timer = timeoutMs === undefined ? undefined : setTimeout(end, timeoutMs);
      const removeAbortListener = onAbort(signal, end);
      this.#waiters.add(check);
    });
  }
}

import pLimit, { type LimitFunction } from 'p-limit';

/** Limits how many tasks run concurrently. Additional tasks wait in FIFO order. */
export class ConcurrencyLimiter {
  readonly #limit: LimitFunction;

  constructor(count: number) {
    this.#limit = pLimit(count);
  }

  run<T>(task: () => Promise<T>): Promise<T> {
    if (this.#limit.activeCount < this.#limit.concurrency) return this.#limit(task);
    // Tasks might never yield for I/O, and a long queue must not block the event loop.
    return this.#limit(() => new Promise((resolve) => setImmediate(resolve)).then(task));
  }
}

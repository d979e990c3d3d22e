/** Limits how many tasks run concurrently. Additional tasks wait in FIFO order. */
export class ConcurrencyLimiter {
  #freeSlots: number;
  readonly #waiters: (() => void)[] = [];

  constructor(count: number) {
    this.#freeSlots = count;
  }

  async run<T>(task: () => Promise<T>): Promise<T> {
    await this.#acquire();
    try {
      return await task();
    } finally {
      this.#release();
    }
  }

  async #acquire(): Promise<void> {
    if (this.#freeSlots > 0) this.#freeSlots--;
    else await new Promise<void>((resolve) => this.#waiters.push(resolve));
  }

  #release(): void {
    const next = this.#waiters.shift();
    if (next === undefined) this.#freeSlots++;
    // Tasks might never yield for I/O, and a long queue must not block the event loop.
    else setImmediate(next);
  }
}

/** A background task that runs at the earliest time requested. Requests coalesce, and runs never overlap. */
export class ScheduledTask {
  readonly #run: () => void | Promise<void>;
  readonly #unref: boolean;
  #timer: NodeJS.Timeout | undefined;
  #dueMs = Number.POSITIVE_INFINITY;
  #currentRun: Promise<void> | undefined;
  /** The next run is due and is waiting for the current run to finish. */
  #isQueued = false;
  #isClosed = false;

  /** `run` must not throw. With `unref`, a scheduled run does not keep the process alive. */
  constructor(run: () => void | Promise<void>, { unref = false } = {}) {
    this.#run = run;
    this.#unref = unref;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  runIn(delayMs: number): void {
    const dueMs = performance.now() + delayMs;
    if (this.#isClosed || this.#isQueued || dueMs >= this.#dueMs) return;
    clearTimeout(this.#timer);
    this.#dueMs = dueMs;
    const fire = (): void => {
      this.#dueMs = Number.POSITIVE_INFINITY;
      this.runNow();
    };
    this.#timer = setTimeout(fire, Math.max(delayMs, 0));
    if (this.#unref) this.#timer.unref();
  }

  runNow(): void {
    if (this.#isClosed) return;
    this.#isQueued = this.#currentRun !== undefined;
    if (this.#isQueued) return;
    const result = this.#run();
    if (!(result instanceof Promise)) return;
    this.#currentRun = result.finally(() => {
      this.#currentRun = undefined;
      if (this.#isQueued) this.runNow();
    });
  }

  /** Cancels all future runs and resolves when the current run has finished. */
  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await this.#currentRun;
  }
}

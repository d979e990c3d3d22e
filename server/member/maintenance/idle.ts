/**
 * Schedules background work in slices of a few milliseconds. Slices run back to back while the process is idle, and
 * take at most half of the time while requests or other processes need the CPU.
 */
export interface IdleClock {
  nowMs(): number;
  /** Calls `task` after one turn of the event loop. */
  scheduleImmediate(task: () => void): void;
  scheduleAfter(task: () => void, ms: number): void;
}

/** An event loop turn shorter than this counts as idle. */
export const IDLE_TURN_MS = 0.25;

const REAL_CLOCK: IdleClock = {
  nowMs: () => performance.now(),
  scheduleImmediate: setImmediate,
  scheduleAfter: setTimeout,
};

export class IdleScheduler {
  readonly #clock: IdleClock;
  #tasks: (() => void)[] = [];
  #scheduled = false;
  /** Time spent on background work since the last pause. */
  #busyMs = 0;

  constructor(clock = REAL_CLOCK) {
    this.#clock = clock;
  }

  /** Runs `task` once, asynchronously, after at least `delayMs`. */
  readonly schedule = (task: () => void, delayMs = 0): void => {
    if (delayMs > 0) {
      this.#clock.scheduleAfter(() => this.schedule(task), delayMs);
      return;
    }
    this.#tasks.push(task);
    if (this.#scheduled) return;
    this.#scheduled = true;
    const startMs = this.#clock.nowMs();
    this.#clock.scheduleImmediate(() => {
      const busyMs = this.#busyMs;
      if (this.#clock.nowMs() - startMs < IDLE_TURN_MS) this.#busyMs = 0;
      // Timers wait for at least one millisecond.
      else if (busyMs >= 1) {
        this.#busyMs = 0;
        this.#clock.scheduleAfter(() => this.#run(), busyMs);
        return;
      }
      this.#run();
    });
  };

  #run(): void {
    const tasks = this.#tasks;
    this.#tasks = [];
    this.#scheduled = false;
    const startMs = this.#clock.nowMs();
    for (const task of tasks) task();
    this.#busyMs += this.#clock.nowMs() - startMs;
  }
}

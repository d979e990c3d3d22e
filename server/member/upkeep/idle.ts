/**
 * Schedules background work, which comes in slices of a few milliseconds: without pauses while the process is idle, and
 * for at most half of the time while requests or other processes need the processor.
 */
export interface IdleClock {
  nowMs(): number;
  /** Calls `task` after one turn of the event loop. */
  immediate(task: () => void): void;
  later(task: () => void, ms: number): void;
}

/** Upper limit for a turn of the event loop in which nothing else happened. */
export const QUIET_TURN_MS = 0.25;

const REAL_CLOCK: IdleClock = { nowMs: () => performance.now(), immediate: setImmediate, later: setTimeout };

export class IdleTurns {
  readonly #clock: IdleClock;
  #tasks: (() => void)[] = [];
  #scheduled = false;
  /** Time that the work has taken since its last pause. */
  #heldMs = 0;

  constructor(clock = REAL_CLOCK) {
    this.#clock = clock;
  }

  /** Calls `task` once, later, and not before `delayMs` have passed. */
  readonly schedule = (task: () => void, delayMs = 0): void => {
    if (delayMs > 0) {
      this.#clock.later(() => this.schedule(task), delayMs);
      return;
    }
    this.#tasks.push(task);
    if (this.#scheduled) return;
    this.#scheduled = true;
    const beganMs = this.#clock.nowMs();
    this.#clock.immediate(() => {
      const heldMs = this.#heldMs;
      if (this.#clock.nowMs() - beganMs < QUIET_TURN_MS) this.#heldMs = 0;
      // Timers wait for at least one millisecond.
      else if (heldMs >= 1) {
        this.#heldMs = 0;
        this.#clock.later(() => this.#run(), heldMs);
        return;
      }
      this.#run();
    });
  };

  #run(): void {
    const tasks = this.#tasks;
    this.#tasks = [];
    this.#scheduled = false;
    const beganMs = this.#clock.nowMs();
    for (const task of tasks) task();
    this.#heldMs += this.#clock.nowMs() - beganMs;
  }
}

/**
 * Measures how long this process has actually been running. Clients cannot renew their leases while a member is frozen,
 * for example during a VM migration, so that time must not count against them.
 */
export class RunningClock {
  readonly #stepMsMax: number;
  #lastMs = performance.now();
  #runningMs = 0;

  /** Any longer gap between readings is capped at `stepMsMax`, so the clock must be read more often than that. */
  constructor(stepMsMax: number) {
    this.#stepMsMax = stepMsMax;
  }

  nowMs(): number {
    const nowMs = performance.now();
    this.#runningMs += Math.min(nowMs - this.#lastMs, this.#stepMsMax);
    this.#lastMs = nowMs;
    return this.#runningMs;
  }
}

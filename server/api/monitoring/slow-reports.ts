/**
 * Rate-limits slow-call reports so that logging does not add to the load on an overloaded member. The next report
 * includes the number of suppressed reports.
 */

/** Maximum reports per second. Additional slow calls are only counted. */
export const SLOW_REPORTS_PER_SECOND_MAX = 10;

export class SlowCallReporter<T extends object> {
  readonly #report: (slow: T & { leftOut?: number }) => void;
  readonly #nowMs: () => number;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #reportedCount = 0;
  #suppressedCount = 0;

  /** `nowMs` must be monotonic. */
  constructor(report: (slow: T & { leftOut?: number }) => void, nowMs: () => number = () => performance.now()) {
    this.#report = report;
    this.#nowMs = nowMs;
  }

  add(slow: T): void {
    const nowMs = this.#nowMs();
    if (nowMs - this.#windowStartMs >= 1000) {
      this.#windowStartMs = nowMs;
      this.#reportedCount = 0;
    }
    if (this.#reportedCount === SLOW_REPORTS_PER_SECOND_MAX) {
      this.#suppressedCount++;
      return;
    }
    this.#reportedCount++;
    this.#report(this.#suppressedCount === 0 ? slow : { ...slow, leftOut: this.#suppressedCount });
    this.#suppressedCount = 0;
  }
}

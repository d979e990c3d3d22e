import { nowMs } from '../platform/scheduler.ts';

/** Measures how long a condition has been continuously true. */
export class Stopwatch {
  #sinceMs: number | undefined;

  /** Negative while the condition is false. */
  get ms(): number {
    return this.#sinceMs === undefined ? -1 : nowMs() - this.#sinceMs;
  }

  update(condition: boolean): this {
    this.#sinceMs = condition ? (this.#sinceMs ?? nowMs()) : undefined;
    return this;
  }
}

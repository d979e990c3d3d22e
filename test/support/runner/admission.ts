/** Decides when a slow test file may start. How many files it takes to keep the cores busy depends on their speed. */
import { availableParallelism, cpus } from 'node:os';

const SAMPLE_INTERVAL_MS = 500;
/** The share of all CPU time that must have been idle since the last sample for an extra file to start. */
const IDLE_SHARE_MIN = 0.1;

/** Slow tests spend more than half of their time waiting for processes and timers. */
export const SLOW_FILES_MIN = Math.min(2 * availableParallelism() + 1, 8);
/** Under a CPU quota, the idle time of the host is not ours to use. */
export const SLOW_FILES_MAX =
  cpus().length === availableParallelism() ? Math.min(SLOW_FILES_MIN + 3, 8) : SLOW_FILES_MIN;

/** Returns a function that reports the share of CPU time that was idle since its previous call. */
function createIdleMeter(): () => number {
  let previous = { idle: 0, total: 0 };
  return () => {
    const current = { idle: 0, total: 0 };
    for (const { times } of cpus()) {
      current.idle += times.idle;
      current.total += times.user + times.nice + times.sys + times.irq + times.idle;
    }
    const share = (current.idle - previous.idle) / (current.total - previous.total);
    previous = current;
    return share;
  };
}

/** Starts files in order: up to `minimum` at once, and one more after each sample in which the cores were idle. */
export class Admission {
  readonly #minimum: number;
  readonly #readIdleShare: () => number;
  readonly #waiting = new Set<() => void>();
  #running = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(minimum = SLOW_FILES_MIN, readIdleShare = createIdleMeter()) {
    this.#minimum = minimum;
    this.#readIdleShare = readIdleShare;
  }

  /** Calls `start` once the file may run. Call the result when the file has ended or has been canceled. */
  enter(start: () => void): () => void {
    const entry = () => start();
    this.#waiting.add(entry);
    this.#update();
    return () => {
      if (!this.#waiting.delete(entry)) this.#running--;
      this.#update();
    };
  }

  #update(extra = 0): void {
    const limit = Math.max(this.#minimum, this.#running + extra);
    for (const start of [...this.#waiting].slice(0, limit - this.#running)) {
      this.#waiting.delete(start);
      this.#running++;
      start();
    }
    clearTimeout(this.#timer);
    if (this.#waiting.size === 0) return;
    this.#readIdleShare();
    this.#timer = setTimeout(() => this.#update(this.#readIdleShare() >= IDLE_SHARE_MIN ? 1 : 0), SAMPLE_INTERVAL_MS);
  }
}

/**
 * A monotonic clock that continues while the machine sleeps, like the lease on the server. On Linux, performance.now()
 * stops then. Changes of the wall clock do not affect it.
 */
import { uptime } from 'node:os';

/**
 * A larger difference between the wall clock and the monotonic clock may come from a sleep. os.uptime(), which costs 50
 * µs, tells.
 */
const SUSPICIOUS_MS = 50;

/** The clocks that it combines, in milliseconds; tests replace them. */
export interface TimeSources {
  /** Monotonic, but may stop while the machine sleeps. */
  awake(): number;
  wall(): number;
  /** Time since the machine started, including sleep. */
  sinceBoot(): number;
}

const system: TimeSources = {
  awake: () => performance.now(),
  wall: () => Date.now(),
  sinceBoot: () => uptime() * 1_000,
};

export class SleepAwareClock {
  readonly #sources: TimeSources;
  readonly #bootAheadMs: number;
  #wallAheadMs: number;
  #sleptMs = 0;

  constructor(sources: TimeSources = system) {
    this.#sources = sources;
    this.#bootAheadMs = sources.sinceBoot() - sources.awake();
    this.#wallAheadMs = sources.wall() - sources.awake();
  }

  nowMs(): number {
    const { awake, wall, sinceBoot } = this.#sources;
    const wallAheadMs = wall() - awake();
    if (Math.abs(wallAheadMs - this.#wallAheadMs) > SUSPICIOUS_MS) {
      this.#wallAheadMs = wallAheadMs;
      this.#sleptMs = Math.max(this.#sleptMs, sinceBoot() - awake() - this.#bootAheadMs);
    }
    return awake() + this.#sleptMs;
  }
}

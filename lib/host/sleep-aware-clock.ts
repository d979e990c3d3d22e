/**
 * A monotonic clock that keeps running while the host is suspended, as the lease on the server does. On Linux,
 * performance.now() stops during a suspend. Wall clock changes do not affect this clock.
 */
import { uptime } from 'node:os';

/**
 * A larger jump between the wall clock and the monotonic clock may indicate a suspend. It is confirmed with
 * os.uptime(), which costs 50 µs.
 */
const CLOCK_JUMP_THRESHOLD_MS = 50;

/** The underlying clocks, in milliseconds. Tests replace them. */
export interface TimeSources {
  /** Monotonic, but may stop while the machine sleeps. */
  awake(): number;
  wall(): number;
  /** Time since the machine started, including sleep. */
  sinceBootMs(): number;
}

const systemTimeSources: TimeSources = {
  awake: () => performance.now(),
  wall: () => Date.now(),
  sinceBootMs: () => uptime() * 1_000,
};

export class SleepAwareClock {
  readonly #sources: TimeSources;
  readonly #bootOffsetMs: number;
  #wallOffsetMs: number;
  #sleptMs = 0;

  constructor(sources: TimeSources = systemTimeSources) {
    this.#sources = sources;
    this.#bootOffsetMs = sources.sinceBootMs() - sources.awake();
    this.#wallOffsetMs = sources.wall() - sources.awake();
  }

  nowMs(): number {
    const { awake, wall, sinceBootMs } = this.#sources;
    const wallAheadMs = wall() - awake();
    if (Math.abs(wallAheadMs - this.#wallOffsetMs) > CLOCK_JUMP_THRESHOLD_MS) {
      this.#wallOffsetMs = wallAheadMs;
      this.#sleptMs = Math.max(this.#sleptMs, sinceBootMs() - awake() - this.#bootOffsetMs);
    }
    return awake() + this.#sleptMs;
  }
}

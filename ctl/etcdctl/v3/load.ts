/** Load generation: the pace of requests, and statistics of their latency. */
import { sleep } from '../../../lib/host/wait.ts';

/** A fixed rate of requests for a fixed time, shared by all callers. A caller that falls behind need not catch up. */
export class Pace {
  readonly #started = performance.now();
  readonly #stepMs: number;
  readonly #endMs: number;
  #nextMs = 0;

  constructor(perSecond: number, durationSeconds: number) {
    this.#stepMs = 1_000 / perSecond;
    this.#endMs = durationSeconds * 1_000;
  }

  get elapsedSeconds(): number {
    return (performance.now() - this.#started) / 1_000;
  }

  /** Waits for the next turn. Returns false when the time is over. */
  async next(signal: AbortSignal): Promise<boolean> {
    const now = performance.now() - this.#started;
    const at = Math.max(this.#nextMs, now - 1_000);
    if (at >= this.#endMs || signal.aborted) return false;
    this.#nextMs = at + this.#stepMs;
    if (at > now) await sleep(at - now, signal);
    return !signal.aborted;
  }
}

/** Accumulates statistics without storing each request. */
export class Results {
  count = 0;
  /** Seconds. */
  slowest = 0;
  #sum = 0;
  #squares = 0;
  /** Number of errors by message. */
  readonly errors = new Map<string, number>();

  add(seconds: number, error: string | undefined): void {
    if (error !== undefined) {
      this.errors.set(error, (this.errors.get(error) ?? 0) + 1);
      return;
    }
    this.count++;
    this.slowest = Math.max(this.slowest, seconds);
    this.#sum += seconds;
    this.#squares += seconds * seconds;
  }

  /** Seconds. */
  get stddev(): number {
    if (this.count === 0) return 0;
    const mean = this.#sum / this.count;
    return Math.sqrt(Math.max(this.#squares / this.count - mean * mean, 0));
  }
}

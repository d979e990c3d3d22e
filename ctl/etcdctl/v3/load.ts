/** Load generation: request pacing and latency statistics. */
import { sleep } from '../../../lib/async/wait.ts';

/**
 * Paces requests at a fixed rate for a fixed duration, shared across all callers. Callers that fall behind do not have
 * to catch up.
 */
export class RequestPacer {
  readonly #startedAtMs = performance.now();
  readonly #intervalMs: number;
  readonly #endMs: number;
  #nextMs = 0;

  constructor(perSecond: number, durationSeconds: number) {
    this.#intervalMs = 1_000 / perSecond;
    this.#endMs = durationSeconds * 1_000;
  }

  get elapsedSeconds(): number {
    return (performance.now() - this.#startedAtMs) / 1_000;
  }

  /** Waits for the next slot. Returns false once the duration has elapsed. */
  async next(signal: AbortSignal): Promise<boolean> {
    const now = performance.now() - this.#startedAtMs;
    const at = Math.max(this.#nextMs, now - 1_000);
    if (at >= this.#endMs || signal.aborted) return false;
    this.#nextMs = at + this.#intervalMs;
    if (at > now) await sleep(at - now, signal);
    return !signal.aborted;
  }
}

/** Accumulates statistics without storing each request. */
export class LatencyStats {
  count = 0;
  /** Highest latency, in seconds. */
  slowest = 0;
  #sum = 0;
  #sumOfSquares = 0;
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
    this.#sumOfSquares += seconds * seconds;
  }

  /** Standard deviation of the latency, in seconds. */
  get stddev(): number {
    if (this.count === 0) return 0;
    const mean = this.#sum / this.count;
    return Math.sqrt(Math.max(this.#sumOfSquares / this.count - mean * mean, 0));
  }
}

/** A closed loop for streaming calls: starts round trips until the deadline, then waits for those in flight. */
import { Histogram } from '../support/histogram.ts';
import type { LoadResult } from '../support/load.ts';

export class RoundTrips {
  #latencyMs = new Histogram();
  #endMs = 0;
  #inFlight = 0;
  #resolve: (() => void) | undefined;
  #reject: ((error: Error) => void) | undefined;

  /** `begin` must start each client's first round trip by calling `tryStart`. */
  async run(ms: number, begin: () => void): Promise<LoadResult> {
    this.#latencyMs = new Histogram();
    const cpu = process.cpuUsage();
    const startMs = performance.now();
    this.#endMs = startMs + ms;
    await new Promise<void>((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
      begin();
    });
    const seconds = (performance.now() - startMs) / 1000;
    const { user, system } = process.cpuUsage(cpu);
    const latencyMs = this.#latencyMs;
    return { perSecond: latencyMs.count / seconds, latencyMs, generatorCpuPart: (user + system) / 1e6 / seconds };
  }

  /** Returns true if another round trip may start. The caller must then call `finish` when it completes. */
  tryStart(): boolean {
    if (performance.now() >= this.#endMs) return false;
    this.#inFlight++;
    return true;
  }

  record(ms: number): void {
    this.#latencyMs.record(ms);
  }

  /** Completes a round trip. `next` starts another if time remains. */
  finish(next: () => void): void {
    next();
    if (--this.#inFlight === 0) this.#resolve?.();
  }

  fail(error: Error): void {
    this.#reject?.(error);
  }
}

/** The latency histogram that the renderer's metrics and `route list --traffic` share. */

/** Upper bounds in milliseconds. One more bucket holds the longer durations. */
export const LATENCY_BOUNDS_MS = [1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000];

export interface Latency {
  /** Not cumulative. */
  readonly counts: number[];
  seconds: number;
}

export const createLatency = (): Latency => ({ counts: Array(LATENCY_BOUNDS_MS.length + 1).fill(0), seconds: 0 });

export function observeLatency(latency: Latency, seconds: number): void {
  const found = LATENCY_BOUNDS_MS.findIndex((ms) => seconds <= ms / 1_000);
  const bucket = found === -1 ? LATENCY_BOUNDS_MS.length : found;
  latency.counts[bucket] = (latency.counts[bucket] ?? 0) + 1;
  latency.seconds += seconds;
}

/** `scale` extrapolates from a sample. */
export function addLatency(total: Latency, { counts, seconds }: Latency, scale = 1): Latency {
  for (const [bucket, count] of counts.entries())
    total.counts[bucket] = (total.counts[bucket] ?? 0) + Math.round(count * scale);
  total.seconds += seconds * scale;
  return total;
}

/**
 * Latency histogram for one run. Percentiles are accurate to within 1%, and recording is cheap enough for a million
 * values.
 */

const BUCKETS_PER_DECADE = 230;
const DECADES = 8;

/** Records values in milliseconds, covering 1 us to 100 s. */
export class Histogram {
  readonly #counts = new Uint32Array(BUCKETS_PER_DECADE * DECADES + 1);
  count = 0;
  maxMs = 0;

  record(ms: number): void {
    const bucket = Math.round((Math.log10(Math.max(ms, 1e-3)) + 3) * BUCKETS_PER_DECADE);
    this.#counts[Math.min(bucket, this.#counts.length - 1)]!++;
    this.count++;
    if (ms > this.maxMs) this.maxMs = ms;
  }

  /** Returns the `p` quantile, where `p` is between 0 and 1. */
  percentile(p: number): number {
    let left = Math.ceil(this.count * p);
    for (let i = 0; i < this.#counts.length; i++) {
      left -= this.#counts[i]!;
      if (left <= 0) return 10 ** (i / BUCKETS_PER_DECADE - 3);
    }
    return Number.NaN;
  }
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
}

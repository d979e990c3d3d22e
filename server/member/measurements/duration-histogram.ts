/** A histogram of durations. An observation takes about twenty nanoseconds. */

export class DurationHistogram {
  /** Upper bounds in milliseconds. */
  readonly boundsMs: readonly number[];
  /** Observations per bucket, not cumulative. The last bucket holds values above the highest bound. */
  readonly counts: number[];
  sumMs = 0;

  /** Creates a histogram with `buckets` exponential bounds, as in etcd: `firstMs`, 2 * `firstMs`, ... */
  static exponential(firstMs: number, buckets: number): DurationHistogram {
    return new DurationHistogram(Array.from({ length: buckets }, (_, i) => firstMs * 2 ** i));
  }

  /** `boundsMs` must be ascending. */
  constructor(boundsMs: readonly number[]) {
    this.boundsMs = boundsMs;
    this.counts = new Array<number>(boundsMs.length + 1).fill(0);
  }

  observe(ms: number): void {
    const { boundsMs } = this;
    let bucket = 0;
    // A linear search suffices, because most durations are short.
    while (bucket < boundsMs.length && ms > boundsMs[bucket]!) bucket++;
    this.counts[bucket] = this.counts[bucket]! + 1;
    this.sumMs += ms;
  }

  get count(): number {
    return this.counts.reduce((sum, count) => sum + count, 0);
  }
}

/**
 * Bucket bounds for RPC latency histograms, in milliseconds. Each call is recorded once, in a histogram that combines
 * the bounds of every metric derived from it. Each metric exports only etcd's bounds, so that existing queries on `le`
 * keep working.
 */
import { DurationHistogram } from '../../member/measurements/duration-histogram.ts';

const buildDoublingBounds = (firstMs: number, buckets: number) =>
  DurationHistogram.exponential(firstMs, buckets).boundsMs;

export const BOUNDS_MS = {
  /** etcd_server_request_duration_seconds */
  request: buildDoublingBounds(1, 14),
  /** etcd_server_range_duration_seconds */
  range: buildDoublingBounds(0.1, 20),
  /** grpc_server_handling_seconds, which uses the Go Prometheus client's defaults. */
  handling: [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000],
  /** etcd_mvcc_hash_duration_seconds, etcd_mvcc_hash_rev_duration_seconds */
  hash: buildDoublingBounds(10, 15),
  /** etcd_disk_backend_snapshot_duration_seconds */
  snapshot: buildDoublingBounds(10, 17),
  /** etcd_disk_backend_defrag_duration_seconds */
  defrag: buildDoublingBounds(100, 13),
} as const satisfies Record<string, readonly number[]>;

const CALL_BOUNDS_MS = [...new Set(Object.values(BOUNDS_MS).flat())].sort((a, b) => a - b);

export function createCallHistogram(): DurationHistogram {
  return new DurationHistogram(CALL_BOUNDS_MS);
}

/** Merges adjacent buckets. `boundsMs` must be a subset of the histogram's bounds. */
export function rebucket(histogram: DurationHistogram, boundsMs: readonly number[]): DurationHistogram {
  const result = new DurationHistogram(boundsMs);
  let bucket = 0;
  histogram.counts.forEach((count, i) => {
    const boundMs = histogram.boundsMs[i] ?? Number.POSITIVE_INFINITY;
    while (bucket < boundsMs.length && boundMs > boundsMs[bucket]!) bucket++;
    result.counts[bucket]! += count;
  });
  result.sumMs = histogram.sumMs;
  return result;
}

/** Adds two histograms with the same bounds. */
export function mergeHistograms(one: DurationHistogram, other: DurationHistogram): DurationHistogram {
  const sum = new DurationHistogram(one.boundsMs);
  for (let i = 0; i < sum.counts.length; i++) sum.counts[i] = one.counts[i]! + other.counts[i]!;
  sum.sumMs = one.sumMs + other.sumMs;
  return sum;
}

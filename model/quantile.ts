/** Estimates a quantile from histogram bucket counts, interpolating linearly within a bucket. */
export function estimateQuantile(
  boundsMs: readonly number[],
  counts: readonly number[],
  fraction: number,
): number | null {
  const total = counts.reduce((sum, count) => sum + count, 0);
  if (total === 0) return null;
  let left = total * fraction;
  for (const [i, count] of counts.entries()) {
    const from = boundsMs[i - 1] ?? 0;
    const to = boundsMs[i] ?? from;
    if (count > 0 && left <= count) return from + ((to - from) * left) / count;
    left -= count;
  }
  return boundsMs.at(-1) ?? null;
}

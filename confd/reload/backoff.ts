/** Doubles from the minimum to the maximum. */
export interface BackoffRange {
  readonly minMs: number;
  readonly maxMs: number;
}

/** The backoff for a reload that can disturb a working service. */
export const SLOW_BACKOFF: BackoffRange = { minMs: 60_000, maxMs: 3_600_000 };

export const computeDelayMs = ({ minMs, maxMs }: BackoffRange, doublings: number): number =>
  Math.min(minMs * 2 ** doublings, maxMs);

/** Merges the states of the rate limits. Like registers, they can be merged in any order. */
import { compareCodeUnits } from '../grouping.ts';
import type { LimitState } from './records.ts';

export const NO_USAGE: LimitState = { fullAtMs: {}, horizonMs: 0 };

export function mergeLimitStates(a: LimitState, b: LimitState): LimitState {
  const horizonMs = Math.max(a.horizonMs, b.horizonMs);
  const buckets = [...Object.entries(a.fullAtMs), ...Object.entries(b.fullAtMs)]
    .filter(([, fullAtMs]) => fullAtMs > horizonMs)
    .sort(([nameA, msA], [nameB, msB]) => compareCodeUnits(nameA, nameB) || msA - msB);
  return { fullAtMs: Object.fromEntries(buckets), horizonMs };
}

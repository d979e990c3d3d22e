/**
 * Recognizes values that have already failed. Nothing records which key made a release fail, so the suspects are all of
 * its changes together, and a different value for any one of them counts as a fix.
 */
import type { ByteText } from '../byte-text.ts';
import { isGoodRelease, type Outcomes } from './outcomes.ts';
import type { Release } from './release.ts';
import { decodeValues, diffKeys, type Values } from './values.ts';

export interface FailedValues {
  readonly release: number;
  /** The keys that the release changed, compared with the last release that did not fail. Sorted. */
  readonly keys: readonly ByteText[];
}

/** Returns the earliest failed release whose changes are all in `values`. `history` is newest first. */
export function findFailedValues(
  prefix: ByteText,
  values: Values,
  history: readonly Release[],
  outcomes: Outcomes,
): FailedValues | undefined {
  const good = history.filter((each) => isGoodRelease(each, outcomes));
  for (const { number: release, record } of history.toReversed()) {
    if (outcomes.get(release) !== 'failed') continue;
    const failed = decodeValues(record, prefix);
    const base = good.find(({ number }) => number < release);
    const keys = diffKeys(decodeValues(base?.record, prefix), failed);
    const repeats = (other: Values): boolean => keys.every((key) => other.get(key) === failed.get(key));
    if (keys.length === 0 || !repeats(values)) continue;
    // The cause was elsewhere if the same values have been published since without failing.
    const later = good.filter(({ number }) => number > release);
    if (!later.some((each) => repeats(decodeValues(each.record, prefix)))) return { release, keys };
  }
  return undefined;
}

/** Whether a plain rollback from the release `stable` can go to `release`. It goes to the newest that qualifies. */
export function isRollbackTarget(
  prefix: ByteText,
  release: Release,
  stable: number,
  history: readonly Release[],
  outcomes: Outcomes,
): boolean {
  if (release.number >= stable || !isGoodRelease(release, outcomes)) return false;
  return findFailedValues(prefix, decodeValues(release.record, prefix), history, outcomes) === undefined;
}

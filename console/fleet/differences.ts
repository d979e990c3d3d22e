/** A brief summary of how a change affected its value. Values are read lazily on first use. */
import { createLookup } from '../components/lookup.ts';
import { readChangeValues } from './change-details.ts';
import type { RecordedChange } from './changes.ts';
import { compareValues, type ValueDifference } from './compare-values.ts';

export type Difference = ValueDifference;

const lookup = createLookup<Difference>();

/** Undefined until the values have been read. */
export function lookupDifference(change: RecordedChange): Difference | undefined {
  return lookup(`${change.revision} ${change.key}`, async () => {
    const [before, after] = await readChangeValues(change);
    return compareValues(before, after);
  });
}

/** A brief summary of how a change affected its value. Values are read lazily on first use. */
import type { InvalidRecord } from '../../model/invalid-record.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride } from '../../model/services/override.ts';
import { createLookup } from '../components/lookup.ts';
import { toLossyText } from '../store/bytes.ts';
import { readChangeValues } from './change-details.ts';
import type { RecordedChange } from './changes.ts';
import { compareValues, type ValueDifference } from './compare-values.ts';

export type Difference = ValueDifference & {
  /** The new value, if the key is an override. */
  readonly override?: Override | InvalidRecord;
};

const lookup = createLookup<Difference>();

/** Undefined until the values have been read. */
export function lookupDifference(change: RecordedChange): Difference | undefined {
  return lookup(`${change.revision} ${change.key}`, async () => {
    const [before, after] = await readChangeValues(change);
    const isOverride = after !== undefined && change.key.startsWith(OVERRIDES_PREFIX);
    return { ...compareValues(before, after), ...(isOverride && { override: parseOverride(toLossyText(after)) }) };
  });
}

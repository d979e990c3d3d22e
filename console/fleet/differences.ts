/** What a change did to its value, in as few words as possible. Values are read when somebody first asks. */
import { signal } from '@preact/signals';
import type { InvalidRecord } from '../../model/invalid-record.ts';
import { OVERRIDES_PREFIX, type Override, readOverride } from '../../model/services/override.ts';
import { toLossyText } from '../store/bytes.ts';
import { type Change, valuesOf } from './changes.ts';
import type { ValueDifference } from './compare-values.ts';

export type Difference = ValueDifference & {
  /** The new value, if the key is an override. */
  readonly override?: Override | InvalidRecord;
};

const KEPT_MAX = 500;

const known = signal<ReadonlyMap<string, Difference>>(new Map());
const asked = new Set<string>();

/** Undefined until the values have been read. */
export function differenceOf(change: Change): Difference | undefined {
  const name = `${change.revision} ${change.key}`;
  const found = known.value.get(name);
  if (found === undefined && !asked.has(name)) {
    asked.add(name);
    // The comparison is loaded on demand, to keep the first screen small.
    void Promise.all([valuesOf(change), import('./compare-values.ts')]).then(
      ([[before, after], { compareValues }]) => {
        const isOverride = after !== undefined && change.key.startsWith(OVERRIDES_PREFIX);
        const difference = {
          ...compareValues(before, after),
          ...(isOverride && { override: readOverride(toLossyText(after)) }),
        };
        known.value = new Map([...[...known.peek()].slice(1 - KEPT_MAX), [name, difference]]);
      },
      // Compacted, or no majority: the next visit asks again.
      () => asked.delete(name),
    );
  }
  return found;
}

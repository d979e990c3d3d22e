/** Reads more about past changes. The first screen does not need this, so it is kept out of changes.ts. */

import { isReport } from '../../model/records/system-keys.ts';
import type { Bytes } from '../store/bytes.ts';
import { readKey } from '../store/keys.ts';
import { type Change, PAGE, readChanges } from './changes.ts';

/** All changes from revision `first` to `last`, without reports; undefined if there are too many to read. */
export async function readChangesBetween(
  prefix: Bytes,
  first: number,
  last: number,
  isKey = false,
): Promise<Change[] | undefined> {
  // The cursor is the position of a change, and the page begins just before it.
  const { changes: found, next } = await readChanges(
    prefix,
    { limit: PAGE, from: first, cursor: `${last + 1}.0` },
    isKey,
  );
  return next === '' ? found.filter(({ key }) => !isReport(key)) : undefined;
}

/** The value before a change, and after it; undefined: there was none. */
export async function valuesOf({ key, revision: at, created, type }: Change): Promise<readonly (Bytes | undefined)[]> {
  const [before, after] = await Promise.all([
    created ? undefined : readKey(key, at - 1),
    type === 'delete' ? undefined : readKey(key, at),
  ]);
  return [before?.pair?.value, after?.pair?.value];
}

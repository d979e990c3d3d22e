/** Reads details of past changes. Kept out of changes.ts because the initial bundle does not need it. */

import { isReportKey } from '../../model/records/system-keys.ts';
import type { Bytes } from '../store/bytes.ts';
import { type Pair, readKey } from '../store/keys.ts';
import { PAGE_SIZE, type RecordedChange, readChanges } from './changes.ts';

/**
 * Returns all changes from revision `first` to `last`, excluding reports, or undefined if there are too many to read.
 */
export async function readChangesBetween(
  prefix: Bytes,
  first: number,
  last: number,
  isKey = false,
): Promise<RecordedChange[] | undefined> {
  // The cursor is the position of a change, and the page begins just before it.
  const { changes: found, next } = await readChanges(
    prefix,
    { limit: PAGE_SIZE, from: first, cursor: `${last + 1}.0` },
    isKey,
  );
  return next === '' ? found.filter(({ key }) => !isReportKey(key)) : undefined;
}

/** Returns the key-value pairs before and after a change. A pair is undefined if the key did not exist. */
export async function readChangePairs({
  key,
  revision: at,
  created,
  type,
}: RecordedChange): Promise<readonly (Pair | undefined)[]> {
  const [before, after] = await Promise.all([
    created ? undefined : readKey(key, at - 1),
    type === 'delete' ? undefined : readKey(key, at),
  ]);
  return [before?.pair, after?.pair];
}

export async function readChangeValues(change: RecordedChange): Promise<readonly (Bytes | undefined)[]> {
  return (await readChangePairs(change)).map((pair) => pair?.value);
}

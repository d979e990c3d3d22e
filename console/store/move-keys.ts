/** Plans a bulk copy, rename or deletion. */
import { t } from '../text/text.ts';
import type { Bytes } from './bytes.ts';
import { type Pair, readAll, readKey, readPrefix } from './keys.ts';
import { lookUpKeys } from './model-store.ts';
import type { ReviewedEdit } from './reviewed-edit.ts';
import { ResponseError } from './session.ts';

/** Maximum number of keys that the console reads for a bulk operation. Use rosterctl for an entire store. */
export const KEYS_MAX = 10_000;
/** Keys per request. */
const PAGE_SIZE = 500;

/** A selected item: a single key, or all keys under a prefix. */
export interface SelectionItem {
  readonly at: Bytes;
  readonly isFolder: boolean;
}

/** Reads all selected keys, without duplicates. */
export async function readSelection(selection: readonly SelectionItem[]): Promise<readonly Pair[]> {
  const found = new Map<Bytes, Pair>();
  for (const { at, isFolder } of selection) {
    if (isFolder) {
      const { count } = await readPrefix(at, { count_only: true });
      if (found.size + count > KEYS_MAX)
        throw preconditionError(t('Selections are limited to {n} keys.', { n: KEYS_MAX }));
    }
    const pairs = isFolder ? (await readAll(at, PAGE_SIZE)).pairs : [(await readKey(at)).pair];
    for (const pair of pairs) if (pair !== undefined) found.set(pair.key, pair);
  }
  return [...found.values()];
}

export const toDeletion = ({ key, modRevision }: Pair): ReviewedEdit => ({ key, modRevision, value: undefined });

/** `from` and `to` are the old and new prefix or key. Returns one edit for each pair, in order. */
export async function planCopies(pairs: readonly Pair[], from: Bytes, to: Bytes): Promise<readonly ReviewedEdit[]> {
  // Without its slash, the prefix would run into the names under it.
  const start = from.endsWith('/') && !to.endsWith('/') && pairs.some(({ key }) => key !== from) ? `${to}/` : to;
  const targets = pairs.map(({ key }) => start + key.slice(from.length));
  const sources = new Set(pairs.map(({ key }) => key));
  if (targets.some((key) => sources.has(key)))
    throw preconditionError(t('The destination overlaps the selected keys.'));
  const existing = await lookUpKeys(targets);
  return targets.map((key, i) => ({
    key,
    modRevision: existing[i]?.modRevision ?? 0,
    value: pairs[i]!.value,
    lease: '0',
  }));
}

/** The new keys inherit the leases of the originals. */
export const toRenames = (copies: readonly ReviewedEdit[], pairs: readonly Pair[]): ReviewedEdit[] =>
  copies.map((copy, i) => ({ ...copy, lease: pairs[i]!.lease, original: toDeletion(pairs[i]!) }));

const preconditionError = (error: string) => new ResponseError(412, { error });

/** The changes that the watches of both clients yield, and how a watch derives them from a listing after a gap. */
import type { Author } from './authorship.ts';

/** Marks a change that follows missed changes. */
export interface GapFlag {
  /**
   * Whether earlier changes to this key may have been missed, because the store compacted them before delivery or was
   * restored or rebuilt. If true, this change was detected by relisting the keys.
   */
  readonly gap: boolean;
}

/** The deletion of a key. */
export type DeleteChange = GapFlag & {
  /** Distinguishes a deletion from a put. */
  readonly type: 'delete';
  /** The full key, decoded as UTF-8. */
  readonly key: string;
  /** The store revision of the deletion or, after a gap, of the listing that detected it. */
  readonly revision: number;
  /** Present only if the `authors` option is set. */
  readonly author?: Author;
};

/** How to read the items of a client's listing. */
export interface ListedItemFormat<Item extends { readonly key: string }, Entry> {
  getRevision(item: Item): number;
  toEntry(item: Item): Entry;
  decodeKey(key: Item['key']): string;
}

/**
 * Yields puts in revision order, followed by deletes, whose original revisions are no longer available. Updates `known`,
 * the last known revision of each key. With `isReset`, every item counts as written.
 */
export function* diffListing<Item extends { readonly key: string }, Entry extends object>(
  known: Map<Item['key'], number>,
  { items, revision, isReset = false }: { items: readonly Item[]; revision: number; isReset?: boolean },
  format: ListedItemFormat<Item, Entry>,
): Generator<(Entry & GapFlag & { readonly type: 'put' }) | DeleteChange, void, void> {
  const written = items.filter((item) => isReset || known.get(item.key) !== format.getRevision(item));
  written.sort((a, b) => format.getRevision(a) - format.getRevision(b));
  for (const item of written) {
    known.set(item.key, format.getRevision(item));
    yield { type: 'put', gap: true, ...format.toEntry(item) };
  }
  const present = new Set(items.map(({ key }) => key));
  for (const key of [...known.keys()]) {
    if (present.has(key)) continue;
    known.delete(key);
    yield { type: 'delete', gap: true, key: format.decodeKey(key), revision };
  }
}

/**
 * Computes the changes that bring a store to the desired state. Merges two sorted streams, so neither has to fit in
 * memory.
 */
import type { KeyValue } from '../../client/index.ts';
import { type ByteString, bytesEqual } from '../../core/util/bytes.ts';

/** The desired state of one key. */
export interface Wanted {
  key: ByteString;
  value: Uint8Array;
  /** Lease ID: 0 for no lease, or undefined to keep the key's current lease. */
  lease: bigint | undefined;
  /** Leave the key unchanged. */
  untouched?: boolean;
  /** The reason for the write, if it varies between keys. */
  reason?: string;
}

export interface Change {
  key: ByteString;
  /** The current key-value pair, or undefined if the key does not exist. */
  before: KeyValue | undefined;
  /** Undefined to delete the key. */
  after: Wanted | undefined;
}

/** One batch of comparison results. */
export interface Step {
  changes: Change[];
  /** The number of keys that need no change. */
  unchanged: number;
}

/** Iterates over paginated items in key order. */
class Cursor<T extends { key: ByteString }> {
  readonly #pages: AsyncIterator<readonly T[]>;
  #page: readonly T[] = [];
  #at = 0;
  #ended = false;

  constructor(pages: AsyncIterable<readonly T[]>) {
    this.#pages = pages[Symbol.asyncIterator]();
  }

  /** The current item. Undefined if the source is exhausted or `load` must be called first. */
  get item(): T | undefined {
    return this.#page[this.#at];
  }

  advance(): void {
    this.#at++;
  }

  /** Loads the next page if the current page is exhausted. */
  async load(): Promise<void> {
    while (this.#at >= this.#page.length && !this.#ended) {
      const { value, done } = await this.#pages.next();
      this.#ended = done === true;
      this.#page = done === true ? [] : value;
      this.#at = 0;
    }
  }

  async close(): Promise<void> {
    await this.#pages.return?.();
  }
}

export interface Met<A, B> {
  a: A | undefined;
  b: B | undefined;
}

/** Joins two sorted sources by key, keeping unmatched items from both. Yields one array per page read. */
export async function* sideBySide<A extends { key: ByteString }, B extends { key: ByteString }>(
  left: AsyncIterable<readonly A[]>,
  right: AsyncIterable<readonly B[]>,
): AsyncGenerator<Met<A, B>[], void> {
  const as = new Cursor(left);
  const bs = new Cursor(right);
  try {
    for (;;) {
      await as.load();
      await bs.load();
      const met: Met<A, B>[] = [];
      const [aEnded, bEnded] = [as.item === undefined, bs.item === undefined];
      if (aEnded && bEnded) return;
      for (;;) {
        const a = as.item;
        const b = bs.item;
        // Only an exhausted source sorts after all keys. A source at the end of a page must load its next page first.
        if ((a === undefined && !aEnded) || (b === undefined && !bEnded) || (a === undefined && b === undefined)) break;
        const first = b === undefined || (a !== undefined && a.key <= b.key);
        const second = a === undefined || (b !== undefined && b.key <= a.key);
        met.push({ a: first ? a : undefined, b: second ? b : undefined });
        if (first) as.advance();
        if (second) bs.advance();
      }
      yield met;
    }
  } finally {
    await as.close();
    await bs.close();
  }
}

/** Returns the change from `before` to `after`, or undefined if they are equal. */
export function changeOf(before: KeyValue | undefined, after: Wanted | undefined): Change | undefined {
  if (after === undefined) return before === undefined ? undefined : { key: before.key, before, after };
  if (before !== undefined) {
    const sameLease = after.lease === undefined || after.lease === before.lease;
    if (sameLease && bytesEqual(before.value, after.value)) return undefined;
  }
  return { key: after.key, before, after };
}

/**
 * Diffs the desired entries against the current ones. Both must be sorted by key. Existing keys with no desired entry
 * become deletes.
 */
export async function* changesBetween(
  wanted: AsyncIterable<readonly Wanted[]>,
  present: AsyncIterable<readonly KeyValue[]>,
): AsyncGenerator<Step, void> {
  for await (const all of sideBySide(wanted, present)) {
    const met = all.filter(({ a }) => a?.untouched !== true);
    const changes = met.flatMap(({ a, b }) => changeOf(b, a) ?? []);
    yield { changes, unchanged: met.length - changes.length };
  }
}

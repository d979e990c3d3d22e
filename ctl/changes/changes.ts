/**
 * Computes the changes that bring a store to the desired state. Merges two sorted streams, so neither has to fit in
 * memory.
 */
import type { KeyValue } from '../../client/index.ts';
import { type ByteString, bytesEqual } from '../../core/util/bytes.ts';

/** The desired state of one key. */
export interface DesiredEntry {
  key: ByteString;
  value: Uint8Array;
  /** Lease ID: 0 for no lease, or undefined to keep the key's current lease. */
  lease: bigint | undefined;
  /** Leave the key unchanged. */
  untouched?: boolean;
  /** The reason for the write, if it varies between keys. */
  reason?: string;
}

export interface KeyEdit {
  key: ByteString;
  /** The current key-value pair, or undefined if the key does not exist. */
  before: KeyValue | undefined;
  /** Undefined to delete the key. */
  after: DesiredEntry | undefined;
}

/** One batch of comparison results. */
export interface DiffBatch {
  changes: KeyEdit[];
  /** The number of keys that need no change. */
  unchanged: number;
}

/** Iterates over paginated items in key order. */
class Cursor<T extends { key: ByteString }> {
  readonly #pages: AsyncIterator<readonly T[]>;
  #page: readonly T[] = [];
  #index = 0;
  #done = false;

  constructor(pages: AsyncIterable<readonly T[]>) {
    this.#pages = pages[Symbol.asyncIterator]();
  }

  /** The current item. Undefined if the source is exhausted or `load` must be called first. */
  get item(): T | undefined {
    return this.#page[this.#index];
  }

  advance(): void {
    this.#index++;
  }

  /** Loads the next page if the current page is exhausted. */
  async load(): Promise<void> {
    while (this.#index >= this.#page.length && !this.#done) {
      const { value, done } = await this.#pages.next();
      this.#done = done === true;
      this.#page = done === true ? [] : value;
      this.#index = 0;
    }
  }

  async close(): Promise<void> {
    await this.#pages.return?.();
  }
}

export interface JoinedRow<A, B> {
  a: A | undefined;
  b: B | undefined;
}

/** Joins two sorted sources by key, keeping unmatched items from both. Yields one array per page read. */
export async function* mergeJoin<A extends { key: ByteString }, B extends { key: ByteString }>(
  left: AsyncIterable<readonly A[]>,
  right: AsyncIterable<readonly B[]>,
): AsyncGenerator<JoinedRow<A, B>[], void> {
  const leftCursor = new Cursor(left);
  const rightCursor = new Cursor(right);
  try {
    for (;;) {
      await leftCursor.load();
      await rightCursor.load();
      const rows: JoinedRow<A, B>[] = [];
      const [aEnded, bEnded] = [leftCursor.item === undefined, rightCursor.item === undefined];
      if (aEnded && bEnded) return;
      for (;;) {
        const a = leftCursor.item;
        const b = rightCursor.item;
        // Only an exhausted source sorts after all keys. A source at the end of a page must load its next page first.
        if ((a === undefined && !aEnded) || (b === undefined && !bEnded) || (a === undefined && b === undefined)) break;
        const takeLeft = b === undefined || (a !== undefined && a.key <= b.key);
        const takeRight = a === undefined || (b !== undefined && b.key <= a.key);
        rows.push({ a: takeLeft ? a : undefined, b: takeRight ? b : undefined });
        if (takeLeft) leftCursor.advance();
        if (takeRight) rightCursor.advance();
      }
      yield rows;
    }
  } finally {
    await leftCursor.close();
    await rightCursor.close();
  }
}

/** Returns the change from `before` to `after`, or undefined if they are equal. */
export function computeChange(before: KeyValue | undefined, after: DesiredEntry | undefined): KeyEdit | undefined {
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
export async function* computeChanges(
  desired: AsyncIterable<readonly DesiredEntry[]>,
  current: AsyncIterable<readonly KeyValue[]>,
): AsyncGenerator<DiffBatch, void> {
  for await (const all of mergeJoin(desired, current)) {
    const rows = all.filter(({ a }) => a?.untouched !== true);
    const changes = rows.flatMap(({ a, b }) => computeChange(b, a) ?? []);
    yield { changes, unchanged: rows.length - changes.length };
  }
}

/**
 * Computes the changes that turn the content of a store into the wanted pairs. Reads two sorted sources side by side,
 * so that neither must fit into memory.
 */
import type { KeyValue } from '../../client/index.ts';
import { type ByteString, bytesEqual } from '../../core/util/bytes.ts';

/** A wanted pair. */
export interface Wanted {
  key: ByteString;
  value: Uint8Array;
  /** 0 for none. Undefined to keep the key's current lease. */
  lease: bigint | undefined;
  /** Leave the key as it is. */
  untouched?: boolean;
  /** Why it is written, if that is not the same for all. */
  reason?: string;
}

export interface Change {
  key: ByteString;
  /** The current pair; undefined if the key does not exist. */
  before: KeyValue | undefined;
  /** Undefined to delete the key. */
  after: Wanted | undefined;
}

/** A part of the comparison. */
export interface Step {
  changes: Change[];
  /** The number of keys that need no change. */
  unchanged: number;
}

/** Iterates over pages of items in the order of their keys. */
class Cursor<T extends { key: ByteString }> {
  readonly #pages: AsyncIterator<readonly T[]>;
  #page: readonly T[] = [];
  #at = 0;
  #ended = false;

  constructor(pages: AsyncIterable<readonly T[]>) {
    this.#pages = pages[Symbol.asyncIterator]();
  }

  /** The current item; undefined at the end, or if `load` must be called first. */
  get item(): T | undefined {
    return this.#page[this.#at];
  }

  advance(): void {
    this.#at++;
  }

  /** Loads the next page if this one is used up. */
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

/** Pairs up the items of two sorted sources by key. Yields one array per page read. */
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
        // Only a source that has really ended counts as past all keys, not one at the end of a page.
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

/** The change from `before` to the wanted pair; undefined if they are equal. */
export function changeOf(before: KeyValue | undefined, after: Wanted | undefined): Change | undefined {
  if (after === undefined) return before === undefined ? undefined : { key: before.key, before, after };
  if (before !== undefined) {
    const sameLease = after.lease === undefined || after.lease === before.lease;
    if (sameLease && bytesEqual(before.value, after.value)) return undefined;
  }
  return { key: after.key, before, after };
}

/**
 * The differences between wanted and existing pairs, both in key order. Existing keys that are not wanted are deleted.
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

/**
 * Buffers a backend's writes in memory until they reach disk. Writes are grouped into generations, and only the newest
 * accepts new writes. Reads merge the buffered writes with the rows on disk.
 */
import { assert } from '../util/assert.ts';
import { BTree, type BTreeCursor } from '../util/btree.ts';
import type { ByteString } from '../util/bytes.ts';
import { BACKEND_KEY_BYTES_MAX, BUCKETS, type Bucket } from './backend.ts';

/** The new value of a key; null if deleted. */
export type PendingRow = Uint8Array | null;

/** The writes between two commits. */
export class WriteGeneration {
  readonly rows: Readonly<Record<Bucket, BTree<PendingRow>>>;
  /** Number of put and delete calls, for pendingWrites. A key written twice counts twice. */
  writes = 0;
  /** Total size of the written keys and values. */
  bytes = 0;

  constructor() {
    this.rows = Object.fromEntries(BUCKETS.map((bucket) => [bucket, new BTree<PendingRow>()])) as Record<
      Bucket,
      BTree<PendingRow>
    >;
  }
}

/** A cursor over one bucket's rows underneath the overlay, in ascending key order. */
export interface RowSource {
  /** The current key; `undefined` past the last one. */
  readonly key: ByteString | undefined;
  readonly value: PendingRow;
  advance(): void;
}

export class Overlay {
  /** Oldest first. The last generation receives new writes. */
  readonly #generations: WriteGeneration[] = [new WriteGeneration()];

  get pendingWrites(): number {
    return this.#activeGeneration.writes;
  }

  /** Total size of all writes that have not been dropped. */
  get bytes(): number {
    let bytes = 0;
    for (const generation of this.#generations) bytes += generation.bytes;
    return bytes;
  }

  /** Returns the newest row for `key`, or `undefined` if it must be read from disk. */
  get(bucket: Bucket, key: ByteString): PendingRow | undefined {
    for (let i = this.#generations.length - 1; i >= 0; i--) {
      const tree = this.#generations[i]!.rows[bucket];
      if (tree.size === 0) continue;
      const row = tree.get(key);
      if (row !== undefined) return row;
    }
    return undefined;
  }

  set(bucket: Bucket, key: ByteString, row: PendingRow): void {
    assert(key.length > 0 && key.length <= BACKEND_KEY_BYTES_MAX, 'a backend key has 1 to BACKEND_KEY_BYTES_MAX bytes');
    const generation = this.#activeGeneration;
    generation.rows[bucket].set(key, row);
    generation.writes++;
    generation.bytes += key.length + (row?.length ?? 0);
  }

  /** Closes the current generation and returns it. It stays visible until it is dropped. */
  seal(): WriteGeneration {
    const sealed = this.#activeGeneration;
    this.#generations.push(new WriteGeneration());
    return sealed;
  }

  /** Drops the oldest generation once it is on disk. */
  drop(generation: WriteGeneration): void {
    assert(this.#generations.length > 1 && this.#generations[0] === generation, 'generations are dropped in order');
    this.#generations.shift();
  }

  /** Whether the overlay has no rows for `bucket`, meaning that all of its rows are on disk. */
  isEmpty(bucket: Bucket): boolean {
    return this.#generations.every(({ rows }) => rows[bucket].size === 0);
  }

  /**
   * Merges `base` with all generations and visits the newest version of each row, skipping deleted rows. See
   * Backend.scan.
   */
  scan(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    base: RowSource,
    visit: (key: ByteString, value: Uint8Array) => boolean,
  ): void {
    const sources: RowSource[] = [];
    for (let i = this.#generations.length - 1; i >= 0; i--) {
      const tree = this.#generations[i]!.rows[bucket];
      if (tree.size > 0) sources.push(tree.cursor(from) satisfies BTreeCursor<PendingRow>);
    }
    sources.push(base);
    for (;;) {
      const newest = findMinSource(sources);
      const key = newest?.key;
      if (newest === undefined || key === undefined || (to !== undefined && key >= to)) return;
      const row = newest.value;
      // Must run before any source advances, because a source's value is valid only until then.
      if (row !== null && !visit(key, row)) return;
      for (const source of sources) if (source.key === key) source.advance();
    }
  }

  get #activeGeneration(): WriteGeneration {
    return this.#generations[this.#generations.length - 1]!;
  }
}

/** Returns the source with the smallest key. Ties go to the first source, which is the newest. */
function findMinSource(sources: readonly RowSource[]): RowSource | undefined {
  let best: RowSource | undefined;
  let bestKey: ByteString | undefined;
  for (const source of sources) {
    const key = source.key;
    if (key === undefined || (bestKey !== undefined && key >= bestKey)) continue;
    best = source;
    bestKey = key;
  }
  return best;
}

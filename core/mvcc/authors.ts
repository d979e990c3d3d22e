/**
 * Records the author, time and reason of each revision for as long as a key-value pair or tombstone from that revision
 * is stored. The rows live in the `meta` bucket, which etcd's hashes exclude. A revision has no author if it was written
 * before the members agreed on a version.
 */
import { type ByteString, toByteString } from '../util/bytes.ts';
import type { AuthorRecord } from '../wire/history.ts';
import { AuthorBlock, toBlockNumber } from './author-block.ts';
import type { Backend } from './backend.ts';
import { revisionKey } from './revision.ts';

/** Rows to read between yields. */
const RESTORE_SLICE_ROWS = 5000;

const PREFIX = 'authors';
/** Exclusive upper bound for keys with PREFIX. */
const PREFIX_END = 'authort';
const BLOCK_NUMBER_BYTES = 6;

/** Builds a block's key in the `meta` bucket. */
function encodeRowKey(block: number): ByteString {
  let digits = '';
  for (let i = 0, rest = block; i < BLOCK_NUMBER_BYTES; i++, rest = Math.floor(rest / 256)) {
    digits = String.fromCharCode(rest % 256) + digits;
  }
  return PREFIX + digits;
}

function parseBlockNumber(key: ByteString): number {
  let block = 0;
  for (let i = PREFIX.length; i < key.length; i++) block = 256 * block + key.charCodeAt(i);
  return block;
}

/** Whether a `meta` bucket row holds authors. */
export function isAuthorsRow(key: ByteString): boolean {
  return key.length === PREFIX.length + BLOCK_NUMBER_BYTES && key.startsWith(PREFIX);
}

/** Inclusive bounds of the keys of author rows. */
export const AUTHOR_ROW_KEY_RANGE: readonly [ByteString, ByteString] = [
  PREFIX,
  PREFIX + '\xff'.repeat(BLOCK_NUMBER_BYTES),
];

export class Authors {
  readonly #backend: Backend;
  #bytes = 0;
  /** The block of the newest revision. */
  #newestBlock: AuthorBlock | undefined;
  /** The block that compaction is removing revisions from. May be the newest block. */
  #compactingBlock: AuthorBlock | undefined;
  /** The most recently read block. */
  #lastReadBlock: AuthorBlock | undefined;
  /** A revision that lost a row to compaction. The check for remaining rows is deferred. */
  #pendingRemoval: number | undefined;

  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /** Total size of all rows, excluding changes since the last {@link flush}. */
  get bytes(): number {
    return this.#bytes;
  }

  /** `isMultiKey` is true if the revision changed more than one key. */
  add(revision: number, author: AuthorRecord, isMultiKey: boolean): void {
    const number = toBlockNumber(revision);
    if (this.#newestBlock?.number !== number) {
      this.#store(this.#newestBlock);
      this.#newestBlock = this.#open(number) ?? new AuthorBlock(number);
    }
    this.#newestBlock.add(revision, author, isMultiKey);
  }

  /** Returns undefined if the author is unknown. */
  find(revision: number): AuthorRecord | undefined {
    const number = toBlockNumber(revision);
    const block = this.#open(number);
    if (block !== undefined) this.#lastReadBlock = block;
    return block?.find(revision);
  }

  /** Records that compaction removed a row of `revision`. */
  onRowRemoved(revision: number): void {
    if (revision === this.#pendingRemoval) return;
    this.#applyPendingRemoval();
    this.#pendingRemoval = revision;
  }

  /** Must be called right before each commit, so that author rows and key-value pairs become durable together. */
  flush(): void {
    this.#applyPendingRemoval();
    this.#store(this.#newestBlock);
    this.#store(this.#compactingBlock);
  }

  /**
   * Returns a revision in [from, to] that was written at or before `timeMs` and whose successor, if any, was written
   * later. Returns undefined if this cannot be determined.
   */
  revisionAt(timeMs: number, from: number, to: number): number | undefined {
    this.flush();
    // Timestamps are almost always ascending. With clock skew between leaders, several revisions may match; the search
    // returns any one of them.
    let low = this.#seekBlock(toBlockNumber(from));
    for (let high = toBlockNumber(to); low !== undefined && low.number < high;) {
      const half = Math.ceil((low.number + high) / 2);
      const middle = this.#seekBlock(half);
      if (middle === undefined || middle.number > high || middle.findLastAtOrBefore(timeMs) === undefined)
        high = half - 1;
      else low = middle;
    }
    const found = low?.findLastAtOrBefore(timeMs);
    if (found === undefined || found < from || found > to) return undefined;
    return found === to || this.find(found + 1) !== undefined ? found : undefined;
  }

  /** Returns the first revision in [from, to] with a known author. */
  findFirstKnown(from: number, to: number): number | undefined {
    this.flush();
    for (
      let block = this.#seekBlock(toBlockNumber(from));
      block !== undefined;
      block = this.#seekBlock(block.number + 1)
    ) {
      const found = block.revisions.find((revision) => revision >= from);
      if (found !== undefined) return found <= to ? found : undefined;
    }
    return undefined;
  }

  /** Computes the total row size at startup, in slices. Yields the number of rows read so far. */
  *restore(): Generator<number, void> {
    let rows = 0;
    for (let from: ByteString | undefined = PREFIX; from !== undefined;) {
      let left = RESTORE_SLICE_ROWS;
      const begin: ByteString = from;
      from = undefined;
      this.#backend.scanBorrowed('meta', begin, PREFIX_END, ({ keyBytes, keyStart, keyEnd, valueEnd }) => {
        this.#bytes += valueEnd;
        rows++;
        if (--left > 0) return true;
        from = `${toByteString(keyBytes, keyStart, keyEnd)}\0`;
        return false;
      });
      if (from !== undefined) yield rows;
    }
  }

  /** Returns the block's current state, or undefined if it has no revisions. */
  #open(number: number): AuthorBlock | undefined {
    for (const block of [this.#newestBlock, this.#compactingBlock, this.#lastReadBlock])
      if (block?.number === number) return block;
    const row = this.#backend.get('meta', encodeRowKey(number));
    return row === undefined ? undefined : AuthorBlock.read(number, row);
  }

  /** Clears {@link #pendingRemoval} and removes that revision's author if no rows remain. */
  #applyPendingRemoval(): void {
    const revision = this.#pendingRemoval;
    if (revision === undefined) return;
    this.#pendingRemoval = undefined;
    const number = toBlockNumber(revision);
    if (this.#compactingBlock?.number !== number) {
      this.#store(this.#compactingBlock);
      this.#compactingBlock = this.#open(number);
    }
    const block = this.#compactingBlock;
    if (block !== undefined && !(block.isMultiKey(revision) && this.#isStored(revision))) block.remove(revision);
  }

  #store(block: AuthorBlock | undefined): void {
    if (block?.dirty !== true) return;
    const previousBytes = block.storedBytes;
    if (block.isEmpty) {
      this.#backend.delete('meta', encodeRowKey(block.number));
      block.markDeleted();
    } else this.#backend.put('meta', encodeRowKey(block.number), block.write());
    this.#bytes += block.storedBytes - previousBytes;
  }

  /** Returns the first stored block at or after `number`. */
  #seekBlock(number: number): AuthorBlock | undefined {
    let found: number | undefined;
    this.#backend.scan('meta', encodeRowKey(number), PREFIX_END, (key) => {
      found = parseBlockNumber(key);
      return false;
    });
    return found === undefined ? undefined : this.#open(found);
  }

  /** Whether any key-value pair or tombstone from `revision` remains. */
  #isStored(revision: number): boolean {
    let found = false;
    this.#backend.scanBorrowed('key', revisionKey(revision, 0), revisionKey(revision + 1, 0), () => {
      found = true;
      return false;
    });
    return found;
  }
}

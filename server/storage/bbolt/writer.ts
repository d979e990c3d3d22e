/**
 * Writes sorted rows as a bbolt file in one forward pass. Pages are numbered in the order in which they are completed,
 * leaves before their branches. The two meta pages come first but depend on the rest, so the same rows are laid out
 * twice: first to measure, then to write. Keeps one leaf and one branch per level in memory.
 */
import { assert } from '../../../core/util/assert.ts';
import { type BorrowedRow, toBorrowedRow } from '../../../core/util/borrowed-row.ts';
import { type ByteString, toByteString } from '../../../core/util/bytes.ts';
import {
  BUCKET_FLAG,
  BUCKET_HEADER_BYTES,
  ELEMENT_HEADER_BYTES,
  encodeMetaPage,
  FIRST_PAGE,
  KEY_BYTES_MAX,
  PAGE_HEADER_BYTES,
  PageType,
  writePageHeader,
  writeUint64,
} from './format.ts';

export const PAGE_BYTES = 4096;
/** A page's element count is 16 bits wide, and the highest value is reserved. */
const ELEMENTS_MAX = 65534;

/** The values stored in the meta pages. */
export interface PageLayout {
  readonly root: number;
  readonly pages: number;
}

/** Receives the encoded pages in order. The buffer is reused for the next page. */
export type PageSink = (bytes: Buffer) => void;

/** Encodes the two meta pages that start a file with this layout. */
export function encodeMetaPages(layout: PageLayout): Buffer {
  const meta = { ...layout, pageBytes: PAGE_BYTES };
  // Both have the same content; the higher transaction number makes the first one current.
  return Buffer.concat([
    encodeMetaPage(0, { ...meta, transactionId: 2 }),
    encodeMetaPage(1, { ...meta, transactionId: 1 }),
  ]);
}

export class BboltWriter {
  readonly #emit: PageSink | undefined;
  readonly #buckets: { name: ByteString; value: Buffer }[] = [];
  #bucket: { name: ByteString; tree: Tree } | undefined;
  #nextPage = FIRST_PAGE;
  #pageBuffer = Buffer.alloc(PAGE_BYTES);

  /** Without `emit`, the rows are only measured. */
  constructor(emit?: PageSink) {
    this.#emit = emit;
  }

  /** Starts bucket `name`. Buckets must be added in name order. */
  begin(name: ByteString): void {
    this.#endBucket();
    assert(name > (this.#buckets.at(-1)?.name ?? ''), 'buckets come in order');
    this.#bucket = { name, tree: this.#createTree(0) };
  }

  /** Copies a row into the current bucket. Rows must be added in key order. */
  add(key: ByteString, value: Uint8Array): void {
    assert(this.#bucket !== undefined, 'a row belongs to a bucket');
    this.#bucket.tree.add(key, value);
  }

  /** Like {@link add}, but optimized for scans: key order is checked only between pages. */
  addBorrowed(row: BorrowedRow): void {
    assert(this.#bucket !== undefined, 'a row belongs to a bucket');
    this.#bucket.tree.addBorrowed(row);
  }

  /** Ends the last bucket and writes the root bucket. */
  finish(): PageLayout {
    this.#endBucket();
    const tree = this.#createTree(BUCKET_FLAG);
    for (const { name, value } of this.#buckets) tree.add(name, value);
    const root = tree.finish();
    return { root, pages: this.#nextPage };
  }

  #createTree(flags: number): Tree {
    return new Tree(this.#makePage, new Leaf(flags, this.#emit !== undefined));
  }

  #endBucket(): void {
    if (this.#bucket === undefined) return;
    const { name, tree } = this.#bucket;
    const value = Buffer.alloc(BUCKET_HEADER_BYTES);
    writeUint64(value, tree.finish(), 0);
    this.#buckets.push({ name, value });
    this.#bucket = undefined;
  }

  /** Allocates a page of `bytes` bytes, including overflow pages, and encodes it unless this is the measuring pass. */
  readonly #makePage: PageAllocator = (type, count, bytes, fill) => {
    const id = this.#nextPage;
    const pages = Math.ceil(bytes / PAGE_BYTES);
    this.#nextPage += pages;
    if (this.#emit === undefined) return id;
    const length = pages * PAGE_BYTES;
    if (this.#pageBuffer.length < length) this.#pageBuffer = Buffer.alloc(length);
    const page = this.#pageBuffer.subarray(0, length).fill(0, bytes);
    writePageHeader(page, id, type, count, pages - 1);
    fill(page);
    this.#emit(page);
    return id;
  };
}

/** Returns the page number. `fill` writes everything but the header. */
type PageAllocator = (type: number, count: number, bytes: number, fill: (page: Buffer) => void) => number;

interface Child {
  /** The page's first key. */
  readonly key: ByteString;
  readonly page: number;
}

/** The pages of one bucket. */
class Tree {
  readonly #makePage: PageAllocator;
  readonly #leaf: Leaf;
  readonly #levels: Level[] = [];
  #lastKey: ByteString = '';

  constructor(makePage: PageAllocator, leaf: Leaf) {
    this.#makePage = makePage;
    this.#leaf = leaf;
  }

  add(key: ByteString, value: Uint8Array): void {
    this.#checkKeyOrder(key);
    if (this.#append(toBorrowedRow(key, value))) this.#leaf.firstKey = key;
  }

  addBorrowed(row: BorrowedRow): void {
    if (!this.#append(row)) return;
    this.#leaf.firstKey = toByteString(row.keyBytes, row.keyStart, row.keyEnd);
    this.#checkKeyOrder(this.#leaf.firstKey);
  }

  #checkKeyOrder(key: ByteString): void {
    assert(key > this.#lastKey && key.length <= KEY_BYTES_MAX, 'rows come in order, each with a key');
    this.#lastKey = key;
  }

  /** Returns whether the row is the first in its leaf. */
  #append(row: BorrowedRow): boolean {
    const leaf = this.#leaf;
    const bytes = ELEMENT_HEADER_BYTES + row.keyEnd - row.keyStart + row.valueEnd;
    if (leaf.rows > 0 && leaf.bytes + bytes > PAGE_BYTES) this.#addToParent(0, this.#endLeaf());
    leaf.add(row);
    return leaf.rows === 1;
  }

  /** Returns the root page number. */
  finish(): number {
    let top = this.#endLeaf();
    for (let height = 0; height < this.#levels.length; height++) {
      this.#addToParent(height, top);
      top = this.#endBranch(this.#levels[height]!, this.#levels[height]!.children.length);
    }
    return top.page;
  }

  #endLeaf(): Child {
    const leaf = this.#leaf;
    const page = this.#makePage(PageType.LEAF, leaf.rows, leaf.bytes, (bytes) => leaf.write(bytes));
    const child = { key: leaf.firstKey, page };
    leaf.clear();
    return child;
  }

  /** Adds `child` to the open branch `height` levels above the leaves. */
  #addToParent(height: number, child: Child): void {
    const level = this.#levels[height] ?? new Level();
    this.#levels[height] = level;
    const bytes = ELEMENT_HEADER_BYTES + child.key.length;
    const isFull = level.bytes + bytes > PAGE_BYTES || level.children.length === ELEMENTS_MAX;
    // Keep the last child for the next branch: etcd eventually panics on a branch with a single child.
    if (isFull && level.children.length > 2) {
      this.#addToParent(height + 1, this.#endBranch(level, level.children.length - 1));
    }
    level.add(child);
  }

  /** Writes a branch with the first `count` children; the others stay in the level. */
  #endBranch(level: Level, count: number): Child {
    const children = level.take(count);
    const bytes = children.reduce((sum, { key }) => sum + ELEMENT_HEADER_BYTES + key.length, PAGE_HEADER_BYTES);
    const page = this.#makePage(PageType.BRANCH, count, bytes, (branch) => writeBranch(branch, children));
    return { key: children[0]!.key, page };
  }
}

/** The open branch of one level. */
class Level {
  children: Child[] = [];
  bytes = PAGE_HEADER_BYTES;

  add(child: Child): void {
    this.children.push(child);
    this.bytes += ELEMENT_HEADER_BYTES + child.key.length;
  }

  take(count: number): Child[] {
    const taken = this.children;
    this.children = [];
    this.bytes = PAGE_HEADER_BYTES;
    for (const child of taken.splice(count)) this.add(child);
    return taken;
  }
}

/** The open leaf. Keys and values follow all the row headers, so their offsets are known only once the leaf is full. */
class Leaf {
  rows = 0;
  firstKey: ByteString = '';
  /** The flags applied to every row. */
  readonly #flags: number;
  readonly #keyBytes: number[] = [];
  readonly #valueBytes: number[] = [];
  /** Keys and values; undefined if the rows are only measured. */
  #data: Uint8Array | undefined;
  #dataBytes = 0;

  constructor(flags: number, keepsRows: boolean) {
    this.#flags = flags;
    this.#data = keepsRows ? new Uint8Array(PAGE_BYTES) : undefined;
  }

  get bytes(): number {
    return PAGE_HEADER_BYTES + this.rows * ELEMENT_HEADER_BYTES + this.#dataBytes;
  }

  /** Only the first row may exceed a page. */
  add({ keyBytes, keyStart, keyEnd, valueBytes, valueEnd }: BorrowedRow): void {
    let at = this.#dataBytes;
    const end = at + keyEnd - keyStart + valueEnd;
    if (this.#data !== undefined) {
      if (end > this.#data.length) this.#data = new Uint8Array(end);
      const data = this.#data;
      for (let i = keyStart; i < keyEnd; i++) data[at++] = keyBytes[i]!;
      data.set(valueBytes.subarray(0, valueEnd), at);
      this.#keyBytes[this.rows] = keyEnd - keyStart;
      this.#valueBytes[this.rows] = valueEnd;
    }
    this.rows++;
    this.#dataBytes = end;
  }

  write(page: Buffer): void {
    let header = PAGE_HEADER_BYTES;
    let data = header + this.rows * ELEMENT_HEADER_BYTES;
    page.set(this.#data!.subarray(0, this.#dataBytes), data);
    for (let row = 0; row < this.rows; row++) {
      const keyBytes = this.#keyBytes[row]!;
      const valueBytes = this.#valueBytes[row]!;
      page.writeUInt32LE(this.#flags, header);
      page.writeUInt32LE(data - header, header + 4);
      page.writeUInt32LE(keyBytes, header + 8);
      page.writeUInt32LE(valueBytes, header + 12);
      data += keyBytes + valueBytes;
      header += ELEMENT_HEADER_BYTES;
    }
  }

  clear(): void {
    this.rows = 0;
    this.firstKey = '';
    this.#dataBytes = 0;
  }
}

function writeBranch(page: Buffer, children: readonly Child[]): void {
  let header = PAGE_HEADER_BYTES;
  let data = header + children.length * ELEMENT_HEADER_BYTES;
  for (const { key, page: id } of children) {
    page.writeUInt32LE(data - header, header);
    page.writeUInt32LE(key.length, header + 4);
    writeUint64(page, id, header + 8);
    data += page.write(key, data, 'latin1');
    header += ELEMENT_HEADER_BYTES;
  }
}

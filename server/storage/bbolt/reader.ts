/**
 * Reads a bbolt file's buckets and their rows in key order. Validates every page that it reads, and errors identify the
 * corrupt page. Keeps one page per tree level in memory.
 */
import {
  BUCKET_FLAG,
  BUCKET_HEADER_BYTES,
  decodeMetaPage,
  ELEMENT_HEADER_BYTES,
  FIRST_PAGE,
  META_PAGE_BYTES,
  type Meta,
  PAGE_HEADER_BYTES,
  PageType,
  pageError,
  readUint64,
} from './format.ts';

/** Random access to a file's bytes. */
export interface PageSource {
  /** Size of the file. */
  readonly bytes: number;
  /**
   * Returns exactly `length` bytes in a buffer that the caller owns. The range must lie within the file. Throws a
   * RosterError.
   */
  read(offset: number, length: number): Buffer;
}

/**
 * Maximum size of a page, including its overflow pages. A leaf holds at least two rows regardless of their size, but
 * etcd's largest request is far smaller than this.
 */
export const BLOCK_BYTES_MAX = 256 * 1024 * 1024;
/** Maximum tree depth. A deeper tree indicates a cycle. */
const DEPTH_MAX = 64;
/** Possible offsets of the second meta page. The first meta page gives the exact offset unless it is corrupt. */
const PAGE_SIZES = Array.from({ length: 12 }, (_, i) => 512 << i);

const EMPTY = Buffer.alloc(0);

export interface BucketRef {
  readonly name: string;
  /** Root page number; 0 if the bucket is small enough to be stored inline. */
  readonly root: number;
  readonly inline: Buffer;
}

export class BboltReader {
  readonly #source: PageSource;
  readonly #meta: Meta;
  /** Sorted by name. */
  readonly buckets: readonly BucketRef[];

  /** Throws a RosterError if the file has no valid meta page or is truncated. */
  constructor(source: PageSource) {
    this.#source = source;
    const meta = readNewestMeta(source);
    if (meta === undefined)
      throw pageError('the file has no valid meta page, so it is not an etcd database or snapshot');
    if (meta.pages * meta.pageBytes > source.bytes) {
      throw pageError(`the file is truncated: found ${source.bytes} of ${meta.pages * meta.pageBytes} bytes`);
    }
    this.#meta = meta;
    this.buckets = this.#readBuckets();
  }

  get pageBytes(): number {
    return this.#meta.pageBytes;
  }

  /** Size of all pages, used and free. */
  get bytes(): number {
    return this.#meta.pages * this.#meta.pageBytes;
  }

  #readBuckets(): BucketRef[] {
    const buckets: BucketRef[] = [];
    const rows = new BucketRows(this, this.#meta.root, EMPTY, 'the list of buckets', true);
    while (rows.next()) {
      const { key, value } = rows;
      const name = key.toString('latin1');
      if (value.length < BUCKET_HEADER_BYTES) throw pageError(`bucket ${JSON.stringify(name)} has no root`);
      buckets.push({ name, root: readUint64(value, 0), inline: value.subarray(BUCKET_HEADER_BYTES) });
    }
    return buckets;
  }

  rows({ name, root, inline }: BucketRef): BucketRows {
    return new BucketRows(this, root, inline, `bucket ${JSON.stringify(name)}`, false);
  }

  /** Reads page `id` with its overflow pages. */
  readPage(id: number): Page {
    const { pageBytes, pages } = this.#meta;
    if (id < FIRST_PAGE || id >= pages) throw pageError(`invalid reference to page ${id}: the file has ${pages} pages`);
    const first = this.#source.read(id * pageBytes, pageBytes);
    if (readUint64(first, 0) !== id) throw pageError(`page ${id} has the header of page ${readUint64(first, 0)}`);
    const blocks = 1 + first.readUInt32LE(12);
    if (id + blocks > pages) throw pageError(`page ${id} claims to span ${blocks} pages, but the file has ${pages}`);
    if (blocks * pageBytes > BLOCK_BYTES_MAX)
      throw pageError(`page ${id} has an invalid size of ${blocks * pageBytes} bytes`);
    const bytes = blocks === 1 ? first : this.#source.read(id * pageBytes, blocks * pageBytes);
    return new Page(`page ${id}`, bytes);
  }
}

/**
 * Returns the current meta page. The first meta page gives the offset of the second; if it is corrupt, all possible
 * offsets are tried.
 */
function readNewestMeta(source: PageSource): Meta | undefined {
  const first = readMetaAt(source, 0);
  const offsets = first === undefined ? PAGE_SIZES : [first.pageBytes];
  const second = offsets.map((at) => readMetaAt(source, at)).find((meta, i) => meta?.pageBytes === offsets[i]);
  if (first === undefined || second === undefined) return first ?? second;
  return second.transactionId > first.transactionId ? second : first;
}

function readMetaAt(source: PageSource, offset: number): Meta | undefined {
  const length = Math.min(META_PAGE_BYTES, source.bytes - offset);
  return length < META_PAGE_BYTES ? undefined : decodeMetaPage(source.read(offset, length));
}

/** A leaf or branch page, with access to its elements. */
class Page {
  /** For error messages. */
  readonly name: string;
  readonly bytes: Buffer;
  readonly isBranch: boolean;
  readonly count: number;

  constructor(name: string, bytes: Buffer) {
    if (bytes.length < PAGE_HEADER_BYTES) throw pageError(`${name} is too short (${bytes.length} bytes)`);
    this.name = name;
    this.bytes = bytes;
    const type = bytes.readUInt16LE(8);
    this.isBranch = type === PageType.BRANCH;
    if (!this.isBranch && type !== PageType.LEAF)
      throw pageError(`${name} has type ${type}, expected a leaf or branch`);
    this.count = bytes.readUInt16LE(10);
    if (PAGE_HEADER_BYTES + this.count * ELEMENT_HEADER_BYTES > bytes.length) {
      throw pageError(`${name} is too small for its row count of ${this.count}`);
    }
  }

  /** Returns `length` bytes of element `index`, starting `skip` bytes after the start of its key. */
  readData(index: number, position: number, skip: number, length: number): Buffer {
    const start = PAGE_HEADER_BYTES + index * ELEMENT_HEADER_BYTES + position + skip;
    const headersEnd = PAGE_HEADER_BYTES + this.count * ELEMENT_HEADER_BYTES;
    if (start < headersEnd || start + length > this.bytes.length) {
      throw pageError(`row ${index + 1} of ${this.name} extends beyond the page`);
    }
    return this.bytes.subarray(start, start + length);
  }
}

interface Branch {
  readonly page: Page;
  index: number;
}

/** Iterates over the rows of one bucket. {@link key} and {@link value} are views into memory that is not reused. */
export class BucketRows {
  key: Buffer = EMPTY;
  value: Buffer = EMPTY;
  readonly #reader: BboltReader;
  /** For error messages. */
  readonly #label: string;
  readonly #containsBuckets: boolean;
  readonly #branches: Branch[] = [];
  #leaf: Page;
  #index = 0;
  /** Lower bound for the keys in the current leaf. */
  #lowerBound: Buffer = EMPTY;

  constructor(reader: BboltReader, root: number, inline: Buffer, label: string, containsBuckets: boolean) {
    this.#reader = reader;
    this.#label = label;
    this.#containsBuckets = containsBuckets;
    this.#leaf = root === 0 ? new Page(label, inline) : this.#descend(root);
    if (this.#leaf.isBranch) throw pageError(`${label} is stored inline but has branches`);
  }

  /** Advances to the next row; false at the end. */
  next(): boolean {
    while (this.#index === this.#leaf.count) if (!this.#nextLeaf()) return false;
    const leaf = this.#leaf;
    const index = this.#index++;
    const header = PAGE_HEADER_BYTES + index * ELEMENT_HEADER_BYTES;
    const position = leaf.bytes.readUInt32LE(header + 4);
    const keyBytes = leaf.bytes.readUInt32LE(header + 8);
    const key = leaf.readData(index, position, 0, keyBytes);
    if (keyBytes === 0) throw pageError(`row ${index + 1} of ${leaf.name} has no key`);
    if (index === 0 && this.#lowerBound.compare(key) > 0)
      throw pageError(`${leaf.name} starts with a key below the range of its parent page`);
    if (this.key.length > 0 && this.key.compare(key) >= 0) throw this.#outOfOrderError(leaf);
    this.key = key;
    this.value = leaf.readData(index, position, keyBytes, leaf.bytes.readUInt32LE(header + 12));
    const isBucket = leaf.bytes.readUInt32LE(header) === BUCKET_FLAG;
    if (isBucket !== this.#containsBuckets) {
      throw pageError(`row ${index + 1} of ${leaf.name} is ${isBucket ? 'a nested bucket' : 'not a bucket'}`);
    }
    return true;
  }

  #nextLeaf(): boolean {
    for (let branch = this.#branches.at(-1); branch !== undefined; branch = this.#branches.at(-1)) {
      if (++branch.index < branch.page.count) {
        this.#leaf = this.#descend(this.#readChildId(branch));
        this.#index = 0;
        return true;
      }
      this.#branches.pop();
    }
    return false;
  }

  /**
   * Returns the leftmost leaf under page `id`. Only a root may be empty, so a cycle shows up as out-of-order keys or
   * excessive depth.
   */
  #descend(id: number): Page {
    for (
      let page = this.#reader.readPage(id);
      ;
      page = this.#reader.readPage(this.#readChildId(this.#branches.at(-1)!))
    ) {
      if (page.count === 0 && (page.isBranch || this.#branches.length > 0)) throw pageError(`${page.name} is empty`);
      if (!page.isBranch) return page;
      if (this.#branches.length === DEPTH_MAX) throw pageError(`${this.#label} has more than ${DEPTH_MAX} levels`);
      this.#branches.push({ page, index: 0 });
    }
  }

  #readChildId({ page, index }: Branch): number {
    const header = PAGE_HEADER_BYTES + index * ELEMENT_HEADER_BYTES;
    const key = page.readData(index, page.bytes.readUInt32LE(header), 0, page.bytes.readUInt32LE(header + 4));
    if (this.key.length > 0 && this.key.compare(key) >= 0) throw this.#outOfOrderError(page);
    this.#lowerBound = key;
    return readUint64(page.bytes, header + 8);
  }

  #outOfOrderError(page: Page) {
    return pageError(`the rows of ${this.#label} are out of order at ${page.name}`);
  }
}

/**
 * The layout of bbolt files, which etcd uses for its database and snapshots: page numbers, page headers and the two
 * meta pages. Integers are little-endian.
 */
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';

export const PAGE_HEADER_BYTES = 16;
/** Size of the header that describes each element of a leaf or branch. */
export const ELEMENT_HEADER_BYTES = 16;
/** Size of a bucket's value: its root page number and a sequence number. */
export const BUCKET_HEADER_BYTES = 16;
export const PageType = { BRANCH: 1, LEAF: 2, META: 4, FREE_LIST: 16 } as const;
/** Marks a leaf element whose value is a bucket. */
export const BUCKET_FLAG = 1;
export const KEY_BYTES_MAX = 32768;
/** The first two pages are the meta pages. */
export const FIRST_PAGE = 2;

const MAGIC = 0xed0cdaed;
const VERSION = 2;
const CHECKSUMMED_BYTES = 56;
/** Number of bytes used in a meta page; the rest is empty. */
export const META_PAGE_BYTES = PAGE_HEADER_BYTES + CHECKSUMMED_BYTES + 8;
/** Marks the free list as not stored; readers find free pages by scanning the others. */
const NO_FREE_LIST = 0xffffffffffffffffn;
const PAGE_BYTES_MIN = 512;
const PAGE_BYTES_MAX = 1024 * 1024;
const TWO_POW_32 = 2 ** 32;

export interface Meta {
  readonly pageBytes: number;
  /** Page number of the root bucket, which contains the other buckets. */
  readonly root: number;
  /** Number of pages, used and free. */
  readonly pages: number;
  /** If both meta pages are valid, the one with the higher number is current. */
  readonly transactionId: number;
}

/** Reads a 64-bit integer. A value above 2^53 is inexact, but still exceeds every limit it is compared with. */
export function readUint64(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at + 4) * TWO_POW_32 + bytes.readUInt32LE(at);
}

export function writeUint64(bytes: Buffer, value: number, at: number): void {
  bytes.writeUInt32LE(value % TWO_POW_32, at);
  bytes.writeUInt32LE(Math.floor(value / TWO_POW_32), at + 4);
}

export function writePageHeader(page: Buffer, id: number, type: number, count: number, overflow: number): void {
  writeUint64(page, id, 0);
  page.writeUInt16LE(type, 8);
  page.writeUInt16LE(count, 10);
  page.writeUInt32LE(overflow, 12);
}

/** Encodes meta page 0 or 1. */
export function encodeMetaPage(id: number, { pageBytes, root, pages, transactionId }: Meta): Buffer {
  const page = Buffer.alloc(pageBytes);
  writePageHeader(page, id, PageType.META, 0, 0);
  const meta = page.subarray(PAGE_HEADER_BYTES);
  meta.writeUInt32LE(MAGIC, 0);
  meta.writeUInt32LE(VERSION, 4);
  meta.writeUInt32LE(pageBytes, 8);
  writeUint64(meta, root, 16);
  meta.writeBigUInt64LE(NO_FREE_LIST, 32);
  writeUint64(meta, pages, 40);
  writeUint64(meta, transactionId, 48);
  meta.writeBigUInt64LE(checksum(meta), CHECKSUMMED_BYTES);
  return page;
}

/** Decodes the meta page at the start of `page`. Returns undefined if it is missing or corrupt. */
export function decodeMetaPage(page: Buffer): Meta | undefined {
  if (page.length < META_PAGE_BYTES) return undefined;
  const meta = page.subarray(PAGE_HEADER_BYTES);
  if (meta.readUInt32LE(0) !== MAGIC || meta.readUInt32LE(4) !== VERSION) return undefined;
  if (meta.readBigUInt64LE(CHECKSUMMED_BYTES) !== checksum(meta)) return undefined;
  const pageBytes = meta.readUInt32LE(8);
  if (pageBytes < PAGE_BYTES_MIN || pageBytes > PAGE_BYTES_MAX || (pageBytes & (pageBytes - 1)) !== 0) return undefined;
  return { pageBytes, root: readUint64(meta, 16), pages: readUint64(meta, 40), transactionId: readUint64(meta, 48) };
}

/** Computes the 64-bit FNV-1a hash of the bytes that precede the checksum field. */
function checksum(meta: Buffer): bigint {
  let hash = 0xcbf29ce484222325n;
  for (let at = 0; at < CHECKSUMMED_BYTES; at++) {
    hash = BigInt.asUintN(64, (hash ^ BigInt(meta[at]!)) * 0x100000001b3n);
  }
  return hash;
}

/** Creates the error for an unusable file. `problem` describes the defect and omits the file name. */
export function pageError(problem: string): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, problem);
}

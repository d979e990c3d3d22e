/**
 * The storage interface underneath the MVCC store: ordered buckets of byte strings, written in memory and made durable
 * by `commit`. There are two implementations (server/storage/memory/memory-backend.ts,
 * server/storage/disk/lmdb-backend.ts) and one conformance suite (test/conformance/backend.ts).
 */

import type { BorrowedRow } from '../util/borrowed-row.ts';
import type { ByteString } from '../util/bytes.ts';

/** The names of etcd's buckets. */
export const BUCKETS = [
  'key',
  'meta',
  'lease',
  'alarm',
  'cluster',
  'members',
  'members_removed',
  'auth',
  'authUsers',
  'authRoles',
] as const;
export type Bucket = (typeof BUCKETS)[number];

export interface BackendSize {
  /** Size of the store in bytes, as of the last completed commit. */
  total: number;
  /** Bytes of `total` in live pages. */
  inUse: number;
}

/**
 * Maximum key length in bytes. User-supplied names (users, roles) are validated by the code that stores them. Empty
 * keys are not allowed.
 */
export const BACKEND_KEY_BYTES_MAX = 1024;

/**
 * A consistent snapshot of a backend, unaffected by later writes. Must be closed before the backend, since an open view
 * keeps old pages from being reused.
 */
export interface BackendView {
  /** See {@link Backend.scan}. */
  scan(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (key: ByteString, value: Uint8Array) => boolean,
  ): void;
  /** See {@link Backend.scanBorrowed}. */
  scanBorrowed(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (row: BorrowedRow) => boolean,
  ): void;
  get(bucket: Bucket, key: ByteString): Uint8Array | undefined;
  close(): void;
}

/**
 * Reads see all earlier writes of this process, committed or not. All calls are synchronous except `commit` and
 * `close`.
 */
export interface Backend {
  /** The returned bytes are unaffected by later writes. They are shared and must not be modified. */
  get(bucket: Bucket, key: ByteString): Uint8Array | undefined;
  /**
   * Like {@link get}, for callers that copy the bytes immediately. The result is only valid until the next backend
   * call.
   */
  getBorrowed(bucket: Bucket, key: ByteString): Uint8Array | undefined;
  /**
   * Visits keys in ascending byte order from `from` (inclusive) to `to` (exclusive; `undefined` for the end), until
   * `visit` returns false. `visit` must not write to the backend.
   */
  scan(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (key: ByteString, value: Uint8Array) => boolean,
  ): void;
  /** Zero-copy variant of {@link scan}, for callers that read many rows without retaining them. */
  scanBorrowed(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (row: BorrowedRow) => boolean,
  ): void;
  /** The caller must not modify `value` afterward. */
  put(bucket: Bucket, key: ByteString, value: Uint8Array): void;
  delete(bucket: Bucket, key: ByteString): void;
  /** Number of writes since the last `commit` call. */
  readonly pendingWrites: number;
  /**
   * Atomically makes all writes so far durable, in the background. Later writes belong to a later commit. Commits
   * complete in call order. Errors are fatal: the process must stop (fsync is not retried).
   */
  commit(done: (error?: Error) => void): void;
  size(): BackendSize;
  /** A view of the last completed commit, without later writes. */
  view(): BackendView;
  /** The number of open views. */
  readonly openViews: number;
  /** Waits for pending commits and closes all views. Uncommitted writes are lost, as in a crash. */
  close(done: (error?: Error) => void): void;
}

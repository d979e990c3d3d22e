/**
 * The LMDB backend: one LMDB environment (data.mdb and lock.mdb in a directory) plus an overlay of uncommitted writes.
 * Each commit is one LMDB transaction, synced before `done` is called. The event loop never waits for the disk. The
 * data directory lock keeps other processes out.
 */
import { join } from 'node:path';
import { open, type RootDatabase } from 'lmdb';
import { type Backend, type BackendSize, type BackendView, BUCKETS, type Bucket } from '../../../core/mvcc/backend.ts';
import { Overlay, type WriteGeneration } from '../../../core/mvcc/overlay.ts';
import { assert } from '../../../core/util/assert.ts';
import { type BorrowedRow, toBorrowedRow } from '../../../core/util/borrowed-row.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { diskError, isDiskFullError } from './disk-error.ts';
import { reserveUpTo } from './free-space.ts';
import { LargeValuePool } from './large-values.ts';
import { checkStoreDirectory, DATA_FILE, openError } from './lmdb-check.ts';
import { RowWriter } from './lmdb-rows.ts';
import {
  LmdbRow,
  LmdbView,
  ROW_OPTIONS,
  readBorrowedValue,
  scanBorrowedRows,
  type Table,
  TableCursor,
} from './lmdb-table.ts';

/** Initially reserved address space (etcd's initial mmap); LMDB maps more when the file outgrows it. */
export const MAP_BYTES_INITIAL = 10 * 2 ** 30;

export interface LmdbBackendOptions {
  /** Created if it does not exist. */
  directory: string;
  mapBytesInitial?: number;
  /** Called after each commit with its duration. */
  onCommit?: (ms: number) => void;
  /** Whether a commit waits for disk space instead of failing. */
  waitForSpace?: boolean;
}

/** Polling interval for free space. */
const SPACE_POLL_MS = 250;
/**
 * Minimum space for a commit. Rows take more than their raw size, and each may dirty a page, which is then copied on
 * write.
 */
const COMMIT_BYTES_MIN = 1024 * 1024;
const ROW_OVERHEAD = 1.25;
const PAGE_BYTES = 4096;

interface Commit {
  generation: WriteGeneration;
  /** Frees the generation's large values. */
  freeLargeValues: () => void;
  done: (error?: Error) => void;
}

export class LmdbBackend implements Backend {
  readonly #root: RootDatabase<Buffer, ByteString>;
  readonly #tables: Readonly<Record<Bucket, Table>>;
  readonly #writer: RowWriter;
  readonly #overlay = new Overlay();
  readonly #largeValues = new LargeValuePool();
  /** Reused for every borrowed row. */
  readonly #borrowedRow = new LmdbRow();
  readonly #file: string;
  readonly #onCommit: ((ms: number) => void) | undefined;
  readonly #waitsForSpace: boolean;
  readonly #waitController = new AbortController();
  #isWaitingForSpace = false;
  readonly #queue: Commit[] = [];
  readonly #views = new Set<LmdbView>();
  #running = false;
  #failure: Error | undefined;
  #size: BackendSize | undefined;
  #onClosed: ((error?: Error) => void) | undefined;

  /** Opens or creates the environment. Throws a RosterError that describes what is wrong with the directory. */
  constructor({ directory, mapBytesInitial = MAP_BYTES_INITIAL, onCommit, waitForSpace }: LmdbBackendOptions) {
    checkStoreDirectory(directory);
    try {
      this.#root = open<Buffer, ByteString>({
        path: directory,
        noSubdir: false,
        mapSize: mapBytesInitial,
        maxDbs: BUCKETS.length,
        overlappingSync: false,
        eventTurnBatching: false,
        ...ROW_OPTIONS,
      });
      const entries = BUCKETS.map((bucket) => [bucket, this.#root.openDB<Buffer, ByteString>(bucket, ROW_OPTIONS)]);
      this.#tables = Object.fromEntries(entries) as Record<Bucket, Table>;
    } catch (error) {
      throw openError(directory, error as Error);
    }
    this.#file = join(directory, DATA_FILE);
    this.#onCommit = onCommit;
    this.#waitsForSpace = waitForSpace ?? false;
    this.#writer = new RowWriter(this.#root, this.#tables);
  }

  get pendingWrites(): number {
    return this.#overlay.pendingWrites;
  }

  /** Bytes of rows that are not on disk yet. */
  get pendingBytes(): number {
    return this.#overlay.bytes;
  }

  get isCommitting(): boolean {
    return this.#running;
  }

  /** Whether a commit is waiting for free space. */
  get lacksRoom(): boolean {
    return this.#isWaitingForSpace;
  }

  /** From now on, a commit without enough space fails instead of waiting. */
  stopWaitingForRoom(): void {
    this.#waitController.abort();
  }

  get(bucket: Bucket, key: ByteString): Uint8Array | undefined {
    this.#assertOpen();
    const row = this.#overlay.get(bucket, key);
    if (row === undefined) return this.#tables[bucket].get(key);
    return row === null ? undefined : this.#largeValues.detach(row);
  }

  getBorrowed(bucket: Bucket, key: ByteString): Uint8Array | undefined {
    this.#assertOpen();
    const row = this.#overlay.get(bucket, key);
    return row === undefined ? readBorrowedValue(this.#tables[bucket], key, this.#borrowedRow) : (row ?? undefined);
  }

  scan(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (key: ByteString, value: Uint8Array) => boolean,
  ): void {
    this.#assertOpen();
    if (to !== undefined && to <= from) return;
    const cursor = new TableCursor(this.#tables[bucket], from, to, undefined);
    try {
      this.#overlay.scan(bucket, from, to, cursor, (key, value) => visit(key, this.#largeValues.detach(value)));
    } finally {
      cursor.close();
    }
  }

  scanBorrowed(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (row: BorrowedRow) => boolean,
  ): void {
    if (!this.#overlay.isEmpty(bucket)) {
      this.scan(bucket, from, to, (key, value) => visit(toBorrowedRow(key, value)));
      return;
    }
    this.#assertOpen();
    scanBorrowedRows(this.#tables[bucket], from, to, visit);
  }

  put(bucket: Bucket, key: ByteString, value: Uint8Array): void {
    this.#assertOpen();
    this.#overlay.set(bucket, key, this.#largeValues.store(value));
  }

  delete(bucket: Bucket, key: ByteString): void {
    this.#assertOpen();
    this.#overlay.set(bucket, key, null);
  }

  commit(done: (error?: Error) => void): void {
    this.#assertOpen();
    this.#queue.push({ generation: this.#overlay.seal(), freeLargeValues: this.#largeValues.seal(), done });
    if (!this.#running) void this.#run();
  }

  size(): BackendSize {
    this.#assertOpen();
    if (this.#size === undefined || !this.#running) this.#size ??= this.#measure();
    return this.#size;
  }

  get openViews(): number {
    return this.#views.size;
  }

  view(): BackendView {
    this.#assertOpen();
    const view = new LmdbView(this.#tables, this.#root.useReadTransaction(), () => this.#views.delete(view));
    this.#views.add(view);
    return view;
  }

  close(done: (error?: Error) => void): void {
    this.#assertOpen();
    this.stopWaitingForRoom();
    this.#onClosed = done;
    // LMDB crashes if a transaction ends after its environment.
    for (const view of this.#views) view.close();
    if (!this.#running) void this.#closeRoot(done);
  }

  /** Writes queued generations until the queue is empty, merging pending commits into one transaction. */
  async #run(): Promise<void> {
    this.#running = true;
    while (this.#queue.length > 0) {
      const commits = this.#queue.splice(0);
      const generations = commits.map((commit) => commit.generation);
      this.#failure ??= await this.#reserveSpace(generations);
      const startMs = performance.now();
      this.#failure ??= await this.#writer.write(generations);
      this.#onCommit?.(performance.now() - startMs);
      if (this.#failure === undefined) {
        this.#size = undefined;
        for (const { generation, freeLargeValues } of commits) {
          this.#overlay.drop(generation);
          freeLargeValues();
        }
      }
      for (const commit of commits) commit.done(this.#failure);
    }
    this.#running = false;
    if (this.#onClosed !== undefined) await this.#closeRoot(this.#onClosed);
  }

  /**
   * lmdb 3.5 crashes the process on a full disk, because the error message for a failed write overruns a buffer. A
   * commit therefore starts only once there is space for everything it may write.
   */
  async #reserveSpace(generations: readonly WriteGeneration[]): Promise<Error | undefined> {
    let rows = 0;
    let bytes = 0;
    for (const generation of generations) {
      rows += generation.writes;
      bytes += generation.bytes;
    }
    if (rows === 0) return undefined;
    const { total, inUse } = this.#measure();
    const needed = ROW_OVERHEAD * bytes + Math.min(rows * PAGE_BYTES, inUse);
    // Free pages are reused, but not all at once, and not for every large value.
    const reusable = (total - inUse) / 2;
    const end = Math.ceil(total + COMMIT_BYTES_MIN + Math.max(0, needed - reusable));
    for (;;) {
      try {
        await reserveUpTo(this.#file, end);
        this.#isWaitingForSpace = false;
        return undefined;
      } catch (error) {
        this.#isWaitingForSpace = this.#waitsForSpace && isDiskFullError(error) && !this.#waitController.signal.aborted;
        if (!this.#isWaitingForSpace) return diskError('write', this.#file, error);
        await sleep(SPACE_POLL_MS, this.#waitController.signal);
      }
    }
  }

  async #closeRoot(done: (error?: Error) => void): Promise<void> {
    const error = await this.#root.close().then(
      () => undefined,
      (reason: unknown) => (reason instanceof Error ? reason : new Error(String(reason))),
    );
    done(error);
  }

  /** Pages in use include the tables, the root table that lists them, LMDB's free list, and the two header pages. */
  #measure(): BackendSize {
    const environment = this.#root.getStats() as EnvironmentStats;
    let pages = 2 + countPages(environment.root) + countPages(environment.free);
    for (const bucket of BUCKETS) pages += countPages(this.#tables[bucket].getStats() as TreeStats);
    const pageBytes = environment.root.pageSize;
    return { total: (environment.lastPageNumber + 1) * pageBytes, inUse: pages * pageBytes };
  }

  #assertOpen(): void {
    assert(this.#onClosed === undefined, 'the backend is closed');
  }
}

interface TreeStats {
  pageSize: number;
  treeBranchPageCount: number;
  treeLeafPageCount: number;
  overflowPages: number;
}

interface EnvironmentStats {
  lastPageNumber: number;
  root: TreeStats;
  free: TreeStats;
}

function countPages(stats: TreeStats): number {
  return stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages;
}

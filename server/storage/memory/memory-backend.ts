/**
 * An in-memory backend for embedded members, the simulator, and tests. Data that survives a simulated crash lives in
 * the MemoryDisk, on which a new MemoryBackend can be opened.
 */

import { type Backend, type BackendSize, type BackendView, BUCKETS, type Bucket } from '../../../core/mvcc/backend.ts';
import { Overlay, type PendingRow, type WriteGeneration } from '../../../core/mvcc/overlay.ts';
import { assert } from '../../../core/util/assert.ts';
import { type BorrowedRow, toBorrowedRow } from '../../../core/util/borrowed-row.ts';
import { BTree } from '../../../core/util/btree.ts';
import type { ByteString } from '../../../core/util/bytes.ts';

/** The committed data. */
export class MemoryDisk {
  readonly rows: Readonly<Record<Bucket, BTree<Uint8Array>>>;
  /** Bytes of all keys and values. */
  bytes = 0;
  /** The number of commits. */
  commitCount = 0;
  /** The views that the current process has open. */
  readonly views = new Set<MemoryView>();

  constructor() {
    const entries = BUCKETS.map((bucket) => [bucket, new BTree<Uint8Array>()]);
    this.rows = Object.fromEntries(entries) as Record<Bucket, BTree<Uint8Array>>;
  }

  /** Writes one generation atomically. */
  write(generation: WriteGeneration): void {
    for (const bucket of BUCKETS) {
      const tree = this.rows[bucket];
      generation.rows[bucket].scan('', undefined, (key, row) => {
        const old = tree.get(key);
        for (const view of this.views) view.preserve(bucket, key, old ?? null);
        if (old !== undefined) this.bytes -= key.length + old.length;
        if (row === null) tree.delete(key);
        else {
          tree.set(key, row);
          this.bytes += key.length + row.length;
        }
        return true;
      });
    }
    this.commitCount++;
  }
}

/**
 * A point-in-time view of the disk. Keeps the old version of each row that has changed since, and reads all other rows
 * from the disk.
 */
class MemoryView implements BackendView {
  readonly #disk: MemoryDisk;
  /** The old versions of changed rows. */
  readonly #oldRows = new Overlay();

  constructor(disk: MemoryDisk) {
    this.#disk = disk;
    disk.views.add(this);
  }

  /** Called with a row's old value before it changes; `row` is null if the row is being created. */
  preserve(bucket: Bucket, key: ByteString, row: PendingRow): void {
    if (this.#oldRows.get(bucket, key) === undefined) this.#oldRows.set(bucket, key, row);
  }

  get(bucket: Bucket, key: ByteString): Uint8Array | undefined {
    this.#assertOpen();
    const row = this.#oldRows.get(bucket, key);
    return row === undefined ? this.#disk.rows[bucket].get(key) : (row ?? undefined);
  }

  scan(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (key: ByteString, value: Uint8Array) => boolean,
  ): void {
    this.#assertOpen();
    this.#oldRows.scan(bucket, from, to, this.#disk.rows[bucket].cursor(from), visit);
  }

  scanBorrowed(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (row: BorrowedRow) => boolean,
  ): void {
    this.scan(bucket, from, to, (key, value) => visit(toBorrowedRow(key, value)));
  }

  close(): void {
    this.#disk.views.delete(this);
  }

  #assertOpen(): void {
    assert(this.#disk.views.has(this), 'the view is closed');
  }
}

export class MemoryBackend implements Backend {
  readonly disk: MemoryDisk;
  readonly #defer: (task: () => void) => void;
  readonly #overlay = new Overlay();
  #pendingCommits = 0;
  #onIdle: (() => void) | undefined;
  #closed = false;

  /**
   * `defer` must run tasks asynchronously and in order (the simulator's queue, or `queueMicrotask` in tests). A commit
   * reaches the disk when its task runs; tasks that never run are lost in the crash.
   */
  constructor(defer: (task: () => void) => void, disk: MemoryDisk = new MemoryDisk()) {
    this.#defer = defer;
    this.disk = disk;
    // Any open views belonged to the previous process.
    disk.views.clear();
  }

  get pendingWrites(): number {
    return this.#overlay.pendingWrites;
  }

  get(bucket: Bucket, key: ByteString): Uint8Array | undefined {
    this.#assertOpen();
    const row = this.#overlay.get(bucket, key);
    return row === undefined ? this.disk.rows[bucket].get(key) : (row ?? undefined);
  }

  getBorrowed(bucket: Bucket, key: ByteString): Uint8Array | undefined {
    return this.get(bucket, key);
  }

  scan(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (key: ByteString, value: Uint8Array) => boolean,
  ): void {
    this.#assertOpen();
    this.#overlay.scan(bucket, from, to, this.disk.rows[bucket].cursor(from), visit);
  }

  scanBorrowed(
    bucket: Bucket,
    from: ByteString,
    to: ByteString | undefined,
    visit: (row: BorrowedRow) => boolean,
  ): void {
    this.scan(bucket, from, to, (key, value) => visit(toBorrowedRow(key, value)));
  }

  put(bucket: Bucket, key: ByteString, value: Uint8Array): void {
    this.#assertOpen();
    this.#overlay.set(bucket, key, value);
  }

  delete(bucket: Bucket, key: ByteString): void {
    this.#assertOpen();
    this.#overlay.set(bucket, key, null);
  }

  commit(done: (error?: Error) => void): void {
    this.#assertOpen();
    const generation = this.#overlay.seal();
    this.#pendingCommits++;
    this.#defer(() => {
      this.disk.write(generation);
      this.#overlay.drop(generation);
      this.#pendingCommits--;
      done();
      if (this.#pendingCommits === 0) this.#onIdle?.();
    });
  }

  size(): BackendSize {
    return { total: this.disk.bytes, inUse: this.disk.bytes };
  }

  get openViews(): number {
    return this.disk.views.size;
  }

  view(): BackendView {
    this.#assertOpen();
    return new MemoryView(this.disk);
  }

  close(done: (error?: Error) => void): void {
    this.#assertOpen();
    this.#closed = true;
    this.disk.views.clear();
    if (this.#pendingCommits === 0) this.#defer(() => done());
    else this.#onIdle = () => done();
  }

  #assertOpen(): void {
    assert(!this.#closed, 'the backend is closed');
  }
}

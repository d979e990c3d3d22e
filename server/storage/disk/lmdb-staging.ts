/**
 * Stages incoming states in separate directories next to the database, and switches over to them. Tracks this process's
 * open backends, and removes directories that are no longer needed.
 */
import fs from 'node:fs';
import type { Backend } from '../../../core/mvcc/backend.ts';
import type { Staging } from '../../../core/mvcc/staging.ts';
import { assert } from '../../../core/util/assert.ts';
import type { DbDirectory } from './db-directory.ts';
import { diskError } from './disk-error.ts';
import { fromCallback } from './from-callback.ts';
import { LmdbBackend } from './lmdb-backend.ts';

export interface LmdbStagingOptions {
  folder: DbDirectory;
  /** Called when a directory cannot be removed. The next startup removes it. */
  warn: (error: Error) => void;
  /** Called after a commit on any backend. */
  onCommit?: (ms: number) => void;
}

export class LmdbStaging implements Staging {
  /** The backend that is current at startup. */
  readonly first: Backend;
  readonly #directory: DbDirectory;
  readonly #warn: (error: Error) => void;
  readonly #onCommit: ((ms: number) => void) | undefined;
  /** Every open backend and its directory. */
  readonly #openBackends = new Map<Backend, { readonly path: string; readonly lmdb: LmdbBackend }>();
  #stagedBackend: Backend | undefined;
  /** Pending switches and removals. */
  readonly #pendingTasks = new Set<Promise<void>>();

  /** Opens the current database. Throws a RosterError that describes what is wrong with it. */
  constructor({ folder, warn, onCommit }: LmdbStagingOptions) {
    this.#directory = folder;
    this.#warn = warn;
    this.#onCommit = onCommit;
    this.first = this.#openBackend(folder.path);
  }

  /** Bytes that are not on disk yet, across all databases. */
  get pendingBytes(): number {
    return this.#sum((lmdb) => lmdb.pendingBytes);
  }

  /** Bytes on disk that the databases have freed and will reuse. */
  get reusableBytes(): number {
    return this.#sum((lmdb) => {
      const { total, inUse } = lmdb.size();
      return total - inUse;
    });
  }

  get isCommitting(): boolean {
    return this.#sum((lmdb) => Number(lmdb.isCommitting)) > 0;
  }

  /** Whether a commit is waiting for free space. */
  get lacksRoom(): boolean {
    return this.#sum((lmdb) => Number(lmdb.lacksRoom)) > 0;
  }

  /**
   * Called before shutdown, so that a commit without enough space fails instead of waiting. The next startup recovers
   * its contents from the log.
   */
  stopWaitingForRoom(): void {
    for (const { lmdb } of this.#openBackends.values()) lmdb.stopWaitingForRoom();
  }

  begin(): Backend {
    assert(this.#stagedBackend === undefined, 'one state is staged at a time');
    this.#stagedBackend = this.#openBackend(this.#directory.allocatePath());
    return this.#stagedBackend;
  }

  adopt(backend: Backend, done: (error?: Error) => void): void {
    const path = this.#openBackends.get(backend)?.path;
    assert(path !== undefined && backend === this.#stagedBackend, 'only what was begun can be adopted');
    this.#stagedBackend = undefined;
    this.#track(this.#switchTo(path, done));
  }

  discard(backend: Backend): void {
    assert(backend === this.#stagedBackend, 'only what was begun can be discarded');
    this.#stagedBackend = undefined;
    this.retire(backend);
  }

  retire(backend: Backend): void {
    const path = this.#openBackends.get(backend)?.path;
    assert(path !== undefined, 'only an open backend can be retired');
    this.#openBackends.delete(backend);
    this.#track(
      fromCallback((done) => backend.close(done))
        .then(() => fs.promises.rm(path, { recursive: true }))
        .catch((error: unknown) => this.#warn(diskError('remove', path, error))),
    );
  }

  /** Closes every backend. A staged state that was not adopted is abandoned, and the next startup removes it. */
  async close(): Promise<void> {
    // A completed switch retires the previous database.
    while (this.#pendingTasks.size > 0) await Promise.all(this.#pendingTasks);
    const backends = [...this.#openBackends.keys()];
    this.#openBackends.clear();
    await Promise.all(backends.map((backend) => fromCallback((done) => backend.close(done))));
  }

  async #switchTo(path: string, done: (error?: Error) => void): Promise<void> {
    let failure: Error | undefined;
    try {
      await this.#directory.switchTo(path);
    } catch (error) {
      failure = diskError('switch to the database in', path, error);
    }
    done(failure);
  }

  #openBackend(path: string): Backend {
    const lmdb = new LmdbBackend({
      directory: path,
      waitForSpace: true,
      ...(this.#onCommit === undefined ? {} : { onCommit: this.#onCommit }),
    });
    this.#openBackends.set(lmdb, { path, lmdb });
    return lmdb;
  }

  #sum(measure: (lmdb: LmdbBackend) => number): number {
    let sum = 0;
    for (const { lmdb } of this.#openBackends.values()) sum += measure(lmdb);
    return sum;
  }

  #track(task: Promise<void>): void {
    const tracked = task.finally(() => this.#pendingTasks.delete(tracked));
    this.#pendingTasks.add(tracked);
  }
}

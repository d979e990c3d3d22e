/**
 * Writes generations of rows to LMDB in one transaction without blocking the event loop, either through LMDB's write
 * thread or in slices.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RootDatabase } from 'lmdb';
import { BUCKETS, type Bucket } from '../../../core/mvcc/backend.ts';
import type { WriteGeneration } from '../../../core/mvcc/overlay.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import type { Table } from './lmdb-table.ts';

/**
 * Maximum number of rows passed to LMDB's write thread in one batch, which costs about 0.4 µs per row on the event loop
 * and copies no values. Larger commits are written in slices, at 1.3 µs per row, within a transaction that stays open
 * across several event loop turns.
 */
export const BATCH_ROWS_MAX = 4000;
/** Row and byte limits that keep a slice well under a millisecond. */
const SLICE_ROWS = 400;
const SLICE_BYTES = 1 << 18;

/** lmdb's error for a failed commit, with the reason as a separate promise. */
interface CommitFailure extends Error {
  commitError?: Promise<unknown>;
}

export class RowWriter {
  readonly #root: RootDatabase<Buffer, ByteString>;
  readonly #tables: Readonly<Record<Bucket, Table>>;

  constructor(root: RootDatabase<Buffer, ByteString>, tables: Readonly<Record<Bucket, Table>>) {
    this.#root = root;
    this.#tables = tables;
  }

  /**
   * Atomically writes all rows in `generations`, oldest first. Resolves once they are on disk, or resolves to the
   * error.
   */
  async write(generations: readonly WriteGeneration[]): Promise<Error | undefined> {
    let rows = 0;
    for (const generation of generations) for (const bucket of BUCKETS) rows += generation.rows[bucket].size;
    try {
      if (rows === 0) await nextTurn();
      else if (rows <= BATCH_ROWS_MAX) await this.#root.batch(() => this.#putAll(generations));
      // Use a child transaction, because lmdb commits a plain transaction even if its callback fails.
      else await this.#root.childTransaction(() => this.#putInSlices(generations));
      return undefined;
    } catch (error) {
      return await toCommitError(error as CommitFailure);
    }
  }

  #putAll(generations: readonly WriteGeneration[]): void {
    for (const generation of generations) {
      for (const bucket of BUCKETS) {
        const table = this.#tables[bucket];
        generation.rows[bucket].scan('', undefined, (key, row) => {
          void (row === null ? table.remove(key) : table.put(key, row as Buffer));
          return true;
        });
      }
    }
  }

  async #putInSlices(generations: readonly WriteGeneration[]): Promise<void> {
    let rows = 0;
    let bytes = 0;
    for (const generation of generations) {
      for (const bucket of BUCKETS) {
        const table = this.#tables[bucket];
        for (const cursor = generation.rows[bucket].cursor(''); cursor.key !== undefined; cursor.advance()) {
          const row = cursor.value;
          void (row === null ? table.remove(cursor.key) : table.put(cursor.key, row as Buffer));
          rows++;
          bytes += row?.length ?? 0;
          if (rows < SLICE_ROWS && bytes < SLICE_BYTES) continue;
          rows = 0;
          bytes = 0;
          await nextTurn();
        }
      }
    }
  }
}

async function toCommitError(error: CommitFailure): Promise<Error> {
  const reason = await Promise.race([error.commitError?.catch((cause: unknown) => cause), nextTurn()]);
  const text = reason instanceof Error ? reason.message : error.message;
  return new Error(`cannot write to the store: ${text}`, { cause: error });
}

/**
 * Physical compaction: incrementally removes superseded revisions from the index and the backend, and records progress
 * in the `meta` bucket so that it can resume after a crash. The store decides which revisions are still readable.
 */
import { GrpcStatus, otherError } from '../errors.ts';
import { assert } from '../util/assert.ts';
import { fromByteString } from '../util/bytes.ts';
import type { Backend } from './backend.ts';
import type { Generation, KeyIndex } from './key-index.ts';
import type { KeySpace } from './key-space.ts';
import { revisionKey, tombstoneKey, tryDecodeRevision } from './revision.ts';
import { SupersededRows } from './superseded-rows.ts';

/** Same key names as in etcd's `meta` bucket. The values are revisions, encoded as in revision.ts. */
const SCHEDULED_COMPACTION_KEY = 'scheduledCompactRev';
const FINISHED_COMPACTION_KEY = 'finishedCompactRev';

/** The value of compactRevision before the first compaction. */
export const NEVER_COMPACTED = -1;

/**
 * Schedules a compaction at `revision` in a backend that has no open store. The store runs the compaction on its next
 * startup, and starts at this revision if no row is newer.
 */
export function scheduleCompaction(backend: Backend, revision: number): void {
  backend.put('meta', SCHEDULED_COMPACTION_KEY, fromByteString(revisionKey(revision, 0)));
}

/**
 * A single compaction pass. It first visits the keys that had history when it began and removes their superseded
 * revisions from the index, then deletes the corresponding backend rows, oldest first.
 */
interface CompactionPass {
  revision: number;
  keys: Iterator<KeyIndex>;
  keysLeft: number;
  rows: SupersededRows;
}

/** Progress within a partially compacted key, whose rows are recorded but still in the index. */
interface KeyCursor {
  entry: KeyIndex;
  /** Generations before this one are complete. */
  generation: number;
  /** The number of revisions recorded from the start of that generation. */
  recordedCount: number;
}

export class Compaction {
  readonly #backend: Backend;
  readonly #keySpace: KeySpace;
  readonly #onRemoved: (revision: number) => void;
  /** Rows removed by this process, for metrics. */
  removedRows = 0;
  #scheduledRevision: number;
  #finishedRevision: number;
  #pass: CompactionPass | undefined;
  #cursor: KeyCursor | undefined;

  /** `onRemoved` is called with the main revision of each row that is removed. */
  constructor(backend: Backend, space: KeySpace, onRemoved: (revision: number) => void = () => {}) {
    this.#backend = backend;
    this.#keySpace = space;
    this.#onRemoved = onRemoved;
    this.#scheduledRevision = this.#readMarker(SCHEDULED_COMPACTION_KEY);
    this.#finishedRevision = this.#readMarker(FINISHED_COMPACTION_KEY);
  }

  /** The last revision that was logically compacted; {@link NEVER_COMPACTED} before the first. */
  get revision(): number {
    return Math.max(this.#scheduledRevision, this.#finishedRevision);
  }

  /** Records that a compaction at `revision` is due. Durable with the next commit. */
  schedule(revision: number): void {
    assert(revision > this.revision, 'compact revisions increase');
    this.#scheduledRevision = revision;
    scheduleCompaction(this.#backend, revision);
  }

  /**
   * Runs at most `budget` steps. Examining a key, recording a superseded revision and later removing that revision each
   * count as one step. Returns true when no work remains. The oldest rows are removed first, so a crash can shorten the
   * history but never leaves gaps. On the next startup, the store loads that history from the backend and compacts
   * again.
   */
  slice(budget: number): boolean {
    let left = budget;
    while (left > 0 && this.#finishedRevision < this.#scheduledRevision) {
      this.#pass ??= {
        revision: this.#scheduledRevision,
        keys: this.#keySpace.history.values(),
        keysLeft: this.#keySpace.history.size,
        rows: new SupersededRows(),
      };
      this.#cursor ??= this.#nextCursor(this.#pass);
      if (this.#cursor !== undefined) left -= this.#compactKey(this.#cursor, this.#pass, left);
      else if (this.#removeRow(this.#pass.rows)) left--;
      else this.#finish(this.#pass.revision);
    }
    return this.#finishedRevision >= this.#scheduledRevision;
  }

  /**
   * Keys added during the pass come last in iteration order and are skipped: they had nothing to remove when it began.
   */
  #nextCursor(pass: CompactionPass): KeyCursor | undefined {
    if (pass.keysLeft === 0) return undefined;
    pass.keysLeft--;
    const next = pass.keys.next();
    return next.done === true ? undefined : { entry: next.value, generation: 0, recordedCount: 0 };
  }

  /** Continues compacting one key and returns the number of steps used. */
  #compactKey(cursor: KeyCursor, { revision, rows }: CompactionPass, budget: number): number {
    const { entry } = cursor;
    let left = budget;
    while (cursor.generation < entry.generationCount) {
      const generation = entry.generation(cursor.generation);
      const target = generation.countSuperseded(revision);
      if (target === 0) break;
      while (cursor.recordedCount < target) {
        if (left === 0) return budget;
        this.#recordRow(rows, generation, cursor.recordedCount++);
        left--;
      }
      if (target < generation.length) break;
      cursor.generation++;
      cursor.recordedCount = 0;
    }
    this.#finishKey(cursor, revision);
    return budget - left + 1;
  }

  #recordRow(rows: SupersededRows, generation: Generation, index: number): void {
    const { main, sub } = generation.at(index);
    rows.add(main, sub, generation.isTombstone(index));
    this.#keySpace.recordRowRemoval(generation.bytesAt(index));
  }

  /** Removes the recorded revisions of a key from the index. */
  #finishKey(cursor: KeyCursor, revision: number): void {
    const { entry } = cursor;
    if (cursor.generation === entry.generationCount) this.#keySpace.remove(entry, revision);
    else {
      entry.dropGenerations(cursor.generation);
      entry.generation(0).dropFirst(cursor.recordedCount);
      if (!entry.hasHistory) this.#keySpace.removeFromHistory(entry);
    }
    this.#cursor = undefined;
  }

  /** Returns false if no rows remain. */
  #removeRow(rows: SupersededRows): boolean {
    const row = rows.take();
    if (row === undefined) return false;
    const { main, sub, isTombstone } = row;
    this.removedRows++;
    this.#backend.delete('key', isTombstone ? tombstoneKey(main, sub) : revisionKey(main, sub));
    this.#onRemoved(main);
    return true;
  }

  #finish(revision: number): void {
    this.#finishedRevision = revision;
    this.#pass = undefined;
    this.#backend.put('meta', FINISHED_COMPACTION_KEY, fromByteString(revisionKey(revision, 0)));
  }

  #readMarker(name: string): number {
    const value = this.#backend.get('meta', name);
    if (value === undefined) return NEVER_COMPACTED;
    const mark = tryDecodeRevision(value);
    if (mark === undefined) {
      throw otherError(GrpcStatus.DATA_LOSS, `the store is damaged: ${name} is not a valid revision`);
    }
    return mark.main;
  }
}

/**
 * Incrementally finds the newest changes in a key range, using only the index. Compacted revisions are excluded,
 * whether or not their rows have been removed yet.
 */
import type { ByteString } from '../util/bytes.ts';
import { Heap, type HeapItem, NOT_IN_HEAP } from '../util/heap.ts';
import type { Generation, KeyIndex } from './key-index.ts';
import type { KeySpace } from './key-space.ts';
import type { Revision } from './revision.ts';

/** Keys examined per step. A step takes well under a millisecond. */
export const CHANGES_SCAN_KEYS_MAX = 1000;

export interface KeyChange extends Revision {
  readonly key: ByteString;
  /** The revision that created the key; 0 for a deletion. */
  readonly created: number;
}

export interface ChangesQuery {
  readonly from: ByteString;
  /** `undefined` for the end of the key space. */
  readonly to: ByteString | undefined;
  /** Maximum number of changes; at least 1. */
  readonly limit: number;
  /** Only changes at this main revision or later. */
  readonly since: number;
  /** Only changes before this revision. */
  readonly before: Revision | undefined;
}

interface HeapEntry extends KeyChange, HeapItem {}

export class NewestChanges {
  readonly #keySpace: KeySpace;
  readonly #compactRevision: number;
  readonly #query: ChangesQuery;
  /**
   * Min-heap, so the oldest change is evicted first. Holds one more than the limit to detect whether older changes
   * exist.
   */
  readonly #changeHeap = new Heap<HeapEntry>(isOlder);
  #from: ByteString | undefined;

  constructor(space: KeySpace, compacted: number, query: ChangesQuery) {
    this.#keySpace = space;
    this.#compactRevision = compacted;
    this.#query = query;
    this.#from = query.from;
  }

  /** Examines the next batch of keys. Returns true when all keys have been examined. */
  step(): boolean {
    if (this.#from !== undefined) {
      this.#from = this.#keySpace.scanSlice(this.#from, this.#query.to, CHANGES_SCAN_KEYS_MAX, (entry) => {
        this.#examine(entry);
        return true;
      });
    }
    return this.#from === undefined;
  }

  /** Ends the search. Returns the changes, newest first, and whether older changes exist. */
  take(): { changes: KeyChange[]; more: boolean } {
    const changes: KeyChange[] = [];
    for (let next = this.#changeHeap.pop(); next !== undefined; next = this.#changeHeap.pop()) changes.push(next);
    const more = changes.length > this.#query.limit;
    return { changes: changes.reverse().slice(0, this.#query.limit), more };
  }

  #examine(entry: KeyIndex): void {
    for (let i = entry.generationCount - 1; i >= 0; i--)
      if (!this.#examineGeneration(entry.key, entry.generation(i))) return;
  }

  /** Returns false if all earlier changes to the key are too old. */
  #examineGeneration(key: ByteString, generation: Generation): boolean {
    const { limit, since, before } = this.#query;
    const hidden = generation.countSuperseded(this.#compactRevision);
    for (let i = generation.length - 1; i >= hidden; i--) {
      const { main, sub } = generation.at(i);
      if (main < since) return false;
      const found = { key, main, sub, created: generation.isTombstone(i) ? 0 : generation.created };
      if (before !== undefined && !isOlder(found, before)) continue;
      if (this.#changeHeap.size > limit) {
        if (isOlder(found, this.#changeHeap.peek()!)) return false;
        this.#changeHeap.pop();
      }
      this.#changeHeap.push({ ...found, heapIndex: NOT_IN_HEAP });
    }
    return hidden === 0;
  }
}

function isOlder(a: Revision, b: Revision): boolean {
  return a.main < b.main || (a.main === b.main && a.sub < b.sub);
}

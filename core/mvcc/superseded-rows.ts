/**
 * The `key` bucket rows that a compaction has yet to remove. Rows are added key by key and taken in ascending revision
 * order, which matches the backend's order, so that each backend page is written once rather than once per row. Uses 16
 * bytes per row, in sorted runs merged by a heap.
 */
import { assert } from '../util/assert.ts';
import { Heap, type HeapItem, NOT_IN_HEAP } from '../util/heap.ts';

/** Rows per sorted run. Sorting a run takes half a millisecond. */
export const RUN_ROWS = 1024;

export interface SupersededRow {
  main: number;
  sub: number;
  isTombstone: boolean;
}

export class SupersededRows {
  readonly #runs = new Heap<Run>((a, b) => a.isBefore(b));
  #currentRun: Run | undefined;

  add(main: number, sub: number, isTombstone: boolean): void {
    this.#currentRun ??= new Run();
    this.#currentRun.add(main, sub, isTombstone);
    if (this.#currentRun.isFull) this.#seal(this.#currentRun);
  }

  /**
   * Removes and returns the row with the lowest revision, or `undefined` if none remain. Call only after all rows have
   * been added.
   */
  take(): SupersededRow | undefined {
    if (this.#currentRun !== undefined) this.#seal(this.#currentRun);
    const run = this.#runs.peek();
    if (run === undefined) return undefined;
    const row = run.take();
    if (run.isEmpty) this.#runs.pop();
    else this.#runs.update(run);
    return row;
  }

  #seal(run: Run): void {
    run.sort();
    this.#runs.push(run);
    this.#currentRun = undefined;
  }
}

class Run implements HeapItem {
  heapIndex = NOT_IN_HEAP;
  #mainRevisions = new Float64Array(RUN_ROWS);
  /** Twice the sub-revision, plus one for a tombstone. */
  #subRevisions = new Float64Array(RUN_ROWS);
  #length = 0;
  /** The number of rows taken. */
  #takenCount = 0;

  get isFull(): boolean {
    return this.#length === RUN_ROWS;
  }

  get isEmpty(): boolean {
    return this.#takenCount === this.#length;
  }

  add(main: number, sub: number, isTombstone: boolean): void {
    this.#mainRevisions[this.#length] = main;
    this.#subRevisions[this.#length++] = 2 * sub + (isTombstone ? 1 : 0);
  }

  sort(): void {
    const mains = this.#mainRevisions;
    const subs = this.#subRevisions;
    const order = new Uint16Array(this.#length).map((_, i) => i);
    order.sort((a, b) => mains[a]! - mains[b]! || subs[a]! - subs[b]!);
    this.#mainRevisions = Float64Array.from(order, (i) => mains[i]!);
    this.#subRevisions = Float64Array.from(order, (i) => subs[i]!);
  }

  /** Both runs must have rows left. */
  isBefore(other: Run): boolean {
    const main = this.#mainRevisions[this.#takenCount]!;
    const otherMain = other.#mainRevisions[other.#takenCount]!;
    return (
      main < otherMain ||
      (main === otherMain && this.#subRevisions[this.#takenCount]! < other.#subRevisions[other.#takenCount]!)
    );
  }

  take(): SupersededRow {
    assert(!this.isEmpty, 'a run in the heap has rows');
    const main = this.#mainRevisions[this.#takenCount]!;
    const sub = this.#subRevisions[this.#takenCount++]!;
    return { main, sub: Math.floor(sub / 2), isTombstone: sub % 2 === 1 };
  }
}

/** Virtual time: runs tasks in an order that depends only on how they were scheduled. */
import { Heap, type HeapItem, NOT_IN_HEAP } from '../../../core/util/heap.ts';

interface ScheduledTask extends HeapItem {
  readonly atMs: number;
  readonly order: number;
  readonly run: () => void;
}

export class Timeline {
  /** True time in milliseconds. */
  nowMs = 0;
  /** The number of tasks that have run. */
  steps = 0;
  readonly #queue = new Heap<ScheduledTask>((a, b) => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order));
  #nextOrder = 0;

  /** Schedules `run` after `delayMs`. Tasks due at the same time run in FIFO order. */
  schedule(delayMs: number, run: () => void): void {
    this.#queue.push({ atMs: this.nowMs + delayMs, order: this.#nextOrder++, run, heapIndex: NOT_IN_HEAP });
  }

  /** Runs tasks until `untilMs`, or until `isDone` returns true after a task. */
  runUntil(untilMs: number, isDone: () => boolean = () => false): boolean {
    for (let next = this.#queue.peek(); next !== undefined && next.atMs <= untilMs; next = this.#queue.peek()) {
      this.#queue.pop();
      this.nowMs = next.atMs;
      this.steps++;
      next.run();
      if (isDone()) return true;
    }
    this.nowMs = untilMs;
    return false;
  }
}

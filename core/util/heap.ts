/** A binary heap whose items store their own index, so that an item can be updated or removed in O(log n). */
import { assert } from './assert.ts';

/** A heap item. `heapIndex` is managed by the heap; initialize it to {@link NOT_IN_HEAP}. */
export interface HeapItem {
  heapIndex: number;
}

export const NOT_IN_HEAP = -1;

export class Heap<T extends HeapItem> {
  readonly #items: T[] = [];
  readonly #less: (a: T, b: T) => boolean;

  /** `less(a, b)` returns whether `a` should be popped before `b`. It must be a strict weak ordering. */
  constructor(less: (a: T, b: T) => boolean) {
    this.#less = less;
  }

  get size(): number {
    return this.#items.length;
  }

  /** Returns the first item without removing it. */
  peek(): T | undefined {
    return this.#items[0];
  }

  /** Adds an item that is not already in a heap. O(log n). */
  push(item: T): void {
    assert(item.heapIndex === NOT_IN_HEAP, 'the item is in a heap already');
    item.heapIndex = this.#items.length;
    this.#items.push(item);
    this.#siftUp(item);
  }

  /** Removes and returns the first item. O(log n). */
  pop(): T | undefined {
    const first = this.#items[0];
    if (first !== undefined) this.remove(first);
    return first;
  }

  /** Restores the order after the sort key of `item` has changed. O(log n). */
  update(item: T): void {
    assert(this.has(item), 'the item is not in this heap');
    if (!this.#siftUp(item)) this.#siftDown(item);
  }

  /** Removes `item`. O(log n). */
  remove(item: T): void {
    assert(this.has(item), 'the item is not in this heap');
    const hole = item.heapIndex;
    const last = this.#items.pop()!;
    item.heapIndex = NOT_IN_HEAP;
    if (last === item) return;
    this.#items[hole] = last;
    last.heapIndex = hole;
    this.update(last);
  }

  has(item: T): boolean {
    return this.#items[item.heapIndex] === item;
  }

  #siftUp(item: T): boolean {
    const items = this.#items;
    const start = item.heapIndex;
    let at = start;
    while (at > 0) {
      const parentIndex = (at - 1) >> 1;
      const parent = items[parentIndex]!;
      if (!this.#less(item, parent)) break;
      items[at] = parent;
      parent.heapIndex = at;
      at = parentIndex;
    }
    items[at] = item;
    item.heapIndex = at;
    return at !== start;
  }

  #siftDown(item: T): void {
    const items = this.#items;
    const size = items.length;
    let at = item.heapIndex;
    for (;;) {
      let childIndex = 2 * at + 1;
      if (childIndex >= size) break;
      const right = childIndex + 1;
      if (right < size && this.#less(items[right]!, items[childIndex]!)) childIndex = right;
      const child = items[childIndex]!;
      if (!this.#less(child, item)) break;
      items[at] = child;
      child.heapIndex = at;
      at = childIndex;
    }
    items[at] = item;
    item.heapIndex = at;
  }
}

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { AssertionError } from '../../../core/util/assert.ts';
import { Heap, NOT_IN_HEAP } from '../../../core/util/heap.ts';

interface Entry {
  at: number;
  heapIndex: number;
}

function entry(at: number): Entry {
  return { at, heapIndex: NOT_IN_HEAP };
}

function createHeap(): Heap<Entry> {
  return new Heap<Entry>((a, b) => a.at < b.at);
}

describe('Heap', () => {
  it('returns the smallest item first after any sequence of pushes, updates and removals', async () => {
    const step = fc.record({
      op: fc.constantFrom('push', 'pop', 'move', 'remove'),
      at: fc.nat(50),
      pick: fc.nat(1000),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
        const queue = createHeap();
        const model: Entry[] = [];
        for (const { op, at, pick } of steps) {
          const chosen = model[pick % Math.max(1, model.length)];
          if (op === 'push' || chosen === undefined) {
            const added = entry(at);
            queue.push(added);
            model.push(added);
          } else if (op === 'move') {
            chosen.at = at;
            queue.update(chosen);
          } else {
            const removed = op === 'pop' ? queue.pop()! : chosen;
            if (op === 'pop') expect(removed.at).toBe(Math.min(...model.map((e) => e.at)));
            else queue.remove(removed);
            expect(removed.heapIndex).toBe(NOT_IN_HEAP);
            model.splice(model.indexOf(removed), 1);
          }
          expect(queue.size).toBe(model.length);
          expect(queue.peek()?.at).toBe(model.length === 0 ? undefined : Math.min(...model.map((e) => e.at)));
        }
        const order: number[] = [];
        for (let e = queue.pop(); e !== undefined; e = queue.pop()) order.push(e.at);
        expect(order).toEqual(model.map((e) => e.at).sort((a, b) => a - b));
      }),
    );
  });

  it('throws when updating or removing a missing item, or pushing a duplicate', () => {
    const queue = createHeap();
    const item = entry(1);
    expect(() => queue.update(item)).toThrow(AssertionError);
    expect(() => queue.remove(item)).toThrow(AssertionError);
    queue.push(item);
    expect(() => queue.push(item)).toThrow(AssertionError);
    expect(() => createHeap().remove(item)).toThrow(AssertionError);
  });
});

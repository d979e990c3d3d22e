/**
 * A hash table for short-lived, high-churn items such as calls. A Map would repeatedly replace its internal table, and
 * V8 links each old table to the next, so a table promoted to the old generation keeps all later tables and their items
 * alive until a full garbage collection. With this table, removed items are collected in the young generation.
 */

import { assert } from './assert.ts';

const SLOTS_MIN = 16;
/** 2^32 divided by the golden ratio (Fibonacci hashing). Distributes evenly spaced IDs across the table. */
const HASH_MULTIPLIER = 0x9e3779b1;

export class IdTable<Id, Item extends { readonly id: Id }> {
  #size = 0;
  readonly #hash: (id: Id) => number;
  /** Open addressing with linear probing. The length is a power of two and at least twice the number of items. */
  #slots: (Item | undefined)[] = new Array(SLOTS_MIN).fill(undefined);
  #shift = 32 - Math.log2(SLOTS_MIN);

  /** `hash` returns the low bits of an ID as an integer. */
  constructor(hash: (id: Id) => number) {
    this.#hash = hash;
  }

  get size(): number {
    return this.#size;
  }

  get(id: Id): Item | undefined {
    return this.#slots[this.#find(id)];
  }

  /** The item's ID must not already be in the table. */
  add(item: Item): void {
    if (++this.#size * 2 > this.#slots.length) this.#grow();
    const slot = this.#find(item.id);
    assert(this.#slots[slot] === undefined, 'an id is added once');
    this.#slots[slot] = item;
  }

  /** Returns whether the item was present. */
  delete(id: Id): boolean {
    const slots = this.#slots;
    const mask = slots.length - 1;
    let free = this.#find(id);
    if (slots[free] === undefined) return false;
    this.#size--;
    slots[free] = undefined;
    // Backward-shift deletion: move displaced items closer to their home slots.
    for (let at = (free + 1) & mask; slots[at] !== undefined; at = (at + 1) & mask) {
      const home = this.#computeHomeSlot(slots[at]!.id);
      if (((at - home) & mask) < ((at - free) & mask)) continue;
      slots[free] = slots[at];
      slots[at] = undefined;
      free = at;
    }
    return true;
  }

  /** Returns a copy of the current items, in no particular order. */
  all(): Item[] {
    return this.#slots.filter((item) => item !== undefined);
  }

  #computeHomeSlot(id: Id): number {
    return Math.imul(this.#hash(id), HASH_MULTIPLIER) >>> this.#shift;
  }

  /** Returns the slot that holds `id`, or the free slot where it would be inserted. */
  #find(id: Id): number {
    const slots = this.#slots;
    const mask = slots.length - 1;
    let at = this.#computeHomeSlot(id);
    for (let item = slots[at]; item !== undefined && item.id !== id; item = slots[at]) at = (at + 1) & mask;
    return at;
  }

  #grow(): void {
    const items = this.#slots;
    this.#slots = new Array(items.length * 2).fill(undefined);
    this.#shift--;
    for (const item of items) if (item !== undefined) this.#slots[this.#find(item.id)] = item;
  }
}

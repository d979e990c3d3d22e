/**
 * A multimap for keys that usually have one item, such as addresses. Unlike `SetIndex`, it allocates a set, which takes
 * about 150 bytes, only for a key with several items.
 */
export class SparseIndex<Item extends object | string> {
  readonly #items = new Map<string, Item | Set<Item>>();

  /** Returns the items in insertion order. */
  get(key: string): Item[] {
    const found = this.#items.get(key);
    if (found === undefined) return [];
    return found instanceof Set ? [...found] : [found];
  }

  add(key: string, item: Item): void {
    const found = this.#items.get(key);
    if (found instanceof Set) found.add(item);
    else this.#items.set(key, found === undefined || found === item ? item : new Set([found, item]));
  }

  delete(key: string, item: Item): void {
    const found = this.#items.get(key);
    if (found === item || (found instanceof Set && found.delete(item) && found.size === 0)) this.#items.delete(key);
  }
}

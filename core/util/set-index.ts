const EMPTY_SET: ReadonlySet<never> = new Set();

/** A multimap from keys to sets of items. Empty sets take no memory. */
export class SetIndex<T> {
  readonly #sets = new Map<string, Set<T>>();

  get(key: string): ReadonlySet<T> {
    return this.#sets.get(key) ?? EMPTY_SET;
  }

  keys(): Iterable<string> {
    return this.#sets.keys();
  }

  add(key: string, item: T): void {
    this.#sets.set(key, (this.#sets.get(key) ?? new Set<T>()).add(item));
  }

  delete(key: string, item: T): void {
    const found = this.#sets.get(key);
    if (found?.delete(item) && found.size === 0) this.#sets.delete(key);
  }
}

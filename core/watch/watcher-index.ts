/**
 * Finds the watchers of a key, using a map for single keys and an interval tree for ranges. The cost of a write depends
 * on the number of matching watchers, not on the total.
 */
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import { IntervalTree } from './interval-tree.ts';
import type { KeyRange, Watcher } from './watcher.ts';

export class WatcherIndex {
  readonly #ofKey = new Map<ByteString, Set<Watcher>>();
  readonly #ofRange = new IntervalTree<Watcher>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add(watcher: Watcher): void {
    this.#size++;
    this.#addRange(watcher, watcher);
    if (watcher.also !== undefined) this.#addRange(watcher.also, watcher);
  }

  #addRange({ key, rangeEnd }: KeyRange, watcher: Watcher): void {
    if (rangeEnd !== '') {
      this.#ofRange.add(key, rangeEnd, watcher);
      return;
    }
    const same = this.#ofKey.get(key);
    if (same === undefined) this.#ofKey.set(key, new Set([watcher]));
    else same.add(watcher);
  }

  /** `watcher` must be in the index. */
  delete(watcher: Watcher): void {
    this.#size--;
    this.#deleteRange(watcher, watcher);
    if (watcher.also !== undefined) this.#deleteRange(watcher.also, watcher);
  }

  #deleteRange({ key, rangeEnd }: KeyRange, watcher: Watcher): void {
    if (rangeEnd !== '') {
      this.#ofRange.delete(key, rangeEnd, watcher);
      return;
    }
    const same = this.#ofKey.get(key);
    assert(same !== undefined, 'nobody watches this key');
    assert(same.delete(watcher), 'the watcher is not in this index');
    if (same.size === 0) this.#ofKey.delete(key);
  }

  /** Adds the watchers of `key` to `into`. */
  match(key: ByteString, into: Watcher[]): void {
    const same = this.#ofKey.get(key);
    if (same !== undefined) for (const watcher of same) into.push(watcher);
    this.#ofRange.match(key, into);
  }

  /** All watchers, unordered. */
  all(): Watcher[] {
    const watchers: Watcher[] = [];
    for (const same of this.#ofKey.values()) for (const watcher of same) watchers.push(watcher);
    this.#ofRange.collectAll(watchers);
    // A watcher with multiple ranges appears more than once, so deduplicate.
    return [...new Set(watchers)];
  }

  /** Whether any watcher matches `key`. */
  has(key: ByteString): boolean {
    return this.#ofKey.has(key) || this.#ofRange.covers(key);
  }
}

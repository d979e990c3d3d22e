/**
 * Finds the watchers of a key, using a map for single keys and an interval tree for ranges. The cost of a write depends
 * on the number of matching watchers, not on the total.
 */
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import { IntervalTree } from './interval-tree.ts';
import type { WatchedRange, Watcher } from './watcher.ts';

export class WatcherIndex {
  readonly #byKey = new Map<ByteString, Set<Watcher>>();
  readonly #byRange = new IntervalTree<Watcher>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add(watcher: Watcher): void {
    this.#size++;
    this.#addRange(watcher, watcher);
    if (watcher.extraRange !== undefined) this.#addRange(watcher.extraRange, watcher);
  }

  #addRange({ key, rangeEnd }: WatchedRange, watcher: Watcher): void {
    if (rangeEnd !== '') {
      this.#byRange.add(key, rangeEnd, watcher);
      return;
    }
    const keyWatchers = this.#byKey.get(key);
    if (keyWatchers === undefined) this.#byKey.set(key, new Set([watcher]));
    else keyWatchers.add(watcher);
  }

  /** `watcher` must be in the index. */
  delete(watcher: Watcher): void {
    this.#size--;
    this.#deleteRange(watcher, watcher);
    if (watcher.extraRange !== undefined) this.#deleteRange(watcher.extraRange, watcher);
  }

  #deleteRange({ key, rangeEnd }: WatchedRange, watcher: Watcher): void {
    if (rangeEnd !== '') {
      this.#byRange.delete(key, rangeEnd, watcher);
      return;
    }
    const keyWatchers = this.#byKey.get(key);
    assert(keyWatchers !== undefined, 'nobody watches this key');
    assert(keyWatchers.delete(watcher), 'the watcher is not in this index');
    if (keyWatchers.size === 0) this.#byKey.delete(key);
  }

  /** Adds the watchers of `key` to `into`. */
  match(key: ByteString, into: Watcher[]): void {
    const keyWatchers = this.#byKey.get(key);
    if (keyWatchers !== undefined) for (const watcher of keyWatchers) into.push(watcher);
    this.#byRange.match(key, into);
  }

  /** All watchers, unordered. */
  all(): Watcher[] {
    const watchers: Watcher[] = [];
    for (const keyWatchers of this.#byKey.values()) for (const watcher of keyWatchers) watchers.push(watcher);
    this.#byRange.collectAll(watchers);
    // A watcher with multiple ranges appears more than once, so deduplicate.
    return [...new Set(watchers)];
  }

  /** Whether any watcher matches `key`. */
  has(key: ByteString): boolean {
    return this.#byKey.has(key) || this.#byRange.covers(key);
  }
}

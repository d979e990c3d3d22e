/**
 * A bounded log of recent key creations and deletions, used to count the keys in a range at a recent revision without
 * examining every key.
 */
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';

/** Maximum number of recorded changes. When it is exceeded, the older half is dropped. */
export const KEY_COUNT_CHANGES_MAX = 1 << 16;

export class KeyCountLog {
  readonly #changesMax: number;
  /** Every change after this main revision is in the list. */
  #sinceRevision = 0;
  #mainRevisions: number[] = [];
  #keys: ByteString[] = [];
  /** 1 for a created key, -1 for a deleted one. */
  #deltas: number[] = [];

  constructor(changesMax: number = KEY_COUNT_CHANGES_MAX) {
    assert(changesMax >= 2, 'half of the changes must be at least one');
    this.#changesMax = changesMax;
  }

  /** The number of recorded changes. */
  get length(): number {
    return this.#mainRevisions.length;
  }

  recordCreate(main: number, key: ByteString): void {
    this.#add(main, key, 1);
  }

  recordDelete(main: number, key: ByteString): void {
    this.#add(main, key, -1);
  }

  /** Clears the log. Only changes after `main` are tracked from then on. */
  restart(main: number): void {
    this.#sinceRevision = main;
    this.#mainRevisions = [];
    this.#keys = [];
    this.#deltas = [];
  }

  /** Whether more than `count` recorded changes came after `main`. */
  hasMoreSince(main: number, count: number): boolean {
    return count < this.#mainRevisions.length && this.#mainRevisions[this.#mainRevisions.length - 1 - count]! > main;
  }

  /**
   * Returns the net change in the number of live keys in [from, to) since `main`, or `undefined` if `main` is too old.
   */
  growthSince(main: number, from: ByteString, to: ByteString | undefined): number | undefined {
    if (main < this.#sinceRevision) return undefined;
    let growth = 0;
    for (let i = this.#mainRevisions.length - 1; i >= 0 && this.#mainRevisions[i]! > main; i--) {
      const key = this.#keys[i]!;
      if (key >= from && (to === undefined || key < to)) growth += this.#deltas[i]!;
    }
    return growth;
  }

  #add(main: number, key: ByteString, delta: number): void {
    this.#mainRevisions.push(main);
    this.#keys.push(key);
    this.#deltas.push(delta);
    if (this.#mainRevisions.length <= this.#changesMax) return;
    const drop = this.#mainRevisions.length >> 1;
    this.#sinceRevision = this.#mainRevisions[drop - 1]!;
    this.#mainRevisions = this.#mainRevisions.slice(drop);
    this.#keys = this.#keys.slice(drop);
    this.#deltas = this.#deltas.slice(drop);
  }
}

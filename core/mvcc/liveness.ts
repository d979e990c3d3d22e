/**
 * A bounded list of recently created and deleted keys, which gives the number of keys in a range at a recent revision
 * without examining every key.
 */
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';

/** Limit on the remembered changes. Past it, the older half is dropped. */
export const LIVENESS_CHANGES_MAX = 1 << 16;

export class Liveness {
  readonly #changesMax: number;
  /** Every change after this main revision is in the list. */
  #since = 0;
  #mains: number[] = [];
  #keys: ByteString[] = [];
  /** 1 for a created key, -1 for a deleted one. */
  #deltas: number[] = [];

  constructor(changesMax: number = LIVENESS_CHANGES_MAX) {
    assert(changesMax >= 2, 'half of the changes must be at least one');
    this.#changesMax = changesMax;
  }

  /** The number of remembered changes. */
  get length(): number {
    return this.#mains.length;
  }

  born(main: number, key: ByteString): void {
    this.#add(main, key, 1);
  }

  died(main: number, key: ByteString): void {
    this.#add(main, key, -1);
  }

  /** Clears the list: only changes after `main` will be known. */
  restart(main: number): void {
    this.#since = main;
    this.#mains = [];
    this.#keys = [];
    this.#deltas = [];
  }

  /** Whether more than `count` of the remembered changes came after `main`. */
  hasMoreSince(main: number, count: number): boolean {
    return count < this.#mains.length && this.#mains[this.#mains.length - 1 - count]! > main;
  }

  /** The growth of the number of living keys in [from, to) since `main`; `undefined` when that is too long ago. */
  growthSince(main: number, from: ByteString, to: ByteString | undefined): number | undefined {
    if (main < this.#since) return undefined;
    let growth = 0;
    for (let i = this.#mains.length - 1; i >= 0 && this.#mains[i]! > main; i--) {
      const key = this.#keys[i]!;
      if (key >= from && (to === undefined || key < to)) growth += this.#deltas[i]!;
    }
    return growth;
  }

  #add(main: number, key: ByteString, delta: number): void {
    this.#mains.push(main);
    this.#keys.push(key);
    this.#deltas.push(delta);
    if (this.#mains.length <= this.#changesMax) return;
    const drop = this.#mains.length >> 1;
    this.#since = this.#mains[drop - 1]!;
    this.#mains = this.#mains.slice(drop);
    this.#keys = this.#keys.slice(drop);
    this.#deltas = this.#deltas.slice(drop);
  }
}

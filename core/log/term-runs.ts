/** Run-length encoding of the term of each log index. An append needs the term of the preceding entry. */
import { assert } from '../util/assert.ts';

export class TermRuns {
  /** First index of each run, ascending. A run ends where the next one begins; the last run ends at `lastIndex`. */
  readonly #starts: number[] = [];
  readonly #terms: number[] = [];
  #lastIndex = 0;

  /** A log that begins after entry `prevIndex` of term `prevTerm`. */
  constructor(prevIndex: number, prevTerm: number) {
    this.reset(prevIndex, prevTerm);
  }

  /** The lowest index with a known term. */
  get firstIndex(): number {
    return this.#starts[0]!;
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  get lastTerm(): number {
    return this.#terms.at(-1)!;
  }

  /** The term of `index`, which must be between firstIndex and lastIndex. */
  getTerm(index: number): number {
    assert(index >= this.firstIndex && index <= this.#lastIndex, `log: the term of entry ${index} is not known`);
    let run = this.#starts.length - 1;
    while (this.#starts[run]! > index) run--;
    return this.#terms[run]!;
  }

  /** Sets the term of `index`, which can be at most one past the last index, and drops all later indexes. */
  append(index: number, term: number): void {
    assert(index > this.firstIndex && index <= this.#lastIndex + 1, `log: entry ${index} after ${this.#lastIndex}`);
    while (this.#starts.at(-1)! >= index) {
      this.#starts.pop();
      this.#terms.pop();
    }
    assert(term >= this.#terms.at(-1)!, `log: entry ${index} has a lower term than the one before`);
    this.#lastIndex = index;
    if (this.#terms.at(-1) === term) return;
    this.#starts.push(index);
    this.#terms.push(term);
  }

  /** Resets the log to start after entry `index` of `term`. */
  reset(index: number, term: number): void {
    this.#starts.length = 0;
    this.#terms.length = 0;
    this.#starts.push(index);
    this.#terms.push(term);
    this.#lastIndex = index;
  }

  /** Drops the terms before `index`. */
  release(index: number): void {
    while (this.#starts.length > 1 && this.#starts[1]! <= index) {
      this.#starts.shift();
      this.#terms.shift();
    }
    if (this.#starts[0]! < index) this.#starts[0] = Math.min(index, this.#lastIndex);
  }
}

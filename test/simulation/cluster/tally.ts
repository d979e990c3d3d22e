/** Counts a run's events and hashes them in order. */
import { Digest } from './digest.ts';

export class Tally {
  readonly counts = new Map<string, number>();
  readonly #trace = new Digest();
  readonly #print: ((line: string) => void) | undefined;

  constructor(print?: (line: string) => void) {
    this.#print = print;
  }

  count(what: string): void {
    this.add(what, 1);
  }

  add(what: string, times: number): void {
    const count = (this.counts.get(what) ?? 0) + times;
    this.counts.set(what, count);
    this.#trace.number(count);
  }

  /** Records an event with its time and the member or client involved. */
  note(atMs: number, who: number, what: string): void {
    this.#trace
      .number(Math.round(atMs * 1000))
      .number(who)
      .text(what);
    this.#print?.(`${atMs.toFixed(3)} ${who} ${what}`);
  }

  /** A hash of all events so far. Runs with the same seed produce the same hash. */
  get traceHash(): string {
    return this.#trace.value;
  }
}

/** Counts a run's events and hashes them in order. */
import { Digest } from './digest.ts';

export class Tally {
  readonly counts = new Map<string, number>();
  readonly #trace = new Digest();
  readonly #print: ((line: string) => void) | undefined;

  constructor(print?: (line: string) => void) {
    this.#print = print;
  }

  count(event: string): void {
    this.add(event, 1);
  }

  add(event: string, times: number): void {
    const count = (this.counts.get(event) ?? 0) + times;
    this.counts.set(event, count);
    this.#trace.number(count);
  }

  /** Records an event with its time and the member or client involved. */
  note(atMs: number, actorId: number, event: string): void {
    this.#trace
      .number(Math.round(atMs * 1000))
      .number(actorId)
      .text(event);
    this.#print?.(`${atMs.toFixed(3)} ${actorId} ${event}`);
  }

  /** A hash of all events so far. Runs with the same seed produce the same hash. */
  get traceHash(): string {
    return this.#trace.value;
  }
}

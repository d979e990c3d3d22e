/**
 * Compares the events a watcher received across all its streams with the model. Events must arrive in order, exactly
 * once and without gaps; a revision must never be split; and a progress response must never overtake earlier events.
 */
import type { WatchResponse } from '../../../core/wire/messages.ts';
import type { Model } from '../../core/apply/model.ts';
import { formatValue } from './replay.ts';
import { check } from './violation.ts';

const CHECKER_NAME = 'watch';

export class WatchLog {
  readonly name: string;
  /** The watched range, as specified in a watch request. */
  readonly key: string;
  readonly rangeEnd: string;
  /** The next revision that the watcher expects. */
  next: number;
  /** The received events, in order of arrival. */
  readonly #events: { revision: number; text: string }[] = [];
  /** The watched revision ranges. A compaction starts a new range. */
  readonly #ranges: { from: number; to: number }[];
  /** The highest revision reported by a progress response. */
  #progressRevision = 0;

  constructor(name: string, key: string, rangeEnd: string, from: number) {
    this.name = name;
    this.key = key;
    this.rangeEnd = rangeEnd;
    this.next = from;
    this.#ranges = [{ from, to: from }];
  }

  get events(): number {
    return this.#events.length;
  }

  /** Records an event response or a progress response. */
  recordResponse(response: WatchResponse): void {
    const { events } = response;
    if (events.length === 0) {
      this.#progressRevision = Math.max(this.#progressRevision, response.header!.revision);
      this.next = Math.max(this.next, response.header!.revision + 1);
      return;
    }
    let last = this.next - 1;
    for (const [position, { type, kv }] of events.entries()) {
      const revision = kv!.mod_revision;
      const isInOrder = position === 0 ? revision >= this.next : revision >= last;
      check(isInOrder, CHECKER_NAME, () => {
        const { name } = this;
        return `${name} got revision ${revision} after ${last}${revision <= this.#progressRevision ? `, told up to ${this.#progressRevision}` : ''}`;
      });
      last = revision;
      this.#events.push({ revision, text: type === 0 ? `${kv!.key}=${formatValue(kv)}` : `-${kv!.key}` });
    }
    this.next = last + 1;
  }

  /** Records that revisions the watcher still needed were compacted, and resumes at `revision`. */
  recordCompaction(revision: number): void {
    check(
      revision > this.next - 1,
      CHECKER_NAME,
      () => `${this.name} was refused ${this.next}, compacted is only ${revision}`,
    );
    this.#ranges.at(-1)!.to = this.next;
    this.#ranges.push({ from: revision, to: revision });
    this.next = revision;
  }

  /** Once the cluster is quiescent, the watcher must have received every event in the model. */
  check(model: Model): void {
    this.#ranges.at(-1)!.to = model.revision + 1;
    const expected: string[] = [];
    for (const { from, to } of this.#ranges) {
      for (let revision = from; revision < to; revision++) expected.push(...this.#listEventsAt(model, revision));
    }
    const got = this.#events.map(({ revision, text }) => `${revision} ${text}`);
    const sortByRevision = (events: string[]) =>
      events.toSorted((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10) || (a < b ? -1 : 1));
    const sortedExpected = sortByRevision(expected);
    for (const [position, event] of sortByRevision(got).entries()) {
      check(
        event === sortedExpected[position],
        CHECKER_NAME,
        () => `${this.name} got ${event}, expected ${sortedExpected[position]}`,
      );
    }
    const { length } = got;
    check(
      length === sortedExpected.length,
      CHECKER_NAME,
      () => `${this.name} missed ${sortedExpected[length]} and what follows`,
    );
  }

  #listEventsAt(model: Model, revision: number): string[] {
    const before = model.states.get(revision - 1) ?? new Map();
    const after = model.states.get(revision) ?? new Map();
    const inRange = (key: string) =>
      this.rangeEnd === '' ? key === this.key : key >= this.key && (this.rangeEnd === '\0' || key < this.rangeEnd);
    const events: string[] = [];
    for (const [key, kv] of after) {
      if (inRange(key) && kv.mod_revision === revision) events.push(`${revision} ${key}=${formatValue(kv)}`);
    }
    for (const key of before.keys()) if (inRange(key) && !after.has(key)) events.push(`${revision} -${key}`);
    return events;
  }
}

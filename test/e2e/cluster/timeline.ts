/**
 * Records the changes to all keys by revision, as reported by watchers. Every watcher must report each revision exactly
 * once, completely and in order.
 */
import { type Event, EventType } from '../../../core/wire/messages.ts';

/** A change to one key. `value` is undefined if the key was deleted. */
export interface Change {
  readonly revision: number;
  readonly value: string | undefined;
}

export class Timeline {
  readonly problems: string[] = [];
  readonly #revisions = new Map<number, string>();
  readonly #byKey = new Map<string, Change[]>();
  /** Maps each value to the revision that wrote it. No value is written twice. */
  readonly #byValue = new Map<string, number>();
  #last = 0;

  /** The latest revision reported by any watcher. */
  get last(): number {
    return this.#last;
  }

  get size(): number {
    return this.#revisions.size;
  }

  /** Records one watcher's events for a revision, and compares them with what other watchers received. */
  record(watcher: string, revision: number, events: readonly Event[]): void {
    const text = events.map(formatEvent).join(' ');
    const known = this.#revisions.get(revision);
    if (known !== undefined) {
      if (known !== text) this.problems.push(`revision ${revision} is "${known}", but ${watcher} received "${text}"`);
      return;
    }
    if (revision < this.#last)
      this.problems.push(`the first watcher to report revision ${this.#last} has missed ${revision}`);
    this.#revisions.set(revision, text);
    this.#last = Math.max(this.#last, revision);
    for (const event of events) this.#add(event, revision);
  }

  /** Returns the revision that wrote `value`, or undefined if it was never written. */
  revisionOf(value: string): number | undefined {
    return this.#byValue.get(value);
  }

  /** Returns the last change to `key` at or before `revision`, if any. */
  at(key: string, revision: number): Change | undefined {
    const changes = this.#byKey.get(key) ?? [];
    let low = 0;
    let high = changes.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (changes[middle]!.revision <= revision) low = middle + 1;
      else high = middle;
    }
    return changes[low - 1];
  }

  /** All values that were ever written. */
  values(): Iterable<string> {
    return this.#byValue.keys();
  }

  #add(event: Event, revision: number): void {
    const { key } = event.kv!;
    const value = event.type === EventType.values.DELETE ? undefined : decodeValue(event);
    const changes = this.#byKey.get(key) ?? [];
    changes.push({ revision, value });
    this.#byKey.set(key, changes);
    if (value === undefined) return;
    const earlierRevision = this.#byValue.get(value);
    if (earlierRevision !== undefined)
      this.problems.push(`"${value}" was written at ${earlierRevision} and again at ${revision}`);
    this.#byValue.set(value, revision);
  }
}

/** Tracks one watcher's position, so that its next stream can resume from `nextRevision`. */
export class WatchCursor {
  readonly name: string;
  readonly #timeline: Timeline;
  #last = 0;
  #progressRevision = 0;
  seen = 0;

  constructor(name: string, timeline: Timeline) {
    this.name = name;
    this.#timeline = timeline;
  }

  get nextRevision(): number {
    return this.#last + 1;
  }

  /** The last revision that the watcher has received. */
  get last(): number {
    return this.#last;
  }

  /** Records the events from one response. Their revisions must be newer than all previously received revisions. */
  recordEvents(events: readonly Event[]): void {
    for (let from = 0; from < events.length; ) {
      const revision = events[from]!.kv!.mod_revision;
      let to = from;
      while (to < events.length && events[to]!.kv!.mod_revision === revision) to++;
      const floor = Math.max(this.#last, this.#progressRevision);
      if (revision <= floor) this.#timeline.problems.push(`${this.name} received revision ${revision} after ${floor}`);
      this.#last = Math.max(this.#last, revision);
      this.seen++;
      this.#timeline.record(this.name, revision, events.slice(from, to));
      from = to;
    }
  }

  /** Records a progress notification, which guarantees that the watcher has received all events up to `revision`. */
  recordProgress(revision: number): void {
    this.#progressRevision = Math.max(this.#progressRevision, revision);
  }
}

function decodeValue(event: Event): string {
  return Buffer.from(event.kv!.value).toString('utf8');
}

function formatEvent(event: Event): string {
  return event.type === EventType.values.DELETE ? `-${event.kv!.key}` : `${event.kv!.key}=${decodeValue(event)}`;
}

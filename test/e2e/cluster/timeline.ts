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
  readonly #eventsByRevision = new Map<number, string>();
  readonly #changesByKey = new Map<string, Change[]>();
  /** Maps each value to the revision that wrote it. No value is written twice. */
  readonly #revisionsByValue = new Map<string, number>();
  #lastRevision = 0;

  /** The latest revision reported by any watcher. */
  get last(): number {
    return this.#lastRevision;
  }

  get size(): number {
    return this.#eventsByRevision.size;
  }

  /** Records one watcher's events for a revision, and compares them with what other watchers received. */
  record(watcher: string, revision: number, events: readonly Event[]): void {
    const text = events.map(formatEvent).join(' ');
    const known = this.#eventsByRevision.get(revision);
    if (known !== undefined) {
      if (known !== text) this.problems.push(`revision ${revision} is "${known}", but ${watcher} received "${text}"`);
      return;
    }
    if (revision < this.#lastRevision)
      this.problems.push(`the first watcher to report revision ${this.#lastRevision} has missed ${revision}`);
    this.#eventsByRevision.set(revision, text);
    this.#lastRevision = Math.max(this.#lastRevision, revision);
    for (const event of events) this.#add(event, revision);
  }

  /** Returns the revision that wrote `value`, or undefined if it was never written. */
  revisionOf(value: string): number | undefined {
    return this.#revisionsByValue.get(value);
  }

  /** Returns the last change to `key` at or before `revision`, if any. */
  at(key: string, revision: number): Change | undefined {
    const changes = this.#changesByKey.get(key) ?? [];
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
    return this.#revisionsByValue.keys();
  }

  #add(event: Event, revision: number): void {
    const { key } = event.kv!;
    const value = event.type === EventType.values.DELETE ? undefined : decodeValue(event);
    const changes = this.#changesByKey.get(key) ?? [];
    changes.push({ revision, value });
    this.#changesByKey.set(key, changes);
    if (value === undefined) return;
    const earlierRevision = this.#revisionsByValue.get(value);
    if (earlierRevision !== undefined)
      this.problems.push(`"${value}" was written at ${earlierRevision} and again at ${revision}`);
    this.#revisionsByValue.set(value, revision);
  }
}

/** Tracks one watcher's position, so that its next stream can resume from `nextRevision`. */
export class WatchCursor {
  readonly name: string;
  readonly #timeline: Timeline;
  #lastRevision = 0;
  #progressRevision = 0;
  seenRevisionCount = 0;

  constructor(name: string, timeline: Timeline) {
    this.name = name;
    this.#timeline = timeline;
  }

  get nextRevision(): number {
    return this.#lastRevision + 1;
  }

  /** The last revision that the watcher has received. */
  get last(): number {
    return this.#lastRevision;
  }

  /** Records the events from one response. Their revisions must be newer than all previously received revisions. */
  recordEvents(events: readonly Event[]): void {
    for (let from = 0; from < events.length;) {
      const revision = events[from]!.kv!.mod_revision;
      let to = from;
      while (to < events.length && events[to]!.kv!.mod_revision === revision) to++;
      const floor = Math.max(this.#lastRevision, this.#progressRevision);
      if (revision <= floor) this.#timeline.problems.push(`${this.name} received revision ${revision} after ${floor}`);
      this.#lastRevision = Math.max(this.#lastRevision, revision);
      this.seenRevisionCount++;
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

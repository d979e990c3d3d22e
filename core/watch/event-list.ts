/**
 * An immutable, ordered list of the events in one delivery. Watchers with the same events share a list, so that the
 * response is encoded only once. Adding an event returns a new list.
 */
import { assert } from '../util/assert.ts';
import type { Event, WatchResponse } from '../wire/messages.ts';
import { createEventsResponse, ENVELOPE_BYTES, measureEvent } from './responses.ts';

export class EventList {
  /** Upper bound on the size of a response with these events. */
  readonly responseBytes: number;
  readonly length: number;
  /** The number of watchers with exactly these events. */
  watcherCount = 0;
  readonly #parent: EventList | undefined;
  readonly #lastEvent: Event | undefined;
  /** The most recent result of `with`. Watchers receive events in order, so earlier results are never needed again. */
  #nextList: EventList | undefined;
  #array: Event[] | undefined;
  #response: WatchResponse | undefined;

  private constructor(parent: EventList | undefined, last: Event | undefined) {
    this.#parent = parent;
    this.#lastEvent = last;
    this.length = parent === undefined ? 0 : parent.length + 1;
    this.responseBytes = parent === undefined ? ENVELOPE_BYTES : parent.responseBytes + measureEvent(last!);
  }

  /** A new, independent empty list. */
  static empty(): EventList {
    return new EventList(undefined, undefined);
  }

  /**
   * Returns this list plus `event`, which must have its encoding attached. Consecutive calls with the same event return
   * the same list.
   */
  with(event: Event): EventList {
    const next = this.#nextList;
    if (next !== undefined && next.#lastEvent === event) return next;
    const extended = new EventList(this, event);
    this.#nextList = extended;
    return extended;
  }

  /** Returns the events as a cached array, which must not be modified. */
  toArray(): Event[] {
    this.#array ??= EventList.#flatten(this);
    return this.#array;
  }

  /** Returns a cached response with these events and no watch ID. `revision` goes in the header. */
  toResponse(revision: number): WatchResponse {
    this.#response ??= createEventsResponse(revision, 0n, this.toArray());
    assert(this.#response.header!.revision === revision, 'a list is of one delivery');
    return this.#response;
  }

  static #flatten(last: EventList): Event[] {
    const events = new Array<Event>(last.length);
    for (let list = last; list.#parent !== undefined; list = list.#parent) events[list.length - 1] = list.#lastEvent!;
    return events;
  }
}

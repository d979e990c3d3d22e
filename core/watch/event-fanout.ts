/**
 * Fans out one batch of events, either from new revisions or from a slice of history during catch-up. It first collects
 * the events for each watcher, then has each stream send them.
 */

import type { KvStore } from '../mvcc/kv-store.ts';
import { assert } from '../util/assert.ts';
import { type Event, EventType } from '../wire/messages.ts';
import { EventList } from './event-list.ts';
import { ensureEventEncoded } from './responses.ts';
import type { UnsentCallback, Watcher, WatcherStream } from './watcher.ts';

export class EventFanout {
  #store: Pick<KvStore, 'at'>;
  /** Streams with at least one event to send. */
  readonly #streams: WatcherStream[] = [];
  /** The empty lists that watchers start with: one without prev_kv and one with it. */
  #emptyList = EventList.empty();
  #emptyPrevKvList = EventList.empty();
  #event: Event | undefined;
  /** The current event with prev_kv filled in. Computed when a watcher first needs it. */
  #eventWithPrevKv: Event | undefined;

  constructor(store: Pick<KvStore, 'at'>) {
    this.#store = store;
  }

  /** Switches the store used for prev_kv lookups. */
  replaceStore(store: Pick<KvStore, 'at'>): void {
    this.#store = store;
  }

  /**
   * Sets the event that {@link enqueueFor} queues, and returns it with its encoding attached. Events must be set in
   * order.
   */
  take(event: Event): Event {
    this.#eventWithPrevKv = undefined;
    this.#event = ensureEventEncoded(event);
    return this.#event;
  }

  enqueueFor(watcher: Watcher): void {
    assert(this.#event !== undefined, 'an event is taken before it is given');
    let list = watcher.pendingEvents;
    if (list === undefined) {
      list = watcher.prevKv ? this.#emptyPrevKvList : this.#emptyList;
      const { due } = watcher.stream;
      if (due.push(watcher) === 1) this.#streams.push(watcher.stream);
    } else list.watcherCount--;
    if (watcher.prevKv) this.#eventWithPrevKv ??= ensureEventEncoded(this.#withPrevKv(this.#event));
    const extended = list.with(watcher.prevKv ? this.#eventWithPrevKv! : this.#event);
    extended.watcherCount++;
    watcher.pendingEvents = extended;
  }

  /**
   * Sends the collected events, and calls `onUnsent` for each watcher whose stream did not accept them. `revision` goes
   * in the response headers.
   */
  send(revision: number, onUnsent: UnsentCallback): void {
    for (const stream of this.#streams) stream.deliver(revision, onUnsent);
    this.#streams.length = 0;
    this.#emptyList = EventList.empty();
    this.#emptyPrevKvList = EventList.empty();
    this.#event = undefined;
    this.#eventWithPrevKv = undefined;
  }

  /** Returns `event` with prev_kv filled in, unless the event created the key or the previous revision is compacted. */
  #withPrevKv(event: Event): Event {
    const kv = event.kv!;
    if (event.type === EventType.values.PUT && kv.create_revision === kv.mod_revision) return event;
    const previous = this.#store.at(kv.key, kv.mod_revision - 1);
    // Build a new object, because the encoding attached to `event` lacks prev_kv.
    return previous === undefined ? event : { type: event.type, kv, prev_kv: previous };
  }
}

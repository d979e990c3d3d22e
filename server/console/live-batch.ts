/**
 * Batches a page's watch responses until the next WebSocket message. A page that shows only the latest changes sets a
 * limit, so that a busy store does not encode or send older events.
 */
import { measureEvent } from '../../core/watch/responses.ts';
import { toJson } from '../../core/wire/json.ts';
import { Event, WatchResponse } from '../../core/wire/messages.ts';

/** Maximum total size of a watch's latest events. One event is always kept, regardless of its size. */
const LATEST_EVENTS_BYTES_MAX = 256 * 1024;

/** Selects the events that a page needs even if many newer events follow. */
export type KeepFilter = (events: readonly Event[]) => readonly Event[];

/** The latest events of a watch, merged into one response. */
class LatestEvents {
  readonly #maxEvents: number;
  readonly #keepFilter: KeepFilter | undefined;
  /** Events retained from the dropped lists. */
  #retainedEvents: readonly Event[] = [];
  #lastResponse: WatchResponse;
  /** The events of each response, oldest first. Pages that watch the same keys share these lists. */
  readonly #eventLists: (readonly Event[])[] = [];
  #eventCount = 0;
  #bytes = 0;
  #skippedCount = 0;

  constructor(first: WatchResponse, { maxEvents, keepFilter }: EventLimit) {
    this.#maxEvents = maxEvents;
    this.#keepFilter = keepFilter;
    this.#lastResponse = first;
    this.add(first);
  }

  add(response: WatchResponse): void {
    const { events } = response;
    this.#lastResponse = response;
    this.#eventLists.push(events);
    this.#eventCount += events.length;
    this.#bytes += measureEvents(events);
    while (this.#canDrop(this.#eventLists[0]!)) {
      const oldest = this.#eventLists.shift()!;
      this.#eventCount -= oldest.length;
      this.#bytes -= measureEvents(oldest);
      this.#skippedCount += oldest.length;
      this.#retainEvents(oldest);
    }
  }

  /** Whether any response has been dropped entirely. */
  get hasSkipped(): boolean {
    return this.#skippedCount > 0;
  }

  toJson(): string {
    const events = this.#eventLists.flat();
    let from = events.length - 1;
    let bytes = measureEvent(events[from]!);
    const first = Math.max(0, events.length - this.#maxEvents);
    while (from > first && bytes + measureEvent(events[from - 1]!) <= LATEST_EVENTS_BYTES_MAX)
      bytes += measureEvent(events[--from]!);
    this.#retainEvents(events.slice(0, from));
    return encodeResponse(
      this.#lastResponse,
      [...this.#retainedEvents, ...events.slice(from)],
      this.#skippedCount + from - this.#retainedEvents.length,
    );
  }

  #retainEvents(events: readonly Event[]): void {
    if (this.#keepFilter === undefined) return;
    const found = this.#keepFilter(events);
    if (found.length > 0) this.#retainedEvents = [...this.#retainedEvents, ...found].slice(-this.#maxEvents);
  }

  /** Whether the lists after `oldest` already reach the limit. */
  #canDrop(oldest: readonly Event[]): boolean {
    return (
      this.#eventCount - oldest.length >= this.#maxEvents ||
      this.#bytes - measureEvents(oldest) >= LATEST_EVENTS_BYTES_MAX
    );
  }
}

const eventListSizes = new WeakMap<readonly Event[], number>();

function measureEvents(events: readonly Event[]): number {
  let bytes = eventListSizes.get(events);
  if (bytes === undefined) {
    bytes = events.reduce((sum, event) => sum + measureEvent(event), 0);
    eventListSizes.set(events, bytes);
  }
  return bytes;
}

interface EventLimit {
  readonly maxEvents: number;
  readonly keepFilter: KeepFilter | undefined;
}

export class LiveBatch {
  /** Keyed by watch ID. */
  readonly #limits = new Map<bigint, EventLimit>();
  #pendingResponses: (WatchResponse | LatestEvents)[] = [];
  /** The latest events of each limited watch. An entry is closed when a response without events follows it. */
  readonly #latestEventsByWatch = new Map<bigint, LatestEvents>();
  /** Total size of the events from unlimited watches. */
  bytes = 0;

  get isEmpty(): boolean {
    return this.#pendingResponses.length === 0;
  }

  /** Whether the next message omits any response entirely. */
  get hasSkipped(): boolean {
    for (const latest of this.#latestEventsByWatch.values()) if (latest.hasSkipped) return true;
    return false;
  }

  /**
   * Limits each future message to the latest `newest` events of this watch, plus a count of the skipped events. Up to
   * `newest` older events are also included if `keeps` selects them.
   */
  limit(watch: bigint, newest: number, keeps?: KeepFilter): void {
    this.#limits.set(watch, { maxEvents: newest, keepFilter: keeps });
  }

  add(response: WatchResponse): void {
    const { watch_id: watch, events } = response;
    const limit = this.#limits.get(watch);
    if (limit === undefined || events.length === 0) {
      this.#latestEventsByWatch.delete(watch);
      this.#pendingResponses.push(response);
      for (const event of events) this.bytes += measureEvent(event);
      return;
    }
    const open = this.#latestEventsByWatch.get(watch);
    if (open !== undefined) {
      open.add(response);
      return;
    }
    const latest = new LatestEvents(response, limit);
    this.#latestEventsByWatch.set(watch, latest);
    this.#pendingResponses.push(latest);
  }

  /** Returns the pending responses as a JSON array and resets the batch. */
  take(): string {
    const texts = this.#pendingResponses.map((entry) =>
      entry instanceof LatestEvents ? entry.toJson() : encodeResponse(entry, entry.events, 0),
    );
    this.#pendingResponses = [];
    this.#latestEventsByWatch.clear();
    this.bytes = 0;
    return `[${texts.join(',')}]`;
  }
}

function encodeResponse(response: WatchResponse, events: readonly Event[], skipped: number): string {
  const envelope = toJson(WatchResponse, { ...response, events: [] });
  const more = skipped === 0 ? '' : `,"skipped":"${skipped}"`;
  return events.length === 0
    ? envelope
    : `${envelope.slice(0, -1)}${more},"events":[${events.map(encodeEvent).join(',')}]}`;
}

/** Pages that watch the same keys share event objects, so each event is encoded only once. */
const encodedEvents = new WeakMap<Event, string>();

function encodeEvent(event: Event): string {
  let text = encodedEvents.get(event);
  if (text === undefined) {
    text = toJson(Event, event);
    encodedEvents.set(event, text);
  }
  return text;
}

/**
 * Batches a page's watch responses until the next WebSocket message. A page that shows only the latest changes sets a
 * limit, so that a busy store does not encode or send older events.
 */
import { eventBytes } from '../../core/watch/responses.ts';
import { toJson } from '../../core/wire/json.ts';
import { Event, WatchResponse } from '../../core/wire/messages.ts';

/** Maximum total size of a watch's latest events. One event is always kept, regardless of its size. */
const NEWEST_BYTES_MAX = 256 * 1024;

/** Selects the events that a page needs even if many newer events follow. */
export type Keeps = (events: readonly Event[]) => readonly Event[];

/** The latest events of a watch, merged into one response. */
class Latest {
  readonly #newest: number;
  readonly #keeps: Keeps | undefined;
  /** Events retained from the dropped lists. */
  #kept: readonly Event[] = [];
  #last: WatchResponse;
  /** The events of each response, oldest first. Pages that watch the same keys share these lists. */
  readonly #lists: (readonly Event[])[] = [];
  #count = 0;
  #bytes = 0;
  #skipped = 0;

  constructor(first: WatchResponse, { newest, keeps }: Limit) {
    this.#newest = newest;
    this.#keeps = keeps;
    this.#last = first;
    this.add(first);
  }

  add(response: WatchResponse): void {
    const { events } = response;
    this.#last = response;
    this.#lists.push(events);
    this.#count += events.length;
    this.#bytes += bytesOf(events);
    while (this.#isReplaced(this.#lists[0]!)) {
      const oldest = this.#lists.shift()!;
      this.#count -= oldest.length;
      this.#bytes -= bytesOf(oldest);
      this.#skipped += oldest.length;
      this.#keep(oldest);
    }
  }

  /** Whether any response has been dropped entirely. */
  get skips(): boolean {
    return this.#skipped > 0;
  }

  toJson(): string {
    const events = this.#lists.flat();
    let from = events.length - 1;
    let bytes = eventBytes(events[from]!);
    const first = Math.max(0, events.length - this.#newest);
    while (from > first && bytes + eventBytes(events[from - 1]!) <= NEWEST_BYTES_MAX)
      bytes += eventBytes(events[--from]!);
    this.#keep(events.slice(0, from));
    return textOf(this.#last, [...this.#kept, ...events.slice(from)], this.#skipped + from - this.#kept.length);
  }

  #keep(events: readonly Event[]): void {
    if (this.#keeps === undefined) return;
    const found = this.#keeps(events);
    if (found.length > 0) this.#kept = [...this.#kept, ...found].slice(-this.#newest);
  }

  /** Whether the lists after `oldest` already reach the limit. */
  #isReplaced(oldest: readonly Event[]): boolean {
    return this.#count - oldest.length >= this.#newest || this.#bytes - bytesOf(oldest) >= NEWEST_BYTES_MAX;
  }
}

const sizes = new WeakMap<readonly Event[], number>();

function bytesOf(events: readonly Event[]): number {
  let bytes = sizes.get(events);
  if (bytes === undefined) {
    bytes = events.reduce((sum, event) => sum + eventBytes(event), 0);
    sizes.set(events, bytes);
  }
  return bytes;
}

interface Limit {
  readonly newest: number;
  readonly keeps: Keeps | undefined;
}

export class LiveBatch {
  /** Keyed by watch ID. */
  readonly #limits = new Map<bigint, Limit>();
  #waiting: (WatchResponse | Latest)[] = [];
  /** The latest events of each limited watch. An entry is closed when a response without events follows it. */
  readonly #open = new Map<bigint, Latest>();
  /** Total size of the events from unlimited watches. */
  bytes = 0;

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Whether the next message omits any response entirely. */
  get skips(): boolean {
    for (const latest of this.#open.values()) if (latest.skips) return true;
    return false;
  }

  /**
   * Limits each future message to the latest `newest` events of this watch, plus a count of the skipped events. Up to
   * `newest` older events are also included if `keeps` selects them.
   */
  limit(watch: bigint, newest: number, keeps?: Keeps): void {
    this.#limits.set(watch, { newest, keeps });
  }

  add(response: WatchResponse): void {
    const { watch_id: watch, events } = response;
    const limit = this.#limits.get(watch);
    if (limit === undefined || events.length === 0) {
      this.#open.delete(watch);
      this.#waiting.push(response);
      for (const event of events) this.bytes += eventBytes(event);
      return;
    }
    const open = this.#open.get(watch);
    if (open !== undefined) {
      open.add(response);
      return;
    }
    const latest = new Latest(response, limit);
    this.#open.set(watch, latest);
    this.#waiting.push(latest);
  }

  /** Returns the pending responses as a JSON array and resets the batch. */
  take(): string {
    const texts = this.#waiting.map((one) => (one instanceof Latest ? one.toJson() : textOf(one, one.events, 0)));
    this.#waiting = [];
    this.#open.clear();
    this.bytes = 0;
    return `[${texts.join(',')}]`;
  }
}

function textOf(response: WatchResponse, events: readonly Event[], skipped: number): string {
  const envelope = toJson(WatchResponse, { ...response, events: [] });
  const more = skipped === 0 ? '' : `,"skipped":"${skipped}"`;
  return events.length === 0
    ? envelope
    : `${envelope.slice(0, -1)}${more},"events":[${events.map(eventText).join(',')}]}`;
}

/** Pages that watch the same keys share event objects, so each event is encoded only once. */
const eventTexts = new WeakMap<Event, string>();

function eventText(event: Event): string {
  let text = eventTexts.get(event);
  if (text === undefined) {
    text = toJson(Event, event);
    eventTexts.set(event, text);
  }
  return text;
}

/** A single watch: its request and its progress. It has no queue; missed events are read from history. */
import type { ByteString } from '../util/bytes.ts';
import { type Event, EventType, FilterType, type WatchCreateRequest } from '../wire/messages.ts';
import type { EventList } from './event-list.ts';

/** As in a request, `rangeEnd` is '' for a single key, '\0' for no upper bound, or otherwise the exclusive end. */
export interface WatchedRange {
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
}

/** Called for a watcher whose events could not be sent. `revision` is the first revision that it has not received. */
export type UnsentCallback = (watcher: Watcher, revision: number) => void;

/** The part of a watcher's stream that event delivery depends on. Implemented by watch-stream.ts. */
export interface WatcherStream {
  /** Whether the sink is blocked. While it is, only replies to client requests may be sent. */
  readonly blocked: boolean;
  readonly closed: boolean;
  /** Watchers with pending events. */
  readonly due: Watcher[];
  /** Watchers that are catching up. */
  readonly unsynced: Set<Watcher>;
  /** Watchers that requested progress notifications. */
  readonly progress: Set<Watcher>;
  /** When the next notifications are due, on the hub's clock. */
  progressAtMs: number;
  /** Sends the pending events of one delivery. */
  deliver(revision: number, onUnsent: UnsentCallback): void;
  /** Cancels a watch whose next revision has been compacted. */
  cancelCompacted(watcher: Watcher, compacted: number): void;
  notifyProgress(revision: number): void;
}

export class Watcher {
  readonly stream: WatcherStream;
  readonly id: bigint;
  readonly key: ByteString;
  /** '' for a single key, '\0' for no upper bound, or otherwise the exclusive end. */
  readonly rangeEnd: ByteString;
  /** Additional keys to watch, outside the main range. */
  readonly extraRange: WatchedRange | undefined;
  /** Events from earlier revisions are not sent. */
  readonly startRevision: number;
  readonly prevKv: boolean;
  readonly fragment: boolean;
  readonly progressNotify: boolean;
  readonly #noPut: boolean;
  readonly #noDelete: boolean;

  /** Whether the watch's creation has been confirmed to the client. The hub only indexes the watcher after that. */
  started = false;
  /** If true, everything up to the store's revision has been sent, and new events are sent immediately. */
  synced = true;
  /** While not synced: the first revision whose events are still to be sent. */
  nextRevision = 0;
  /** Whether nothing has been sent for a full progress interval. */
  idle = true;
  /** Whether the watch was canceled or its stream was closed. */
  removed = false;
  /** The events to send. Only set during a delivery. */
  pendingEvents: EventList | undefined = undefined;

  constructor(
    stream: WatcherStream,
    id: bigint,
    key: ByteString,
    request: WatchCreateRequest,
    startRevision: number,
    extraRange?: WatchedRange,
  ) {
    this.extraRange = extraRange;
    this.stream = stream;
    this.id = id;
    this.key = key;
    this.rangeEnd = request.range_end;
    this.startRevision = startRevision;
    this.prevKv = request.prev_kv;
    this.fragment = request.fragment;
    this.progressNotify = request.progress_notify;
    this.#noPut = request.filters.includes(FilterType.values.NOPUT);
    this.#noDelete = request.filters.includes(FilterType.values.NODELETE);
  }

  /** Whether the filters accept `event`. Assumes that its key is in range. */
  accepts(event: Event): boolean {
    return event.type === EventType.values.PUT ? !this.#noPut : !this.#noDelete;
  }
}

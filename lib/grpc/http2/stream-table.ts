/** A connection's open streams by ID, and a bounded history of closed streams (RFC 9113 section 5.1). */
import { IdTable } from '../../../core/util/id-table.ts';
import { STREAM_ID_MAX } from './frames.ts';
import type { ConnectionTotals } from './sender.ts';
import type { Http2Stream } from './stream.ts';

/** How many locally reset streams are remembered. Late frames on them are ignored. */
const RECENT_RESET_STREAMS_MAX = 4096;
/** How many other closed streams are remembered, so that a late frame gets the right error code. */
const RECENT_ENDED_STREAMS_MAX = 32;

export class StreamTable {
  readonly #totals: ConnectionTotals | undefined;
  readonly #openStreams = new IdTable<number, Http2Stream>((id) => id);
  readonly #resetIds = new Set<number>();
  readonly #endedIds = new Int32Array(RECENT_ENDED_STREAMS_MAX);
  #nextEndedSlot = 0;
  /** Highest stream id that the peer has used. */
  lastId = 0;
  /** Streams above this id are ignored, as announced by a GOAWAY. */
  maxServedId = STREAM_ID_MAX;

  constructor(totals?: ConnectionTotals) {
    this.#totals = totals;
  }

  /** Whether the stream limit across all connections has been reached. */
  get isGlobalLimitReached(): boolean {
    return this.#totals !== undefined && this.#totals.streams >= this.#totals.streamsMax;
  }

  get size(): number {
    return this.#openStreams.size;
  }

  get(id: number): Http2Stream | undefined {
    return this.#openStreams.get(id);
  }

  add(stream: Http2Stream): void {
    this.#openStreams.add(stream);
    if (this.#totals !== undefined) this.#totals.streams++;
  }

  /** Returns a snapshot of the open streams, oldest first. */
  listOpen(): Http2Stream[] {
    return this.#openStreams.all().sort((a, b) => a.id - b.id);
  }

  /** Removes a closed stream. `reset` is true if we ended it with RST_STREAM. */
  remove(id: number, reset: boolean): void {
    this.#openStreams.delete(id);
    if (this.#totals !== undefined) this.#totals.streams--;
    if (reset) this.rememberReset(id);
    else {
      this.#endedIds[this.#nextEndedSlot] = id;
      this.#nextEndedSlot = (this.#nextEndedSlot + 1) % RECENT_ENDED_STREAMS_MAX;
    }
  }

  rememberReset(id: number): void {
    this.#resetIds.add(id);
    if (this.#resetIds.size <= RECENT_RESET_STREAMS_MAX) return;
    for (const oldest of this.#resetIds) {
      this.#resetIds.delete(oldest);
      break;
    }
  }

  /** True if the peer has opened or skipped this id. */
  wasUsed(id: number): boolean {
    return id > 0 && id <= this.lastId && (id & 1) === 1;
  }

  /** True for a closed stream that may still receive frames: we have reset it, or a GOAWAY has excluded it. */
  mayReceiveLateFrames(id: number): boolean {
    return this.#resetIds.has(id) || id > this.maxServedId;
  }

  /** True if the stream ended recently, other than by our reset. */
  endedRecently(id: number): boolean {
    return this.#endedIds.includes(id);
  }
}

/** A connection's open streams by ID, and a bounded history of closed streams (RFC 9113 section 5.1). */
import { IdTable } from '../../../core/util/id-table.ts';
import { STREAM_ID_MAX } from './frames.ts';
import type { ConnectionTotals } from './sender.ts';
import type { Http2Stream } from './stream.ts';

/** How many locally reset streams are remembered. Late frames on them are ignored. */
const RESET_STREAMS_REMEMBERED = 4096;
/** How many other closed streams are remembered, so that a late frame gets the right error code. */
const ENDED_STREAMS_REMEMBERED = 32;

export class StreamTable {
  readonly #totals: ConnectionTotals | undefined;
  readonly #open = new IdTable<number, Http2Stream>((id) => id);
  readonly #reset = new Set<number>();
  readonly #ended = new Int32Array(ENDED_STREAMS_REMEMBERED);
  #endedNext = 0;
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
    return this.#open.size;
  }

  get(id: number): Http2Stream | undefined {
    return this.#open.get(id);
  }

  add(stream: Http2Stream): void {
    this.#open.add(stream);
    if (this.#totals !== undefined) this.#totals.streams++;
  }

  /** Returns a snapshot of the open streams, oldest first. */
  all(): Http2Stream[] {
    return this.#open.all().sort((a, b) => a.id - b.id);
  }

  /** Removes a closed stream. `reset` is true if we ended it with RST_STREAM. */
  remove(id: number, reset: boolean): void {
    this.#open.delete(id);
    if (this.#totals !== undefined) this.#totals.streams--;
    if (reset) this.rememberReset(id);
    else {
      this.#ended[this.#endedNext] = id;
      this.#endedNext = (this.#endedNext + 1) % ENDED_STREAMS_REMEMBERED;
    }
  }

  rememberReset(id: number): void {
    this.#reset.add(id);
    if (this.#reset.size <= RESET_STREAMS_REMEMBERED) return;
    for (const oldest of this.#reset) {
      this.#reset.delete(oldest);
      break;
    }
  }

  /** True if the peer has opened or skipped this id. */
  wasUsed(id: number): boolean {
    return id > 0 && id <= this.lastId && (id & 1) === 1;
  }

  /** True for a closed stream that may still receive frames: we have reset it, or a GOAWAY has excluded it. */
  mayReceiveLateFrames(id: number): boolean {
    return this.#reset.has(id) || id > this.maxServedId;
  }

  /** True if the stream ended recently, other than by our reset. */
  endedRecently(id: number): boolean {
    return this.#ended.includes(id);
  }
}

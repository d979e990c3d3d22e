/**
 * Paces a large read: one slice per event loop turn, and none while the client applies backpressure. A slow client can
 * delay compaction by at most HOLD_MS_MAX and pin a fully buffered result in memory for at most STALL_MS_MAX.
 */
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import type { HeldStore } from '../../../core/mvcc/held-store.ts';
import type { RpcContext } from './context.ts';
import { PACED_READ_BYTES, type Share } from './read-budget.ts';
import { SlicePause } from './slice-pause.ts';

/** Limits on the data read and sent per event loop turn. They bound how long a single-key read may have to wait. */
export const PIECE = { pairs: 500, bytes: 64 * 1024 } as const;
/** How long a stalled client can block compaction. */
const HOLD_MS_MAX = 5000;
/** How long a client can stall a response that is buffered in memory. */
const STALL_MS_MAX = 5 * 60_000;

export interface PacedParts {
  /** The store being read, or undefined if the result has already been read in full. */
  readonly held?: HeldStore;
  /** Released when the read ends. */
  readonly share: Share;
  /**
   * Reads and sends the next slice, and returns whether the client can accept more. Must call {@link ReadPacer.stop}
   * after the last slice.
   */
  readonly piece: () => boolean;
  /** Called if the rest of the response cannot be read or sent. */
  readonly fail: (error: RosterError) => void;
}

export class PacedReading {
  readonly #parts: PacedParts;
  readonly #pause: SlicePause;
  #timer: NodeJS.Timeout | undefined;
  #waiting = false;
  #over = false;

  constructor(context: RpcContext, parts: PacedParts) {
    this.#parts = parts;
    this.#pause = new SlicePause(context);
  }

  /** Whether {@link stop} was called. */
  get over(): boolean {
    return this.#over;
  }

  /** Reads one slice now and schedules the rest for later event loop turns. */
  step(): void {
    const goesOn = this.#parts.piece();
    if (this.#over) return;
    if (goesOn) {
      this.#later();
      return;
    }
    this.#waiting = true;
    const { held, share } = this.#parts;
    if (held !== undefined) this.#timer = setTimeout(() => held.letGo(), HOLD_MS_MAX);
    else if (share.bytes > PACED_READ_BYTES) this.#timer = setTimeout(() => this.#fail(stalled()), STALL_MS_MAX);
  }

  /** Called when the client accepts data again. */
  drained(): void {
    if (!this.#waiting) return;
    this.#waiting = false;
    clearTimeout(this.#timer);
    const gone = this.#parts.held?.goOn();
    if (gone === undefined) this.#later();
    else this.#fail(gone);
  }

  /** Stops the read and releases its resources. */
  stop(): void {
    this.#over = true;
    this.#waiting = false;
    clearTimeout(this.#timer);
    this.#parts.held?.letGo();
    this.#parts.share.release();
  }

  #fail(error: RosterError): void {
    this.stop();
    this.#parts.fail(error);
  }

  #later(): void {
    this.#pause.before(() => {
      if (!this.#over) this.step();
    });
  }
}

function stalled(): RosterError {
  return otherError(GrpcStatus.UNAVAILABLE, `the client has not read any data for ${STALL_MS_MAX / 1000} seconds`);
}

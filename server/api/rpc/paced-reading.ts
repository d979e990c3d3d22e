/**
 * Paces a long read: one slice per turn of the event loop, and none while the client accepts no data. A slow client
 * delays compaction by at most HOLD_MS_MAX, and keeps the memory of a whole result for at most STALL_MS_MAX.
 */
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import type { HeldStore } from '../../../core/mvcc/held-store.ts';
import type { RpcContext } from './context.ts';
import { PACED_READ_BYTES, type Share } from './read-budget.ts';
import { SlicePause } from './slice-pause.ts';

/**
 * Limits on what is read and sent in one turn of the event loop, which is how long a read of a single key may have to
 * wait.
 */
export const PIECE = { pairs: 500, bytes: 64 * 1024 } as const;
/** How long compaction waits for a client that accepts no data. */
const HOLD_MS_MAX = 5000;
/** How long the client of a response that is held in memory may accept no data. */
const STALL_MS_MAX = 5 * 60_000;

export interface PacedParts {
  /** The store that is being read; undefined if everything has been read. */
  readonly held?: HeldStore;
  /** Released when the read ends. */
  readonly share: Share;
  /**
   * Reads and sends the next slice and returns whether the client accepts more; after the last slice it calls
   * {@link PacedReading.stop}.
   */
  readonly piece: () => boolean;
  /** Called if the rest cannot be read or sent. */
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

  /** Reads one slice now, and the others in later turns of the event loop. */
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

  /** Ends the read and releases what it holds. */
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

/**
 * Paces a large read: one slice per event loop turn, and none while the client applies backpressure. A slow client can
 * delay compaction by at most COMPACTION_BLOCK_MS_MAX and pin a fully buffered result in memory for at most STALL_MS_MAX.
 */
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import type { PinnedStore } from '../../../core/mvcc/pinned-store.ts';
import type { RpcContext } from './context.ts';
import { PACED_READ_BYTES, type Reservation } from './read-budget.ts';
import { SlicePause } from './slice-pause.ts';

/** Limits on the data read and sent per event loop turn. They bound how long a single-key read may have to wait. */
export const CHUNK_LIMITS = { pairs: 500, bytes: 64 * 1024 } as const;
/** How long a stalled client can block compaction. */
const COMPACTION_BLOCK_MS_MAX = 5000;
/** How long a client can stall a response that is buffered in memory. */
const STALL_MS_MAX = 5 * 60_000;

export interface ReadPacerOptions {
  /** The store being read, or undefined if the result has already been read in full. */
  readonly pinned?: PinnedStore;
  /** Released when the read ends. */
  readonly share: Reservation;
  /**
   * Reads and sends the next slice, and returns whether the client can accept more. Must call {@link ReadPacer.stop}
   * after the last slice.
   */
  readonly piece: () => boolean;
  /** Called if the rest of the response cannot be read or sent. */
  readonly fail: (error: RosterError) => void;
}

export class ReadPacer {
  readonly #options: ReadPacerOptions;
  readonly #pause: SlicePause;
  #timer: NodeJS.Timeout | undefined;
  #isAwaitingDrain = false;
  #stopped = false;

  constructor(context: RpcContext, options: ReadPacerOptions) {
    this.#options = options;
    this.#pause = new SlicePause(context);
  }

  /** Whether {@link stop} was called. */
  get stopped(): boolean {
    return this.#stopped;
  }

  /** Reads one slice now and schedules the rest for later event loop turns. */
  step(): void {
    const canContinue = this.#options.piece();
    if (this.#stopped) return;
    if (canContinue) {
      this.#scheduleNext();
      return;
    }
    this.#isAwaitingDrain = true;
    const { pinned, share } = this.#options;
    if (pinned !== undefined) this.#timer = setTimeout(() => pinned.release(), COMPACTION_BLOCK_MS_MAX);
    else if (share.bytes > PACED_READ_BYTES)
      this.#timer = setTimeout(() => this.#fail(clientStalledError()), STALL_MS_MAX);
  }

  /** Called when the client accepts data again. */
  drained(): void {
    if (!this.#isAwaitingDrain) return;
    this.#isAwaitingDrain = false;
    clearTimeout(this.#timer);
    const error = this.#options.pinned?.resume();
    if (error === undefined) this.#scheduleNext();
    else this.#fail(error);
  }

  /** Stops the read and releases its resources. */
  stop(): void {
    this.#stopped = true;
    this.#isAwaitingDrain = false;
    clearTimeout(this.#timer);
    this.#options.pinned?.release();
    this.#options.share.release();
  }

  #fail(error: RosterError): void {
    this.stop();
    this.#options.fail(error);
  }

  #scheduleNext(): void {
    this.#pause.schedule(() => {
      if (!this.#stopped) this.step();
    });
  }
}

function clientStalledError(): RosterError {
  return otherError(GrpcStatus.UNAVAILABLE, `the client has not read any data for ${STALL_MS_MAX / 1000} seconds`);
}

/**
 * A memory budget shared by all in-flight reads on a member, across all APIs. A large read reserves its share before it
 * starts. If the budget is exhausted, the read waits for others to finish and is rejected after a timeout. Small reads
 * are served immediately and reserve nothing.
 */
import { getHeapStatistics } from 'node:v8';
import { GrpcStatus, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import type { PinnedStore } from '../../../core/mvcc/pinned-store.ts';
import type { CallContext, UnaryCallback } from '../../../lib/grpc/call/service.ts';

/** Responses larger than this must reserve memory. */
export const SMALL_READ_BYTES = 1024 * 1024;
/** Memory reserved by a streamed read, for the buffers between the store and the socket. */
export const PACED_READ_BYTES = 256 * 1024;

export interface ReadLimits {
  /** Maximum total memory of all in-flight reads. */
  readonly bytesMax: number;
  /** How long a read waits for its share. */
  readonly waitMs: number;
  /** Maximum number of queued reads. */
  readonly queuedReadsMax: number;
}

export function computeDefaultReadLimits(): ReadLimits {
  return { bytesMax: Math.floor(getHeapStatistics().heap_size_limit / 4), waitMs: 10_000, queuedReadsMax: 1000 };
}

/** The portion of the budget reserved by one read. */
export class Reservation {
  readonly #adjustBudget: (bytes: number) => boolean;
  #bytes = 0;
  #released = false;

  /** Called only by {@link ReadBudget}. `adjust` reserves or releases bytes, and returns false if there is no room. */
  constructor(adjust: (bytes: number) => boolean) {
    this.#adjustBudget = adjust;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Grows the reservation to `bytes`. Returns false and leaves it unchanged if there is no room. */
  grow(bytes: number): boolean {
    if (bytes <= this.#bytes) return true;
    if (this.#released || !this.#adjustBudget(bytes - this.#bytes)) return false;
    this.#bytes = bytes;
    return true;
  }

  /** Must be called once the response has been sent or is no longer needed. */
  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#adjustBudget(-this.#bytes);
  }
}

interface QueuedRead {
  readonly bytes: number;
  readonly begin: () => void;
}

/** The caller of a read, which may cancel while the read is queued. */
type Caller = Pick<CallContext, 'onCancel' | 'cancelled'>;

export class ReadBudget {
  readonly limits: ReadLimits;
  #reservedBytes = 0;
  /** In order of arrival. */
  readonly #queuedReads = new Set<QueuedRead>();

  constructor(limits: ReadLimits = computeDefaultReadLimits()) {
    this.limits = limits;
  }

  /** Bytes currently reserved. */
  get reservedBytes(): number {
    return this.#reservedBytes;
  }

  /** Number of queued reads. */
  get queueLength(): number {
    return this.#queuedReads.size;
  }

  /**
   * Calls `done` with a reservation, immediately if there is room, or with an error if the read is rejected. A read
   * that needs more than the whole budget gets all of it once no other read is in flight.
   */
  reserve(bytes: number, caller: Caller, done: (result: Reservation | RosterError) => void): void {
    const { bytesMax, waitMs, queuedReadsMax } = this.limits;
    const needed = Math.min(bytes, bytesMax);
    const share = this.share();
    if (share.grow(needed)) {
      done(share);
      return;
    }
    if (this.#queuedReads.size >= queuedReadsMax) {
      done(tooManyReadsError());
      return;
    }
    const abandon = (error: RosterError) => {
      clearTimeout(timer);
      if (this.#queuedReads.delete(waiting)) done(error);
    };
    const timer = setTimeout(() => abandon(tooManyReadsError()), waitMs);
    const waiting: QueuedRead = {
      bytes: needed,
      begin: () => {
        clearTimeout(timer);
        share.grow(needed);
        done(share);
      },
    };
    this.#queuedReads.add(waiting);
    caller.onCancel(() => abandon(rosterError('Canceled')));
  }

  /** Returns an empty reservation, for a read whose size is not known in advance. Never waits. */
  share(): Reservation {
    return new Reservation((bytes) => {
      if (bytes > 0 && this.#reservedBytes + bytes > this.limits.bytesMax) return false;
      this.#reservedBytes += bytes;
      if (bytes < 0) this.#admitQueued();
      return true;
    });
  }

  /** Starts every queued read that now fits. A smaller read may overtake a larger one. */
  #admitQueued(): void {
    for (const waiting of this.#queuedReads) {
      if (this.#reservedBytes + waiting.bytes > this.limits.bytesMax) continue;
      this.#queuedReads.delete(waiting);
      waiting.begin();
    }
  }
}

/**
 * Like {@link ReadBudget.reserve}, for a read that is already open. Compaction is not blocked while the read is queued.
 */
export function reserveForOpenRead(
  budget: ReadBudget,
  pinned: PinnedStore,
  bytes: number,
  caller: Caller,
  done: (result: Reservation | RosterError) => void,
): void {
  let decided = false;
  budget.reserve(bytes, caller, (share) => {
    decided = true;
    const error = share instanceof RosterError ? share : pinned.resume();
    if (error === undefined) return done(share);
    if (share instanceof Reservation) share.release();
    pinned.release();
    done(error);
  });
  if (!decided) pinned.release();
}

/**
 * Calls `work` with `bytes` reserved until its result has been sent. Used for responses that are built in one step and
 * whose size is estimated.
 */
export function withReservedMemory<Res extends object>(
  budget: ReadBudget,
  bytes: number,
  call: CallContext,
  done: UnaryCallback<Res>,
  work: (done: UnaryCallback<Res>) => void,
): void {
  const { bytesMax } = budget.limits;
  if (bytes <= SMALL_READ_BYTES) work(done);
  else if (bytes > bytesMax) done(readTooLargeError(bytesMax));
  else {
    budget.reserve(bytes, call, (share) => {
      if (share instanceof RosterError) return done(share);
      work((result) => {
        const free = () => share.release();
        if (result instanceof RosterError || call.whenSent === undefined) setImmediate(free);
        else call.whenSent(free);
        done(result);
      });
    });
  }
}

export function tooManyReadsError(): RosterError {
  return otherError(
    GrpcStatus.RESOURCE_EXHAUSTED,
    'too many large reads at the same time: wait a moment and try again, or read fewer keys at once',
  );
}

/** Creates the error for a read whose result exceeds its reservation. */
export function readTooLargeError(bytesMax: number): RosterError {
  return otherError(
    GrpcStatus.RESOURCE_EXHAUSTED,
    `the result needs more than ${Math.floor(bytesMax / 2 ** 20)} MiB of memory: ` +
      'read fewer keys at once, or remove the sort order',
  );
}

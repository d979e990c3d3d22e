/**
 * Keeps the event loop of an overloaded server responsive. Once requests have used up their time slice in an event loop
 * iteration, later requests wait here in FIFO order. Lease renewals, pings and Raft messages are never queued, so they
 * overtake the backlog, and a cancellation is seen before any work is spent on its call.
 */

export const SLICE_MS = 10;
/** A slice begins only after this many requests, so that a lightly loaded server pays nothing for the queue. */
export const UNTIMED_REQUESTS = 16;
/**
 * Above either limit, the oldest requests run immediately, which keeps the server from reading more. No request is
 * rejected.
 */
export const QUEUED_REQUESTS_MAX = 20_000;
export const QUEUED_BYTES_MAX = 32 * 1024 * 1024;

interface Entry {
  readonly run: () => void;
  readonly bytes: number;
  next: Entry | undefined;
}

export class RequestQueue {
  readonly #nowMs: () => number;
  #first: Entry | undefined;
  #last: Entry | undefined;
  #length = 0;
  #bytes = 0;
  #untimedRequests = 0;
  /** Set while `#drain` is scheduled. */
  #sliceEndMs: number | undefined;

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /** Whether a request may run now. If not, the caller must {@link add} it. */
  admit(): boolean {
    if (this.#sliceEndMs !== undefined) return this.#length === 0 && this.#nowMs() < this.#sliceEndMs;
    if (++this.#untimedRequests === UNTIMED_REQUESTS) {
      this.#untimedRequests = 0;
      this.#sliceEndMs = this.#nowMs() + SLICE_MS;
      setImmediate(this.#drain);
    }
    return true;
  }

  /** `bytes` is the memory that the request holds while it waits. */
  add(run: () => void, bytes = 0): void {
    const entry: Entry = { run, bytes, next: undefined };
    if (this.#last === undefined) this.#first = entry;
    else this.#last.next = entry;
    this.#last = entry;
    this.#length++;
    this.#bytes += bytes;
    while (this.#length > QUEUED_REQUESTS_MAX || this.#bytes > QUEUED_BYTES_MAX) this.#runFirst();
  }

  readonly #drain = (): void => {
    const endMs = this.#nowMs() + SLICE_MS;
    while (this.#length > 0 && this.#nowMs() < endMs) this.#runFirst();
    if (this.#length > 0) setImmediate(this.#drain);
    else this.#sliceEndMs = undefined;
  };

  #runFirst(): void {
    const { run, bytes, next } = this.#first!;
    this.#first = next;
    if (next === undefined) this.#last = undefined;
    this.#length--;
    this.#bytes -= bytes;
    run();
  }
}

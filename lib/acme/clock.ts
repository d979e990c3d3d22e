import { parseHttpDate } from './headers.ts';
import type { HttpResponse } from './transport.ts';

const DATE_RESOLUTION_MS = 1_000;

/** Follows the CA's Date headers, and the monotonic clock between them. */
export class AuthorityClock {
  #offsetMs: number | undefined;

  nowMs(): number {
    return this.#offsetMs === undefined ? Date.now() : Math.round(performance.now() + this.#offsetMs);
  }

  /** Keeps the current time if the header is consistent with it, so that rounding and latency never set it back. */
  observe({ headers }: HttpResponse, roundTripMs: number): void {
    const dateMs = parseHttpDate(headers.date);
    // A response from a cache has the date of the original.
    if (dateMs === undefined || Number(headers.age) > 0) return;
    const nowMs = this.nowMs();
    const isConsistent = nowMs >= dateMs && nowMs <= dateMs + DATE_RESOLUTION_MS + roundTripMs;
    if (isConsistent && this.#offsetMs !== undefined) return;
    this.#offsetMs = (isConsistent ? nowMs : dateMs) - performance.now();
  }
}

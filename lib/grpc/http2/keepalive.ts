/**
 * Keepalive in both directions: rate-limits client pings (grpc-go's enforcement policy) and decides when the server
 * must ping an idle client.
 */
import type { Http2Limits } from './limits.ts';

/** Number of too-early pings that are tolerated. One more closes the connection. */
const STRIKES_MAX = 2;

export class Keepalive {
  readonly #limits: Http2Limits;
  #strikes = 0;
  #lastPingMs = Number.NEGATIVE_INFINITY;
  #lastReceivedMs: number;
  #pingSentMs: number | undefined;

  constructor(limits: Http2Limits, nowMs: number) {
    this.#limits = limits;
    this.#lastReceivedMs = nowMs;
  }

  /**
   * Records a client ping. Returns false if the client pings too often. `replied` is true if HEADERS or DATA were sent
   * since its last ping.
   */
  recordPing(nowMs: number, replied: boolean, streams: number): boolean {
    const sinceMs = nowMs - this.#lastPingMs;
    this.#lastPingMs = nowMs;
    if (replied) {
      this.#strikes = 0;
      return true;
    }
    if (sinceMs < (streams > 0 ? this.#limits.keepaliveMinTimeMs : this.#limits.keepaliveIdleMinTimeMs))
      this.#strikes++;
    return this.#strikes <= STRIKES_MAX;
  }

  /** Records that data has arrived from the client. */
  recordActivity(nowMs: number): void {
    this.#lastReceivedMs = nowMs;
    this.#pingSentMs = undefined;
  }

  /** Decides how to handle an idle client. Returns `ping` once per idle period. */
  check(nowMs: number): 'nothing' | 'ping' | 'close' {
    if (this.#pingSentMs !== undefined) {
      return nowMs - this.#pingSentMs >= this.#limits.keepaliveTimeoutMs ? 'close' : 'nothing';
    }
    if (nowMs - this.#lastReceivedMs < this.#limits.keepaliveTimeMs) return 'nothing';
    this.#pingSentMs = nowMs;
    return 'ping';
  }
}

/**
 * Rate-limits responses per client. UDP source addresses can be spoofed, so a name server can be abused for reflection
 * attacks. Loopback clients are exempt because their addresses cannot be spoofed from another host.
 */
import { isLoopback } from '../../address/host.ts';
import { PUBLIC_BYTES_MAX } from './udp-size.ts';

/** Responses per second per client. Also the burst size. */
export const CLIENT_RATE = 1_000;
/** Maximum number of tracked clients. The oldest entry is evicted first. */
export const CLIENTS_MAX = 10_000;

interface TokenBucket {
  tokens: number;
  refilledAtMs: number;
}

export class RateLimiter {
  readonly #clients = new Map<string, TokenBucket>();
  readonly #nowMs: () => number;

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /** Consumes one token. Returns false if the client is over its limit. */
  allow(address: string): boolean {
    if (isLoopback(address)) return true;
    const atMs = this.#nowMs();
    let bucket = this.#clients.get(address);
    if (bucket === undefined) {
      const [oldest] = this.#clients.keys();
      if (this.#clients.size >= CLIENTS_MAX) this.#clients.delete(oldest!);
      bucket = { tokens: CLIENT_RATE, refilledAtMs: atMs };
      this.#clients.set(address, bucket);
    }
    bucket.tokens = Math.min(CLIENT_RATE, bucket.tokens + ((atMs - bucket.refilledAtMs) / 1_000) * CLIENT_RATE);
    bucket.refilledAtMs = atMs;
    if (bucket.tokens < 1) return false;
    bucket.tokens--;
    return true;
  }

  /**
   * Charges an allowed response one token per packet, so that large responses do not increase an attack's bandwidth.
   */
  charge(address: string, bytes: number): void {
    const bucket = this.#clients.get(address);
    if (bucket !== undefined) bucket.tokens -= Math.ceil(bytes / PUBLIC_BYTES_MAX) - 1;
  }
}

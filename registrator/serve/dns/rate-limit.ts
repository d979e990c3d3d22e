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

interface Budget {
  left: number;
  atMs: number;
}

export class RateLimit {
  readonly #clients = new Map<string, Budget>();
  readonly #nowMs: () => number;

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /** Consumes one token. Returns false if the client is over its limit. */
  allows(address: string): boolean {
    if (isLoopback(address)) return true;
    const atMs = this.#nowMs();
    let budget = this.#clients.get(address);
    if (budget === undefined) {
      const [oldest] = this.#clients.keys();
      if (this.#clients.size >= CLIENTS_MAX) this.#clients.delete(oldest!);
      budget = { left: CLIENT_RATE, atMs };
      this.#clients.set(address, budget);
    }
    budget.left = Math.min(CLIENT_RATE, budget.left + ((atMs - budget.atMs) / 1_000) * CLIENT_RATE);
    budget.atMs = atMs;
    if (budget.left < 1) return false;
    budget.left--;
    return true;
  }

  /**
   * Charges an allowed response one token per packet, so that large responses do not increase an attack's bandwidth.
   */
  charge(address: string, bytes: number): void {
    const budget = this.#clients.get(address);
    if (budget !== undefined) budget.left -= Math.ceil(bytes / PUBLIC_BYTES_MAX) - 1;
  }
}

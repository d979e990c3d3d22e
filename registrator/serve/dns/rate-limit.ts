/**
 * Limits the responses to each client. The sender of a UDP packet can be forged, so a name server could be made to send
 * its responses to somebody else. Clients on this host are not limited, because their addresses cannot be forged from
 * outside.
 */
import { isLoopback } from '../../address/host.ts';
import { PUBLIC_BYTES_MAX } from './udp-size.ts';

/** Responses a second to one client, and how many it may get at once. */
export const CLIENT_RATE = 1_000;
/** Limit on the clients that are remembered. The one that was added first is forgotten first. */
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

  /** Counts one response. Returns false if the client has had too many. */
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

  /** Counts an allowed response once per packet, so that large responses do not raise the bandwidth of an attack. */
  charge(address: string, bytes: number): void {
    const budget = this.#clients.get(address);
    if (budget !== undefined) budget.left -= Math.ceil(bytes / PUBLIC_BYTES_MAX) - 1;
  }
}

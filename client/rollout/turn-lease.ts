/**
 * The lease for an instance's ticket and turn. It exists only during a rollout, so an idle group causes no extra
 * renewals.
 */
import type { CallOptions, EtcdClient, KeptLease } from '../kv/api.ts';

/** Limits how long a dead instance delays the queue. */
export const TURN_TTL_SECONDS = 15;

export class TurnLease {
  readonly #client: EtcdClient;
  readonly #ttlSeconds: number;
  readonly #onLost: () => void;
  #lease: KeptLease | undefined;

  constructor(client: EtcdClient, ttlSeconds: number, onLost: () => void) {
    this.#client = client;
    this.#ttlSeconds = ttlSeconds;
    this.#onLost = onLost;
  }

  get exists(): boolean {
    return this.#lease !== undefined;
  }

  get isHeld(): boolean {
    return this.#lease?.lost.aborted === false;
  }

  /** Replaces a lease that may have expired. */
  async acquire(options: CallOptions): Promise<KeptLease> {
    if (this.#lease !== undefined && !this.#lease.lost.aborted) return this.#lease;
    this.#lease = await this.#client.keepLease(this.#ttlSeconds, options);
    this.#lease.lost.addEventListener('abort', this.#onLost, { once: true });
    return this.#lease;
  }

  /** Stops the renewals, so that the keys expire. */
  abandon(): void {
    this.#lease?.close();
    this.#lease = undefined;
  }

  async release(options: CallOptions): Promise<void> {
    const lease = this.#lease;
    this.#lease = undefined;
    await lease?.revoke(options).catch(() => {
      // The lease will expire on its own.
    });
  }
}

/**
 * An accelerated clock for long leases. It advances with the workload, so a slow machine sees the same history as a
 * fast one. Short leases run in real time, because their owners renew them in real time.
 */
import type { Client } from '../../../client/etcd/client.ts';
import { revokeLeases } from '../../../client/presence/prune-round.ts';
import { PRUNE_INTERVAL_SECONDS } from '../../../model/pruning.ts';

export class LeaseClock {
  readonly #client: Client;
  /** By lease, on this clock. */
  #expirySeconds = new Map<bigint, number>();
  #nowSeconds = 0;

  private constructor(client: Client) {
    this.#client = client;
  }

  /** The existing leases belong to processes that keep renewing them. */
  static async start(client: Client): Promise<LeaseClock> {
    const clock = new LeaseClock(client);
    for (const { ID } of (await client.leases()).leases) clock.#expirySeconds.set(ID, Number.POSITIVE_INFINITY);
    return clock;
  }

  get nowSeconds(): number {
    return this.#nowSeconds;
  }

  async advance(seconds: number): Promise<void> {
    const { leases } = await this.#client.leases();
    const entries = leases.map(
      async ({ ID }) => [ID, this.#expirySeconds.get(ID) ?? (await this.#readExpiry(ID))] as const,
    );
    this.#expirySeconds = new Map(await Promise.all(entries));
    this.#nowSeconds += seconds;
    const expired = [...this.#expirySeconds].flatMap(([id, expiry]) => (expiry <= this.#nowSeconds ? id : []));
    await revokeLeases(this.#client, expired, {});
  }

  async #readExpiry(id: bigint): Promise<number> {
    const { grantedTTL } = await this.#client.leaseTimeToLive(id);
    return grantedTTL < PRUNE_INTERVAL_SECONDS ? Number.POSITIVE_INFINITY : this.#nowSeconds + grantedTTL;
  }
}

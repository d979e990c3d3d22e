/**
 * Detects that two running agents use one node id. At its start, an agent takes over the keys of its previous run, whose
 * lease then expires. If that lease is still renewed, its owner is another agent that is alive.
 */
import type { CallOptions } from '../../client/api.ts';
import { RosterError } from '../../core/errors.ts';
import type { Logger } from '../../lib/host/log.ts';
import type { Registry } from './registry.ts';

/** Limit on the leases that are watched. One is enough to notice another agent. */
export const RIVALS_MAX = 10;
/** A lease that ends this much later than at first has been renewed. TTLs are reported in whole seconds. */
const RENEWED_MS = 2_000;

export class Rivals {
  readonly #registry: Registry;
  readonly #hostname: string;
  readonly #log: Logger;
  /** When each lease would end without a renewal, in milliseconds since 1970, and a key that was taken over from it. */
  readonly #leases = new Map<bigint, { readonly key: string; endsAtMs: number }>();

  constructor(registry: Registry, hostname: string, log: Logger) {
    this.#registry = registry;
    this.#hostname = hostname;
    this.#log = log;
  }

  /** Records that `key` was taken over from the lease of an unknown agent. */
  add(lease: bigint, key: string): void {
    if (this.#leases.size < RIVALS_MAX && !this.#leases.has(lease)) this.#leases.set(lease, { key, endsAtMs: 0 });
  }

  /** Called periodically. Warns once for each lease that is still renewed. */
  async look(options: CallOptions): Promise<void> {
    for (const [lease, rival] of this.#leases) {
      let restMs: number | undefined;
      try {
        restMs = await this.#registry.leaseRestMs(lease, options);
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
      }
      const endsAtMs = Date.now() + (restMs ?? 0);
      if (restMs === undefined) this.#leases.delete(lease);
      else if (rival.endsAtMs === 0) rival.endsAtMs = endsAtMs;
      else if (endsAtMs > rival.endsAtMs + RENEWED_MS) {
        this.#leases.delete(lease);
        this.#log.warn(
          { key: rival.key, nodeId: this.#hostname, lease: lease.toString(16) },
          'another running agent is registering the same service names and IDs; give each agent a unique --hostname',
        );
      }
    }
  }
}

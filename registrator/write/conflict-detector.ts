/**
 * Detects two running agents that share a node ID. At startup, an agent takes over the keys of its previous run, whose
 * lease then expires. If that lease keeps being renewed, it belongs to another live agent.
 */
import type { CallOptions } from '../../client/kv/api.ts';
import { RosterError } from '../../core/errors.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { AgentService } from '../service/service.ts';
import type { Registry } from './registries/registry.ts';

/** Maximum number of leases to monitor. One is enough to detect another agent. */
export const CONFLICTING_LEASES_MAX = 10;
/**
 * A lease whose expiry has moved this much later has been renewed. The margin is needed because TTLs are reported in
 * whole seconds.
 */
const RENEWAL_THRESHOLD_MS = 2_000;

interface ConflictingLease {
  /** A key that was taken over from the lease. */
  readonly key: string;
  /**
   * Services whose taken-over keys have IDs prefixed with this node's ID. Other IDs may legitimately move between
   * nodes.
   */
  readonly services: Set<string>;
  /** When the lease expires unless it is renewed, in Unix milliseconds. */
  expiresAtMs: number;
  isAlive: boolean;
}

export class AgentConflictDetector {
  readonly #registry: Registry;
  readonly #hostname: string;
  readonly #log: Logger;
  readonly #leases = new Map<bigint, ConflictingLease>();

  constructor(registry: Registry, hostname: string, log: Logger) {
    this.#registry = registry;
    this.#hostname = hostname;
    this.#log = log;
  }

  /** The names of the services that another running agent has registered under this node ID. */
  get contestedServices(): string[] {
    return [...new Set([...this.#leases.values()].flatMap(({ isAlive, services }) => (isAlive ? [...services] : [])))];
  }

  /** Records that `key` was taken over from the lease of an unknown agent. */
  add(lease: bigint, key: string, service: AgentService | undefined): void {
    if (this.#leases.size < CONFLICTING_LEASES_MAX && !this.#leases.has(lease))
      this.#leases.set(lease, { key, services: new Set(), expiresAtMs: 0, isAlive: false });
    if (service?.id.startsWith(`${this.#hostname}:`)) this.#leases.get(lease)?.services.add(service.name);
  }

  /** Called periodically. Warns once for each lease that is still being renewed. */
  async check(options: CallOptions): Promise<void> {
    for (const [lease, rival] of this.#leases) {
      let remainingMs: number | undefined;
      try {
        remainingMs = await this.#registry.readLeaseTtlMs(lease, options);
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
      }
      const endsAtMs = Date.now() + (remainingMs ?? 0);
      if (remainingMs === undefined) this.#leases.delete(lease);
      else if (rival.expiresAtMs === 0) rival.expiresAtMs = endsAtMs;
      else if (!rival.isAlive && endsAtMs > rival.expiresAtMs + RENEWAL_THRESHOLD_MS) {
        rival.isAlive = true;
        if (rival.services.size === 0) this.#leases.delete(lease);
        this.#log.warn(
          { key: rival.key, nodeId: this.#hostname, lease: lease.toString(16) },
          'another running agent is registering the same service names and IDs; give each agent a unique --hostname',
        );
      }
    }
  }
}

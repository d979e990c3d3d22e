/**
 * Manages this agent's leases. Keys share leases to keep renewal traffic low. The number of keys per lease is limited
 * because the store deletes them all at once when the lease expires.
 */
import type { KeepLeaseOptions, KeptLease } from '../../client/kv/api.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { Registry } from './registries/registry.ts';

/** Same limit as kube-apiserver. With more keys, etcd stalls when the lease expires. */
export const KEYS_PER_LEASE_MAX = 1_000;
/**
 * Maximum number of lease IDs that this process remembers. Lost leases are included, because keys attached to them
 * still belong to this agent.
 */
export const OWN_LEASES_MAX = 1_000;

export interface LeaseOptions {
  ttlSeconds: number;
  callTimeoutMs: number;
}

export class Leases {
  readonly #registry: Registry;
  readonly #options: LeaseOptions;
  readonly #log: Logger;
  readonly #onPossibleLoss: () => void;
  readonly #onUnreachable: KeepLeaseOptions['onUnreachable'];
  readonly #activeLeases = new Map<bigint, KeptLease>();
  readonly #ownIds = new Set<bigint>();
  /** Leases that are being renewed but may have expired. */
  readonly #suspectIds = new Set<bigint>();
  #keyCounts = new Map<bigint, number>();
  /** Lost leases that have not been logged yet. */
  #unreportedLostIds: bigint[] = [];

  /**
   * `onPossibleLoss` is called when keys may be missing because a lease was lost or the connection was interrupted.
   * `onUnreachable` is called whenever renewal fails because the cluster is unreachable.
   */
  constructor(
    registry: Registry,
    options: LeaseOptions,
    log: Logger,
    onPossibleLoss: () => void,
    onUnreachable?: KeepLeaseOptions['onUnreachable'],
  ) {
    this.#onUnreachable = onUnreachable;
    this.#registry = registry;
    this.#options = options;
    this.#log = log;
    this.#onPossibleLoss = onPossibleLoss;
  }

  /** Returns whether the lease was granted to this agent, even if it has expired. */
  isOwn(id: bigint): boolean {
    return this.#ownIds.has(id);
  }

  isLive(id: bigint): boolean {
    return this.#activeLeases.has(id);
  }

  /** Includes lost leases. */
  get ids(): ReadonlySet<bigint> {
    return this.#ownIds;
  }

  get live(): readonly KeptLease[] {
    return [...this.#activeLeases.values()];
  }

  /** Drops lost leases and recounts the keys on the rest. Grants a new lease if none remain. */
  async refresh(countKeys: (lease: bigint) => number, signal: AbortSignal): Promise<void> {
    for (const lease of this.live) if (lease.lost.aborted) this.drop(lease.id);
    for (const id of this.#suspectIds) {
      const options = { signal, timeoutMs: this.#options.callTimeoutMs };
      if (this.isLive(id) && (await this.#registry.readLeaseTtlMs(id, options)) === undefined) this.drop(id);
      this.#suspectIds.delete(id);
    }
    this.#keyCounts = new Map(this.live.map(({ id }) => [id, countKeys(id)]));
    if (this.#activeLeases.size === 0) await this.#grant(signal);
    this.#reportLostLeases();
  }

  /** Makes the next {@link refresh} verify that the leases still exist. */
  markSuspect(): void {
    for (const id of this.#activeLeases.keys()) this.#suspectIds.add(id);
    this.#onPossibleLoss();
  }

  /** Returns a live lease with room for one more key. */
  async allocate(signal: AbortSignal): Promise<bigint> {
    const available = this.live.find(({ id }) => (this.#keyCounts.get(id) ?? 0) < KEYS_PER_LEASE_MAX);
    const { id } = available ?? (await this.#grant(signal));
    this.#keyCounts.set(id, (this.#keyCounts.get(id) ?? 0) + 1);
    return id;
  }

  /** Drops a lease that no longer exists in the store. Its keys must move to another lease. */
  drop(id: bigint): void {
    const lease = this.#activeLeases.get(id);
    if (lease === undefined) return;
    lease.close();
    this.#activeLeases.delete(id);
    this.#onPossibleLoss();
    this.#unreportedLostIds.push(id);
  }

  /**
   * Called once the cluster responds. Until then, the log should show the cause of the loss rather than the loss
   * itself.
   */
  #reportLostLeases(): void {
    for (const id of this.#unreportedLostIds.splice(0))
      this.#log.warn({ lease: id.toString(16) }, 'lease lost; rewriting its keys');
  }

  /** Revokes all leases, which removes all keys. */
  async revoke(): Promise<void> {
    const { callTimeoutMs: timeoutMs } = this.#options;
    const leases = this.live;
    this.#activeLeases.clear();
    await Promise.all(leases.map((lease) => lease.revoke({ timeoutMs })));
  }

  /** Stops renewing the leases. The keys remain until the leases expire. */
  close(): void {
    for (const lease of this.live) lease.close();
    this.#activeLeases.clear();
  }

  /** Resumes a lease from the previous process. Resolves to false if it has expired or has a different TTL. */
  async resume(id: bigint, signal: AbortSignal): Promise<boolean> {
    const lease = await this.#registry.resumeLease?.(id, this.#buildKeepOptions(signal));
    if (lease?.ttlSeconds === this.#options.ttlSeconds) this.#add(lease, 'lease resumed');
    else lease?.close();
    return this.isLive(id);
  }

  async #grant(signal: AbortSignal): Promise<KeptLease> {
    const lease = await this.#registry.keepLease(this.#options.ttlSeconds, this.#buildKeepOptions(signal));
    this.#reportLostLeases();
    this.#add(lease, 'lease granted');
    return lease;
  }

  #buildKeepOptions(signal: AbortSignal): KeepLeaseOptions {
    const onUnreachable = this.#onUnreachable;
    return {
      signal,
      timeoutMs: this.#options.callTimeoutMs,
      onResumed: this.#onPossibleLoss,
      // Verify the lease instead of dropping it: leases survive a cluster outage, and a full store would not grant a
      // new lease.
      onOverdue: () => this.markSuspect(),
      ...(onUnreachable && { onUnreachable }),
    };
  }

  #add(lease: KeptLease, message: string): void {
    this.#activeLeases.set(lease.id, lease);
    this.#ownIds.add(lease.id);
    const [oldest] = this.#ownIds;
    if (this.#ownIds.size > OWN_LEASES_MAX) this.#ownIds.delete(oldest!);
    lease.lost.addEventListener('abort', this.#onPossibleLoss, { once: true });
    this.#log.info({ lease: lease.id.toString(16), ttlSeconds: lease.ttlSeconds }, message);
  }
}

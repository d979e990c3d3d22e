/** Applies planned writes: assigns each key to a lease and records the resulting store state. */
import type { CallOptions } from '../../client/kv/api.ts';
import { splitIntoBatches } from '../../client/kv/batches.ts';
import { isDenial } from '../../client/kv/denial.ts';
import { hasCode, RosterError } from '../../core/errors.ts';
import type { Leases } from './leases.ts';
import type { PlannedWrite } from './plan.ts';
import { BATCH_KEYS_MAX, type Registry, type RegistryWrite } from './registries/registry.ts';
import type { StoredKeys } from './stored-keys.ts';

export interface TransactionDeps {
  readonly registry: Registry;
  readonly leases: Leases;
  readonly stored: StoredKeys;
  /** Aborts pending calls when the agent stops. */
  readonly signal: AbortSignal;
  readonly callTimeoutMs: number;
  /** Called when the outcome of a write is unknown. */
  readonly onUncertain?: (outcome: { mayBeInFlight: boolean }) => void;
}

const estimateSize = (write: RegistryWrite): number =>
  write.key.length + (write.kind === 'put' ? Buffer.byteLength(write.value) : 0);

export class TransactionWriter {
  readonly #deps: TransactionDeps;
  #count = 0;

  constructor(deps: TransactionDeps) {
    this.#deps = deps;
  }

  /** The number of transactions sent. */
  get count(): number {
    return this.#count;
  }

  /**
   * Resolves to false if another agent has taken over a key in the meantime. Each batch uses at most one lease, so that
   * an error identifies the lost lease.
   */
  async write(writes: readonly PlannedWrite[]): Promise<boolean> {
    const { leases, signal } = this.#deps;
    const groups = new Map<bigint | undefined, RegistryWrite[]>();
    for (const write of writes) {
      // Removals need no lease and go into the first transaction.
      const lease = write.kind === 'put' ? (write.lease ?? (await leases.allocate(signal))) : undefined;
      const group = groups.get(lease) ?? [];
      groups.set(lease, group);
      group.push(write.kind === 'put' ? { ...write, lease: lease! } : write);
    }
    const removals = groups.get(undefined) ?? [];
    groups.delete(undefined);
    const [first, ...others] = [...groups];
    const plans = [[first?.[0], [...removals, ...(first?.[1] ?? [])]] as const, ...others];
    for (const [lease, group] of plans) {
      for (const batch of splitIntoBatches(group, BATCH_KEYS_MAX, estimateSize))
        if (!(await this.#commit(batch, lease))) return false;
    }
    return true;
  }

  async #commit(batch: readonly RegistryWrite[], lease: bigint | undefined): Promise<boolean> {
    const { registry, leases, stored, signal, callTimeoutMs: timeoutMs, onUncertain } = this.#deps;
    try {
      this.#count++;
      if (!(await registry.write(batch, { signal, timeoutMs } satisfies CallOptions))) return false;
    } catch (error) {
      if (error instanceof RosterError && error.code === 'LeaseNotFound' && lease !== undefined) {
        // The whole transaction was rejected, and the lease's keys are gone from the store.
        leases.drop(lease);
      } else if (!isDenial(error)) {
        stored.recordUncertain(batch);
        // A write that fails with NoSpace may have been applied, but it is no longer in flight.
        onUncertain?.({ mayBeInFlight: !hasCode(error, 'NoSpace') });
      }
      throw error;
    }
    stored.recordWritten(batch);
    return true;
  }
}

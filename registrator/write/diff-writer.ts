/** Writes the difference between the desired and the stored keys, in an order that never empties a service. */

import type { CallOptions } from '../../client/kv/api.ts';
import { isDenial } from '../../client/kv/denial.ts';
import { GrpcStatus, hasCode, otherError } from '../../core/errors.ts';
import { isUsable } from '../../model/services/catalog.ts';
import type { LayoutEntry } from '../layouts/entries.ts';
import { type ChangeCursor, type PreviousValues, pickChanged } from '../service/tracked-map.ts';
import type { AgentConflictDetector } from './conflict-detector.ts';
import type { Leases } from './leases.ts';
import type { Markers } from './markers.ts';
import { type PlannedWrite, planWrites } from './plan.ts';
import type { StoredKeys } from './stored-keys.ts';
import type { TransactionWriter } from './transactions.ts';

type DesiredKeys = ReadonlyMap<string, LayoutEntry>;

export interface DiffWriterDeps {
  stored: StoredKeys;
  leases: Leases;
  transactions: TransactionWriter;
  markers: Markers | undefined;
  conflictDetector: AgentConflictDetector;
  cursor: Pick<ChangeCursor<LayoutEntry>, 'isReset'>;
  callOptions: () => CallOptions;
  /** Rereads the stored keys, and resets the cursor. */
  verify: (desired: DesiredKeys) => Promise<void>;
  /** Called before each plan, while the stored keys still show the leases that it may replace. */
  onPlan: () => void;
}

/** Maximum consecutive attempts when other agents keep taking over the keys being written. */
const ATTEMPTS_MAX = 10;

export class DiffWriter {
  readonly #deps: DiffWriterDeps;

  constructor(deps: DiffWriterDeps) {
    this.#deps = deps;
  }

  /**
   * Writes the usable instances first. Retracting markers ends holds, and a large change takes several transactions, so
   * any other order could briefly leave a service without instances.
   */
  async apply(
    desired: DesiredKeys,
    isComplete: boolean,
    passChanges: PreviousValues<LayoutEntry> | undefined,
  ): Promise<void> {
    const { cursor, markers, stored, callOptions } = this.#deps;
    const isAddition = ({ key }: PlannedWrite): boolean => desired.has(key) && isUsable(desired.get(key)!.service);
    await this.#write(desired, isComplete, passChanges, isAddition).catch((error: unknown) => {
      // The markers must be retracted anyway. The second write then fails in the same way.
      if (!hasCode(error, 'NoSpace') && !isDenial(error)) throw error;
    });
    const changes = cursor.isReset ? undefined : passChanges;
    await markers?.retract(desired, stored.pairs, { isComplete, changes }, callOptions());
    await this.#write(desired, isComplete, changes).catch(async (error: unknown) => {
      if (hasCode(error, 'NoSpace')) await this.#removeUnusableInstances(desired);
      throw error;
    });
  }

  async #write(
    desired: DesiredKeys,
    isComplete: boolean,
    changes: PreviousValues<LayoutEntry> | undefined,
    isSelected: (write: PlannedWrite) => boolean = () => true,
  ): Promise<void> {
    const { transactions, verify } = this.#deps;
    let writes = this.#plan(desired, isComplete, changes);
    for (let attempts = 1; !(await transactions.write(writes.filter(isSelected))); attempts++) {
      if (attempts === ATTEMPTS_MAX)
        throw otherError(GrpcStatus.ABORTED, "cannot update this agent's keys: too many conflicting writes");
      await verify(desired);
      writes = this.#plan(desired, isComplete);
    }
  }

  /** A full store rejects any transaction that contains a put, but unhealthy instances must still be removed. */
  async #removeUnusableInstances(desired: DesiredKeys): Promise<void> {
    const { stored, leases, transactions, verify } = this.#deps;
    await verify(desired);
    const kept = [...desired].filter(([key, { service, value }]) => {
      return isUsable(service) || stored.pairs.get(key)?.value === value;
    });
    const writes = planWrites(new Map(kept), stored.pairs, leases);
    await transactions.write(writes.filter(({ kind }) => kind === 'delete'));
  }

  #plan(desired: DesiredKeys, isComplete: boolean, changes?: PreviousValues<LayoutEntry>): PlannedWrite[] {
    const { stored, leases, conflictDetector, onPlan } = this.#deps;
    onPlan();
    return planWrites(pickChanged(desired, changes), pickChanged(stored.pairs, changes), leases).filter((write) => {
      if (write.kind !== 'put' || write.holder === 0n || leases.isOwn(write.holder)) return true;
      // Keep the previous run's record until the checks have a result.
      if (!isComplete && desired.get(write.key)?.service.state === 'starting') return false;
      conflictDetector.add(write.holder, write.key, desired.get(write.key)?.service);
      return true;
    });
  }
}

/** Shared context for fault injectors. */
import type { Client } from '../../../../client/etcd/client.ts';
import type { Prng } from '../../../../core/util/prng.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import type { Checker } from '../checks/checker.ts';
import type { Journal } from '../journal.ts';
import type { Fleet } from '../system/fleet.ts';
import type { Instance } from '../system/instance.ts';
import type { Backup } from '../system/store.ts';

/** Injects a fault and resolves when it has ended. */
export type Fault = (context: FaultContext) => Promise<void>;

export interface RecordedBackup extends Backup {
  readonly takenMs: number;
  /** Drained instances, as `<name>/<id>`. */
  readonly drained: readonly string[];
}

/**
 * Duration ranges: shorter than a lease TTL, about one TTL, and longer than the window in which expiries are grouped.
 */
const DURATIONS_MS = [
  [500, 8_000],
  [8_000, 30_000],
  [30_000, 150_000],
] as const;
const LOCK_RETRY_MS = 500;

export class FaultContext {
  readonly fleet: Fleet;
  readonly checker: Checker;
  readonly prng: Prng;
  readonly backups: RecordedBackup[] = [];
  readonly journal: Journal;
  readonly #endSignal: AbortSignal;
  readonly #lockedTargets = new Set<object>();

  /** Aborting `endSignal` ends all faults early. */
  constructor(fleet: Fleet, checker: Checker, prng: Prng, journal: Journal, endSignal: AbortSignal) {
    this.fleet = fleet;
    this.checker = checker;
    this.prng = prng;
    this.journal = journal;
    this.#endSignal = endSignal;
  }

  /** Must be called after every change to the ground truth. */
  note(text: string): void {
    this.journal.note('FAULT', text);
    this.checker.check();
  }

  /**
   * Runs an operator command once the store is serving, and keeps the store up meanwhile so that the outcome is
   * certain.
   */
  operate(command: (client: Client) => Promise<unknown>): Promise<void> {
    return this.withLock(this.fleet.store, () => this.fleet.operate(command));
  }

  pick<T>(items: readonly T[]): T {
    return items[this.prng.int(items.length)]!;
  }

  /** Returns one, some or all of the items. */
  pickSome<T>(items: readonly T[]): T[] {
    const first = this.pick(items);
    const share = this.pick([0, 0.5, 1]);
    return items.filter((item) => item === first || this.prng.float() < share);
  }

  /** Returns one, some or all instances of a service, excluding unused spares. */
  pickInstances(): Instance[] {
    const { instances, spareHost } = this.fleet;
    const inUse = instances.filter((instance) => !instance.isDeregistered || !spareHost.instances.includes(instance));
    const { name } = this.pick(inUse);
    return this.pickSome(inUse.filter((instance) => instance.name === name));
  }

  /** Waits for a random duration. */
  wait([minMs, maxMs]: readonly [number, number] = this.pick(DURATIONS_MS)): Promise<void> {
    return sleep(minMs + this.prng.int(maxMs - minMs), this.#endSignal);
  }

  /** Runs `work` unless another fault is using `target`. */
  async runIfUnlocked(target: object, work: () => Promise<void>): Promise<void> {
    if (!this.#lockedTargets.has(target)) await this.withLock(target, work);
  }

  async withLock(target: object, work: () => Promise<void>): Promise<void> {
    while (this.#lockedTargets.has(target)) await sleep(LOCK_RETRY_MS);
    this.#lockedTargets.add(target);
    await work();
    this.#lockedTargets.delete(target);
  }
}

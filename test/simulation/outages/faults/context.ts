/** What faults work with. */
import type { Client } from '../../../../client/etcd/client.ts';
import type { Prng } from '../../../../core/util/prng.ts';
import { sleep } from '../../../../lib/host/wait.ts';
import type { Checker } from '../checks/checker.ts';
import type { Journal } from '../journal.ts';
import type { Fleet } from '../system/fleet.ts';
import type { Instance } from '../system/instance.ts';
import type { Backup } from '../system/store.ts';

/** Injects a fault, and resolves when it is over. */
export type Fault = (context: FaultContext) => Promise<void>;

export interface TakenBackup extends Backup {
  readonly takenMs: number;
  /** By `<name>/<id>`. */
  readonly drained: readonly string[];
}

/** Shorter than a lease, about as long as a lease, and longer than the window in which expiries count together. */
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
  readonly backups: TakenBackup[] = [];
  readonly journal: Journal;
  readonly #ending: AbortSignal;
  readonly #locked = new Set<object>();

  /** `ending` cuts all faults short. */
  constructor(fleet: Fleet, checker: Checker, prng: Prng, journal: Journal, ending: AbortSignal) {
    this.fleet = fleet;
    this.checker = checker;
    this.prng = prng;
    this.journal = journal;
    this.#ending = ending;
  }

  /** Must be called after each change of the truth. */
  note(text: string): void {
    this.journal.note('FAULT', text);
    this.checker.check();
  }

  /** Waits until the store is serving, and keeps it so, because the outcome of a command must be certain. */
  operate(command: (client: Client) => Promise<unknown>): Promise<void> {
    return this.whenFree(this.fleet.store, () => this.fleet.operate(command));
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

  /** Returns one, some or all instances of a service, apart from the spares that are not in use. */
  pickInstances(): Instance[] {
    const { instances, spareHost } = this.fleet;
    const inUse = instances.filter((instance) => !instance.isDeregistered || !spareHost.instances.includes(instance));
    const { name } = this.pick(inUse);
    return this.pickSome(inUse.filter((instance) => instance.name === name));
  }

  /** Waits for a random time. */
  wait([minMs, maxMs]: readonly [number, number] = this.pick(DURATIONS_MS)): Promise<void> {
    return sleep(minMs + this.prng.int(maxMs - minMs), this.#ending);
  }

  /** Runs `work` unless another fault is using `target`. */
  async ifFree(target: object, work: () => Promise<void>): Promise<void> {
    if (!this.#locked.has(target)) await this.whenFree(target, work);
  }

  async whenFree(target: object, work: () => Promise<void>): Promise<void> {
    while (this.#locked.has(target)) await sleep(LOCK_RETRY_MS);
    this.#locked.add(target);
    await work();
    this.#locked.delete(target);
  }
}

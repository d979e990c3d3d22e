/** What faults work with. */
import type { Prng } from '../../../core/util/prng.ts';
import { sleep } from '../../../lib/host/wait.ts';
import type { Checker } from '../checks/checker.ts';
import type { Journal } from '../journal.ts';
import type { Fleet } from '../system/fleet.ts';
import type { Instance } from '../system/instance.ts';
import type { Backup } from '../system/store.ts';

/** Injects a fault, and resolves when it is over. */
export type Fault = (context: FaultContext) => Promise<void>;

export interface TakenBackup extends Backup {
  readonly takenMs: number;
  readonly drained: readonly Instance[];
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
  readonly #journal: Journal;
  readonly #ending: AbortSignal;
  readonly #locked = new Set<object>();

  /** `ending` cuts all faults short. */
  constructor(fleet: Fleet, checker: Checker, prng: Prng, journal: Journal, ending: AbortSignal) {
    this.fleet = fleet;
    this.checker = checker;
    this.prng = prng;
    this.#journal = journal;
    this.#ending = ending;
  }

  /** Must be called after each change of the truth. */
  note(text: string): void {
    this.#journal.note('FAULT', text);
    this.checker.check();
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

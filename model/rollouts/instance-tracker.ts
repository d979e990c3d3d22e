/** Tracks instances across `--wait` polls, because a report that disappears is not a confirmation. */
import type { Subscriber } from '../releases/subscribers.ts';
import type { RolloutTally } from './completion.ts';
import { DEFAULT_POLICY } from './policy.ts';

/** Longer than the reporting delay. */
const REJECTION_GRACE_MS = 3_000;

export class InstanceTracker {
  /** The instances that stopped reporting before they were updated. They may have been stopped on purpose. */
  readonly lost = new Set<string>();
  #pendingInstances: readonly string[] = [];
  #rejection: { readonly instance: string | undefined; readonly sinceMs: number } = { instance: undefined, sinceMs: 0 };
  /**
   * By instance name: the processes of instances that restart immediately, and since when they have run the new
   * release.
   */
  readonly #restartedInstances = new Map<string, { readonly processes: readonly string[]; readonly sinceMs: number }>();

  /** Returns the name of an instance that restarted immediately and then exited, if any. */
  observe({ pending, names }: RolloutTally, subscribers: readonly Subscriber[], nowMs: number): string | undefined {
    for (const name of this.#pendingInstances) if (!names.has(name)) this.lost.add(name);
    for (const name of names) this.lost.delete(name);
    this.#pendingInstances = pending;
    const processes = new Set(subscribers.flatMap(({ reporters }) => reporters.map(({ process }) => process)));
    for (const { name, reporters } of subscribers) {
      const immediate = reporters.filter(({ restartsAtOnce }) => restartsAtOnce).map(({ process }) => process);
      if (immediate.length > 0 && names.has(name) && !this.#restartedInstances.has(name))
        this.#restartedInstances.set(name, { processes: immediate, sinceMs: nowMs });
    }
    for (const name of pending) {
      const known = this.#restartedInstances.get(name);
      if (known !== undefined) this.#restartedInstances.set(name, { ...known, sinceMs: nowMs });
    }
    return [...this.#restartedInstances].find(
      ([, known]) => !known.processes.every((process) => processes.has(process)),
    )?.[0];
  }

  /**
   * An instance that takes turns clears its rejection shortly after it succeeds, so only a persistent rejection counts.
   */
  isRejectionPersistent({ completion }: RolloutTally, nowMs: number): boolean {
    const instance = completion.kind === 'rejected' ? completion.instance : undefined;
    if (instance !== this.#rejection.instance) this.#rejection = { instance, sinceMs: nowMs };
    return nowMs - this.#rejection.sinceMs >= REJECTION_GRACE_MS;
  }

  /** Whether the instances that restart immediately have survived for as long as a turn would have observed them. */
  areRestartsStable(nowMs: number): boolean {
    return [...this.#restartedInstances.values()].every(
      ({ sinceMs }) => nowMs - sinceMs >= DEFAULT_POLICY.minHealthyMs,
    );
  }
}

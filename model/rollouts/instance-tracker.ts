/** Tracks instances across `--wait` polls, because a report that disappears is not a confirmation. */
import type { Subscriber } from '../releases/subscribers.ts';
import type { Completion, RolloutTally } from './completion.ts';
import { DEFAULT_POLICY, RECONNECT_GRACE_MS } from './policy.ts';
import { ABANDONED_REASON } from './records.ts';

/** Longer than the reporting delay. */
const REJECTION_GRACE_MS = 3_000;

export class InstanceTracker {
  /** The instances that stopped reporting before they were updated. They may have been stopped on purpose. */
  readonly lost = new Set<string>();
  #pendingInstances: readonly string[] = [];
  /** Undefined during an outage. */
  #reconnectedMs: number | undefined = Number.NEGATIVE_INFINITY;
  #failure: { readonly id: string; readonly finalMs: number } | undefined;
  /**
   * By instance name: the processes of instances that restart immediately, and since when they have run the new
   * release.
   */
  readonly #restartedInstances = new Map<string, { readonly processes: readonly string[]; readonly sinceMs: number }>();

  noteOutage(): void {
    this.#reconnectedMs = undefined;
  }

  /**
   * Must be called after every successful poll. Reports may have expired during an outage, so their absence means nothing
   * while this returns true. The grace period starts with that poll, because the outage may have lasted until then.
   */
  areInstancesReconnecting(nowMs: number): boolean {
    this.#reconnectedMs ??= nowMs;
    return nowMs < this.#reconnectedMs + RECONNECT_GRACE_MS;
  }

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

  /** Whether `completion` is a failure that an instance that takes turns may still retract. */
  isFailureProvisional({ completion }: RolloutTally, nowMs: number): boolean {
    const failure = findRetractableFailure(completion);
    if (failure?.id !== this.#failure?.id)
      this.#failure = failure && { id: failure.id, finalMs: nowMs + failure.graceMs };
    return this.#failure !== undefined && nowMs < this.#failure.finalMs;
  }

  /** Whether the instances that restart immediately have survived for as long as a turn would have observed them. */
  areRestartsStable(nowMs: number): boolean {
    return [...this.#restartedInstances.values()].every(
      ({ sinceMs }) => nowMs - sinceMs >= DEFAULT_POLICY.minHealthyMs,
    );
  }
}

/** An instance clears its rejection shortly after it succeeds, and reclaims its turn when it reconnects. */
function findRetractableFailure(completion: Completion): { id: string; graceMs: number } | undefined {
  if (completion.kind === 'rejected') return { id: `rejected:${completion.instance}`, graceMs: REJECTION_GRACE_MS };
  if (completion.kind !== 'halted' || completion.halt.reason !== ABANDONED_REASON) return undefined;
  return { id: `abandoned:${completion.halt.instance}`, graceMs: RECONNECT_GRACE_MS };
}

/** Follows the instances across the polls of `--wait`, because a report that disappears confirms nothing. */
import type { Subscriber } from '../releases/subscribers.ts';
import type { Tally } from './completion.ts';
import { DEFAULT_POLICY } from './policy.ts';

/** Longer than the delay of a report. */
const REJECTION_MS = 3_000;

export class Attendance {
  /** The instances that stopped reporting before they were updated. They may have been stopped on purpose. */
  readonly lost = new Set<string>();
  #pending: readonly string[] = [];
  #rejection: { readonly instance: string | undefined; readonly sinceMs: number } = { instance: undefined, sinceMs: 0 };
  /** By name: the processes of the instances that restart at once, and since when they have run the new release. */
  readonly #restarted = new Map<string, { readonly processes: readonly string[]; readonly sinceMs: number }>();

  /** Returns the name of an instance that has restarted at once and then exited. */
  observe({ pending, names }: Tally, subscribers: readonly Subscriber[], nowMs: number): string | undefined {
    for (const name of this.#pending) if (!names.has(name)) this.lost.add(name);
    for (const name of names) this.lost.delete(name);
    this.#pending = pending;
    const processes = new Set(subscribers.flatMap(({ reporters }) => reporters.map(({ process }) => process)));
    for (const { name, reporters } of subscribers) {
      const own = reporters.filter(({ restartsAtOnce }) => restartsAtOnce).map(({ process }) => process);
      if (own.length > 0 && names.has(name) && !this.#restarted.has(name))
        this.#restarted.set(name, { processes: own, sinceMs: nowMs });
    }
    for (const name of pending) {
      const known = this.#restarted.get(name);
      if (known !== undefined) this.#restarted.set(name, { ...known, sinceMs: nowMs });
    }
    return [...this.#restarted].find(([, known]) => !known.processes.every((process) => processes.has(process)))?.[0];
  }

  /** A paced instance withdraws a rejection a moment after it has succeeded, so only a lasting one counts. */
  isLasting({ completion }: Tally, nowMs: number): boolean {
    const instance = completion.kind === 'rejected' ? completion.instance : undefined;
    if (instance !== this.#rejection.instance) this.#rejection = { instance, sinceMs: nowMs };
    return nowMs - this.#rejection.sinceMs >= REJECTION_MS;
  }

  /** Whether the instances that restart at once have outlasted the time that a turn would have given them to fail. */
  areStable(nowMs: number): boolean {
    return [...this.#restarted.values()].every(({ sinceMs }) => nowMs - sinceMs >= DEFAULT_POLICY.minHealthyMs);
  }
}

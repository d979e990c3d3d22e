/**
 * Tracks held instances across `--wait` polls. An agent can register an instance again before its application has
 * reconnected, so the end of a hold confirms nothing.
 */

/** Longer than an application's longest delay between connection attempts. */
export const RECONNECT_GRACE_MS = 30_000;

export interface HeldObservation {
  readonly held: readonly string[];
  /** Instances that are registered, but do not report under their ID. */
  readonly silent: readonly string[];
}

export class HeldTracker {
  /** For each instance that has been held or has reported, when it was first seen registered again. */
  readonly #returnedMs = new Map<string, number | undefined>();

  /** Must be called on every poll, because a hold can begin and end between two calls of {@link observe}. */
  noteReporting(names: Iterable<string>): void {
    for (const name of names) this.#returnedMs.set(name, undefined);
  }

  /** `lost` instances have not reported under their ID since their hold, perhaps because they use another name. */
  observe({ held, silent }: HeldObservation, nowMs: number): Record<'pending' | 'lost', string[]> {
    const [pending, lost]: [string[], string[]] = [[...held], []];
    for (const id of held) this.#returnedMs.set(id, undefined);
    for (const id of silent.filter((each) => this.#returnedMs.has(each))) {
      const sinceMs = this.#returnedMs.get(id) ?? nowMs;
      this.#returnedMs.set(id, sinceMs);
      (nowMs - sinceMs < RECONNECT_GRACE_MS ? pending : lost).push(id);
    }
    return { pending, lost };
  }
}

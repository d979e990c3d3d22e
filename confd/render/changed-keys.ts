/** Collects key changes that a target does not reflect yet. */
import { CHANGED_KEYS_MAX } from '../events.ts';

export interface KeyChanges {
  readonly keys: readonly string[];
  /** Time of the first change, in Unix milliseconds. */
  readonly changedAtMs: number | undefined;
}

export class ChangedKeys {
  readonly #keys = new Set<string>();
  #changedAtMs: number | undefined;

  /** Identifies the collected keys. */
  get trigger(): string {
    return [...this.#keys].join();
  }

  add({ keys, changedAtMs = Infinity }: KeyChanges): void {
    for (const key of keys) if (this.#keys.size < CHANGED_KEYS_MAX) this.#keys.add(key);
    const earliest = Math.min(changedAtMs, this.#changedAtMs ?? Infinity);
    this.#changedAtMs = earliest === Infinity ? undefined : earliest;
  }

  /** Returns and clears the collected changes. */
  take(): KeyChanges {
    const changes = { keys: [...this.#keys], changedAtMs: this.#changedAtMs };
    this.#keys.clear();
    this.#changedAtMs = undefined;
    return changes;
  }
}

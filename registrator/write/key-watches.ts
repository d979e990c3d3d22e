/** Watches the agent's desired keys to detect immediately when another writer deletes or overwrites them. */
import type { Registry, StoredKey } from './registries/registry.ts';

/**
 * Each key has its own watch, because a prefix watch would send every change in the fleet to every agent. Keys beyond
 * this limit are only checked periodically.
 */
export const WATCHED_KEYS_MAX = 1_000;
/** Limits the write rate if another client keeps overwriting a key. */
export const REPAIR_INTERVAL_MS = 500;

/** If `value` is omitted, only deletion of the key is detected. */
type DesiredKeys = ReadonlyMap<string, { readonly value?: string }>;

export class KeyWatches {
  readonly #registry: Pick<Registry, 'watch'>;
  readonly #isOwnLease: (lease: bigint) => boolean;
  readonly #onDrift: () => void;
  readonly #watches = new Map<string, AbortController>();
  #desired: DesiredKeys = new Map();
  #timer: NodeJS.Timeout | undefined;
  #lastRepairMs = Number.NEGATIVE_INFINITY;

  /** `onDrift` is called when the store may no longer match the desired keys. */
  constructor(registry: Pick<Registry, 'watch'>, isOwnLease: (lease: bigint) => boolean, onDrift: () => void) {
    this.#registry = registry;
    this.#isOwnLease = isOwnLease;
    this.#onDrift = onDrift;
  }

  /** Must be called before the keys are read or written. Also replaces watches that have ended. */
  update(desired: DesiredKeys): void {
    this.#desired = desired;
    for (const [key, stop] of this.#watches) {
      if (desired.has(key)) continue;
      stop.abort();
      this.#watches.delete(key);
    }
    for (const key of desired.keys()) {
      if (this.#watches.size === WATCHED_KEYS_MAX || this.#registry.watch === undefined) break;
      if (!this.#watches.has(key)) void this.#watch(key);
    }
  }

  close(): void {
    this.update(new Map());
    clearTimeout(this.#timer);
  }

  async #watch(key: string): Promise<void> {
    if (this.#registry.watch === undefined) return;
    const stop = new AbortController();
    this.#watches.set(key, stop);
    const end = await this.#registry.watch(key, stop.signal, (found) => {
      if (!this.#matchesDesired(key, found)) this.#scheduleRepair();
    });
    if (stop.signal.aborted) return;
    this.#watches.delete(key);
    if (end === 'interrupted') this.#scheduleRepair();
  }

  #matchesDesired(key: string, found: StoredKey | undefined): boolean {
    const value = this.#desired.get(key)?.value;
    return found !== undefined && (value === undefined || (this.#isOwnLease(found.lease) && found.value === value));
  }

  #scheduleRepair(): void {
    const delayMs = Math.max(this.#lastRepairMs + REPAIR_INTERVAL_MS - performance.now(), 0);
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#lastRepairMs = performance.now();
      this.#onDrift();
    }, delayMs);
  }
}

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
type Wanted = ReadonlyMap<string, { readonly value?: string }>;

export class KeyWatches {
  readonly #registry: Pick<Registry, 'watch'>;
  readonly #isOwnLease: (lease: bigint) => boolean;
  readonly #onDoubt: () => void;
  readonly #watches = new Map<string, AbortController>();
  #wanted: Wanted = new Map();
  #timer: NodeJS.Timeout | undefined;
  #lastDoubtMs = Number.NEGATIVE_INFINITY;

  /** `onDrift` is called when the store may no longer match the desired keys. */
  constructor(registry: Pick<Registry, 'watch'>, isOwnLease: (lease: bigint) => boolean, onDoubt: () => void) {
    this.#registry = registry;
    this.#isOwnLease = isOwnLease;
    this.#onDoubt = onDoubt;
  }

  /** Must be called before the keys are read or written. Also replaces watches that have ended. */
  update(wanted: Wanted): void {
    this.#wanted = wanted;
    for (const [key, stop] of this.#watches) {
      if (wanted.has(key)) continue;
      stop.abort();
      this.#watches.delete(key);
    }
    for (const key of wanted.keys()) {
      if (this.#watches.size < WATCHED_KEYS_MAX && !this.#watches.has(key)) void this.#watch(key);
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
      if (!this.#isAsWanted(key, found)) this.#doubt();
    });
    if (stop.signal.aborted) return;
    this.#watches.delete(key);
    if (end === 'interrupted') this.#doubt();
  }

  #isAsWanted(key: string, found: StoredKey | undefined): boolean {
    const value = this.#wanted.get(key)?.value;
    return found !== undefined && (value === undefined || (this.#isOwnLease(found.lease) && found.value === value));
  }

  #doubt(): void {
    const delayMs = Math.max(this.#lastDoubtMs + REPAIR_INTERVAL_MS - performance.now(), 0);
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#lastDoubtMs = performance.now();
      this.#onDoubt();
    }, delayMs);
  }
}

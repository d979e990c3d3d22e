/** Lets each stage between the sources and the store process only the keys that have changed since its last run. */

/** A reader that falls further behind processes every key. */
export const TRACKED_CHANGES_MAX = 4_096;

/** Maps each changed key to its previous value, which is undefined for a new key. */
export type PreviousValues<Value> = ReadonlyMap<string, Value | undefined>;

/** Values are compared by identity, and must not be modified. */
export class TrackedMap<Value extends object> extends Map<string, Value> {
  /** The latest changes, oldest first. */
  readonly #log: (readonly [key: string, previous: Value | undefined])[] = [];
  #version = 0;

  /** The number of changes so far. */
  get version(): number {
    return this.#version;
  }

  override set(key: string, value: Value): this {
    if (this.get(key) !== value) this.#record(key);
    return super.set(key, value);
  }

  override delete(key: string): boolean {
    if (this.has(key)) this.#record(key);
    return super.delete(key);
  }

  override clear(): void {
    this.replaceAll(new Map());
  }

  replaceAll(values: ReadonlyMap<string, Value>): void {
    for (const key of this.keys()) if (!values.has(key)) this.delete(key);
    for (const [key, value] of values) this.set(key, value);
  }

  /** Returns undefined if the log no longer reaches back to `version`. */
  listChangesSince(version: number): PreviousValues<Value> | undefined {
    const start = this.#log.length - (this.#version - version);
    if (start < 0) return undefined;
    const changes = new Map<string, Value | undefined>();
    for (const [key, previous] of this.#log.slice(start)) if (!changes.has(key)) changes.set(key, previous);
    return changes;
  }

  #record(key: string): void {
    if (this.#log.length === TRACKED_CHANGES_MAX) this.#log.splice(0, TRACKED_CHANGES_MAX / 2);
    this.#log.push([key, this.get(key)]);
    this.#version++;
  }
}

/** One reader's position in a {@link TrackedMap}. */
export class ChangeCursor<Value extends object> {
  #map: TrackedMap<Value> | undefined;
  #version = 0;

  /** Whether the next {@link advance} is certain to return undefined. */
  get isReset(): boolean {
    return this.#map === undefined;
  }

  /**
   * Returns the changes since the previous call. Returns undefined if any key may have changed, which is always the
   * case for an ordinary map.
   */
  advance(map: ReadonlyMap<string, Value>): PreviousValues<Value> | undefined {
    const changes = map === this.#map ? this.#map.listChangesSince(this.#version) : undefined;
    this.#map = map instanceof TrackedMap ? map : undefined;
    this.#version = this.#map?.version ?? 0;
    return changes;
  }

  reset(): void {
    this.#map = undefined;
  }
}

/** Returns the part of `map` that has changed, or all of it if the changes are unknown. */
export function pickChanged<Value>(
  map: ReadonlyMap<string, Value>,
  changes: PreviousValues<unknown> | undefined,
): ReadonlyMap<string, Value> {
  if (changes === undefined) return map;
  const picked = new Map<string, Value>();
  for (const key of changes.keys()) {
    const value = map.get(key);
    if (value !== undefined) picked.set(key, value);
  }
  return picked;
}

/** Lists the keys to revisit in `derived`, a map that has the same keys as `source` or some of them. */
export function listKeysToUpdate(
  source: ReadonlyMap<string, unknown>,
  derived: ReadonlyMap<string, unknown>,
  changes: PreviousValues<unknown> | undefined,
): Iterable<string> {
  return changes?.keys() ?? [...source.keys(), ...[...derived.keys()].filter((key) => !source.has(key))];
}

/**
 * Keeps the instances of a service for a while if over half of them disappear together, or the last one does. The cause is then often not
 * theirs: all leases end when the agents cannot reach the store. Instances that were draining are gone on purpose.
 */
import { isUsable } from '../../model/services/catalog.ts';
import type { Instance } from '../../model/services/instance.ts';

/** An instance that can be used. */
export interface KnownInstance extends Instance {
  /** The store no longer lists it, and it is kept because many others have disappeared with it. */
  readonly held?: true;
}

/** Fewer instances often stop together on purpose, as in a restart. */
const HELD_MIN = 3;

export class VanishGuard {
  readonly #keepMs: number;
  /** The instances that were last `up`, by id. */
  #up = new Map<string, Instance>();
  /** Those that have disappeared since, and when. */
  readonly #gone = new Map<string, { instance: Instance; atMs: number }>();

  constructor(keepMs: number) {
    this.#keepMs = keepMs;
  }

  /** Returns the usable instances, given all that the store lists. */
  update(listed: readonly Instance[], nowMs: number): KnownInstance[] {
    const ids = new Set(listed.map(({ id }) => id));
    for (const [id, instance] of this.#up) if (!ids.has(id)) this.#gone.set(id, { instance, atMs: nowMs });
    for (const [id, { atMs }] of this.#gone) if (ids.has(id) || nowMs - atMs >= this.#keepMs) this.#gone.delete(id);
    const up = listed.filter(isUsable);
    this.#up = new Map(up.map((instance) => [instance.id, instance]));
    if (this.#gone.size <= up.length || (this.#gone.size < HELD_MIN && up.length > 0)) return up;
    return [...up, ...[...this.#gone.values()].map(({ instance }) => ({ ...instance, held: true as const }))];
  }

  /** When the next held instance must be given up; undefined if none is kept. */
  get nextMs(): number | undefined {
    const [oldest] = this.#gone.values();
    return oldest === undefined ? undefined : oldest.atMs + this.#keepMs;
  }
}

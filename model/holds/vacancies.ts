/** Held instances only fill a group up to its size before the expiry. */
import type { Instance } from '../services/instance.ts';
import { type Group, GroupCounts, isZone, listGroups } from './groups.ts';

export class Vacancies {
  readonly #sizes: GroupCounts;
  readonly #filled: GroupCounts;

  constructor(before: Iterable<Instance>, serving: readonly Instance[]) {
    this.#sizes = new GroupCounts([...before].flatMap(listGroups));
    this.#filled = new GroupCounts(serving.flatMap(listGroups));
  }

  /**
   * Returns false if the list or any of the tags is full: a replica may have taken over the tag of an old primary. A full
   * zone excludes nothing, because its new instances may replace those of another zone.
   */
  fill(instance: Instance): boolean {
    const groups = listGroups(instance);
    const fits = groups.every((group) => isZone(group) || this.#hasRoom(group));
    if (fits) this.#filled.add(groups);
    return fits;
  }

  /** Whether none of the instance's groups has room for it. */
  isDisplaced(instance: Instance): boolean {
    return !listGroups(instance).some((group) => this.#hasRoom(group));
  }

  /** An instance can have joined a group since the sizes were taken, so every group has room for one. */
  #hasRoom(group: Group): boolean {
    return this.#filled.get(group) < Math.max(this.#sizes.get(group), 1);
  }
}

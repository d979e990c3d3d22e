/** A few expired instances can be all that a tag or zone has, or all that remains when the others are drained. */
import type { Instance } from '../services/instance.ts';
import { GroupCounts, listServedGroups, WHOLE_SERVICE } from './groups.ts';

export class Shortage {
  readonly #missing: GroupCounts;
  readonly #serving: GroupCounts;

  constructor(missing: readonly Instance[], serving: readonly Instance[]) {
    this.#missing = new GroupCounts(missing.flatMap(listServedGroups));
    this.#serving = new GroupCounts(serving.flatMap(listServedGroups));
  }

  /** Whether most instances of one of its groups are missing. Without `countsAllGroups`, only the whole list counts. */
  needs(instance: Instance, countsAllGroups: boolean): boolean {
    const groups = listServedGroups(instance).filter((group) => countsAllGroups || group === WHOLE_SERVICE);
    return groups.some((group) => this.#missing.get(group) > this.#serving.get(group));
  }
}

/** A few expired instances can be all that a tag or zone has, or all that remains when the others are drained. */
import type { Instance } from '../services/instance.ts';

type Grouped = Pick<Instance, 'tags' | 'attrs' | 'weight'>;

const WHOLE_LIST = '';

/** The lists that clients commonly ask for, and in which the instance receives traffic. */
export function listGroups({ tags, attrs: { zone }, weight }: Grouped): string[] {
  if (weight === 0) return [];
  return [WHOLE_LIST, ...new Set(tags.map((tag) => `tag:${tag}`)), ...(zone === undefined ? [] : [`zone:${zone}`])];
}

export class Shortage {
  /** By group: the missing instances minus the serving ones. */
  readonly #deficits = new Map<string, number>();

  constructor(missing: readonly Grouped[], serving: readonly Grouped[]) {
    for (const group of missing.flatMap(listGroups)) this.#deficits.set(group, (this.#deficits.get(group) ?? 0) + 1);
    for (const group of serving.flatMap(listGroups)) this.#deficits.set(group, (this.#deficits.get(group) ?? 0) - 1);
  }

  /** Whether most instances of one of its groups are missing. Without `countsAllGroups`, only the whole list counts. */
  needs(instance: Grouped, countsAllGroups: boolean): boolean {
    const groups = listGroups(instance).filter((group) => countsAllGroups || group === WHOLE_LIST);
    return groups.some((group) => (this.#deficits.get(group) ?? 0) > 0);
  }
}

/** A group is a list that clients commonly ask for: the whole service, one of its tags, or one of its zones. */
import type { Instance } from '../services/instance.ts';

export type Group = typeof WHOLE_SERVICE | `tag:${string}` | `zone:${string}`;

export const WHOLE_SERVICE = 'service';

export const isZone = (group: Group): boolean => group.startsWith('zone:');

export function listGroups({ tags, attrs: { zone } }: Pick<Instance, 'tags' | 'attrs'>): Group[] {
  const groups = new Set<Group>([WHOLE_SERVICE]);
  for (const tag of tags) groups.add(`tag:${tag}`);
  if (zone !== undefined) groups.add(`zone:${zone}`);
  return [...groups];
}

/** The groups in which the instance receives traffic. */
export function listServedGroups(instance: Pick<Instance, 'tags' | 'attrs' | 'weight'>): Group[] {
  return instance.weight === 0 ? [] : listGroups(instance);
}

export class GroupCounts {
  readonly #counts = new Map<Group, number>();

  constructor(groups: readonly Group[]) {
    this.add(groups);
  }

  add(groups: readonly Group[]): void {
    for (const group of groups) this.#counts.set(group, this.get(group) + 1);
  }

  get(group: Group): number {
    return this.#counts.get(group) ?? 0;
  }
}

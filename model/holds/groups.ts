/** A group is a commonly requested set of instances: the whole service, or one of its tags, zones or routes. */
import { INSTANCE_ROUTES_MAX } from '../routes/route.ts';
import type { Instance } from '../services/instance.ts';

export type HoldGroup = typeof WHOLE_SERVICE | `tag:${string}` | `zone:${string}` | `route:${string}`;

export const WHOLE_SERVICE = 'service';

export const isZone = (group: HoldGroup): boolean => group.startsWith('zone:');

export function listGroups({
  tags,
  attrs: { zone },
  routes,
}: Pick<Instance, 'tags' | 'attrs' | 'routes'>): HoldGroup[] {
  const groups: HoldGroup[] = [WHOLE_SERVICE, ...new Set(tags.map((tag) => `tag:${tag}` as const))];
  if (routes !== undefined)
    for (const route of new Set(routes.slice(0, INSTANCE_ROUTES_MAX))) groups.push(`route:${route}`);
  return zone === undefined ? groups : [...groups, `zone:${zone}`];
}

/** The groups in which the instance receives traffic. */
export function listServedGroups(instance: Pick<Instance, 'tags' | 'attrs' | 'routes' | 'weight'>): HoldGroup[] {
  return instance.weight === 0 ? [] : listGroups(instance);
}

export function countGroups(
  groups: readonly HoldGroup[],
  counts = new Map<HoldGroup, number>(),
): Map<HoldGroup, number> {
  for (const group of groups) counts.set(group, (counts.get(group) ?? 0) + 1);
  return counts;
}

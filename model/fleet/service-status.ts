/** One service as operators see it. */
import { compareNames, groupBy } from './group.ts';
import { buildInstanceStatus, type InstanceHold, type InstanceState, type InstanceStatus } from './instance-status.ts';
import type { InstancePart } from './records.ts';

/** Instances that an unreachable node had, and of which only the number is known. */
export interface LostInstances {
  readonly node: string;
  readonly count: number;
}

export interface ServiceStatus {
  readonly name: string;
  /** Sorted by ID. */
  readonly instances: readonly InstanceStatus[];
  readonly lost: readonly LostInstances[];
  readonly healthy: number;
  /** Includes the lost instances. */
  readonly total: number;
}

/** `parts` and `holds`, which are by ID, belong to the service `name`. */
export function buildInstances(
  name: string,
  parts: readonly InstancePart[],
  holds: ReadonlyMap<string, readonly InstanceHold[]> = new Map(),
): InstanceStatus[] {
  const byId = groupBy(parts, ({ id }) => id);
  for (const id of holds.keys()) if (!byId.has(id)) byId.set(id, []);
  return [...byId]
    .flatMap(([id, own]) => buildInstanceStatus({ name, id }, own, holds.get(id)) ?? [])
    .sort((a, b) => compareNames(a.id, b.id));
}

export function buildServiceStatus(
  name: string,
  instances: readonly InstanceStatus[],
  lost: readonly LostInstances[] = [],
): ServiceStatus {
  const healthy = instances.filter(({ state }) => state === 'up').length;
  return { name, instances, lost, healthy, total: lost.reduce((sum, { count }) => sum + count, instances.length) };
}

const PHRASES: readonly (readonly [InstanceState, string])[] = [
  ['failing', 'unhealthy'],
  ['held', 'held'],
  ['expired', 'expired'],
  ['invalid', 'invalid'],
  ['starting', 'starting'],
  ['draining', 'draining'],
  ['maintenance', 'in maintenance'],
];

/** Returns `healthy`, or a summary such as `1 unhealthy, 2 in maintenance`. */
export function summarizeService({ instances, healthy, total }: ServiceStatus): string {
  if (total === 0) return 'no instances';
  if (healthy === total) return 'healthy';
  const byState = groupBy(instances, ({ state }) => state);
  const counts = PHRASES.map(([state, phrase]) => [byState.get(state)?.length ?? 0, phrase] as const);
  return [...counts, [total - instances.length, 'unreachable'] as const]
    .flatMap(([count, phrase]) => (count === 0 ? [] : `${count} ${phrase}`))
    .join(', ');
}

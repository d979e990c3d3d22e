/** The operator's view of a service. */

import { compareNames, groupBy } from '../grouping.ts';
import { isFormerId } from '../services/former-id.ts';
import {
  buildInstanceStatus,
  type InstanceHold,
  type InstanceState,
  type InstanceStatus,
  isUnchecked,
} from './instance-status.ts';
import type { InstancePart } from './records.ts';

/** Instances lost with an unreachable node. Only their count is known. */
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
  /** The nodes whose renderers reference the service by name. */
  readonly usedBy: readonly string[];
}

/** `parts` and `holds` belong to the service `name`. `holds` is keyed by instance ID. */
export function buildInstances(
  name: string,
  parts: readonly InstancePart[],
  holds: ReadonlyMap<string, readonly InstanceHold[]> = new Map(),
): InstanceStatus[] {
  const byId = groupBy(parts, ({ id }) => id);
  for (const id of holds.keys()) if (!byId.has(id)) byId.set(id, []);
  return [...byId]
    .flatMap(([id, instanceParts]) => buildInstanceStatus({ name, id }, instanceParts, holds.get(id)) ?? [])
    .sort((a, b) => compareNames(a.id, b.id));
}

export function buildServiceStatus(
  name: string,
  instances: readonly InstanceStatus[],
  lost: readonly LostInstances[] = [],
  usedBy: readonly string[] = [],
): ServiceStatus {
  const healthy = instances.filter(({ state }) => state === 'up').length;
  return {
    name,
    instances,
    lost,
    usedBy,
    healthy,
    total: lost.reduce((sum, { count }) => sum + count, withoutFormerIds(instances).length),
  };
}

/** An override under a former ID is listed so that it can be removed, but it does not count as another instance. */
function withoutFormerIds(all: readonly InstanceStatus[]): InstanceStatus[] {
  const withdrawn = all.flatMap(({ instance, isInUse }) => (instance?.consul && !isInUse ? instance : []));
  return all.filter(({ id, keys }) => keys.length > 0 || !withdrawn.some((instance) => isFormerId(instance, id)));
}

/** Whether load balancers that use weights have nowhere to send traffic, although instances are in use. */
export function hasOnlyZeroWeights(instances: readonly Pick<InstanceStatus, 'isInUse' | 'weight'>[]): boolean {
  const inUse = instances.filter(({ isInUse }) => isInUse);
  return inUse.length > 0 && inUse.every(({ weight }) => weight === 0);
}

const STATE_PHRASES: readonly (readonly [InstanceState | 'crashed', string])[] = [
  ['crashed', 'crashed'],
  ['failing', 'unhealthy'],
  ['held', 'held'],
  ['expired', 'expired'],
  ['invalid', 'invalid'],
  ['starting', 'starting'],
  ['draining', 'draining'],
  ['maintenance', 'in maintenance'],
];

/** Like {@link summarizeService}, but never calls unchecked instances healthy. */
export function describeService(service: ServiceStatus): string {
  const summary = summarizeService(service);
  const count = service.instances.filter(isUnchecked).length;
  if (count === 0) return summary;
  if (summary !== 'healthy') return `${summary}, ${count} unchecked`;
  return count === service.total ? 'unchecked' : `${count} unchecked`;
}

/** Returns `healthy`, or a summary such as `1 unhealthy, 2 in maintenance`. */
export function summarizeService({ instances: listed, total }: ServiceStatus): string {
  const instances = withoutFormerIds(listed);
  if (total === 0) return 'no instances';
  const byState = groupBy(instances, ({ state, hasCrashed }) =>
    state === 'failing' && hasCrashed ? 'crashed' : state,
  );
  const phrases = STATE_PHRASES.flatMap(([state, phrase]) => {
    const lost = state === 'expired' ? total - instances.length : 0;
    const count = (byState.get(state)?.length ?? 0) + lost;
    return count === 0 ? [] : `${count} ${phrase}`;
  });
  if (hasOnlyZeroWeights(instances)) phrases.push('no traffic (all weights are 0)');
  return phrases.join(', ') || 'healthy';
}

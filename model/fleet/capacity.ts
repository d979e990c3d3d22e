/** Determines which instances keep a service available when an operator drains others. */
import { formatRouteKey, parseDeclaredRoutes } from '../routes/route.ts';
import type { InstanceStatus } from './instance-status.ts';

type Instances = readonly InstanceStatus[];
type Targets = readonly Pick<InstanceStatus, 'id'>[];

/** An override counts even before the agent has applied it. */
const receivesTraffic = ({ state, isInUse, weight, override, drainedNodes }: InstanceStatus): boolean =>
  (isInUse || state === 'held') &&
  override.state === undefined &&
  drainedNodes === undefined &&
  weight !== 0 &&
  override.weight !== 0;

const isServing = (instance: InstanceStatus): boolean => instance.state === 'up' && receivesTraffic(instance);

function omitTargets(instances: Instances, targets: Targets): InstanceStatus[] {
  const ids = new Set(targets.map(({ id }) => id));
  return instances.filter(({ id }) => !ids.has(id));
}

/** The healthy instances of one service that still receive traffic without `targets`. */
export const listRemainingHealthy = (instances: Instances, targets: Targets): InstanceStatus[] =>
  omitTargets(instances.filter(isServing), targets);

/**
 * The instances that a service depends on: the healthy ones or, if it has none, those that receive traffic regardless,
 * such as held ones. A held instance may be dead, so it is no substitute for a healthy one.
 */
function listRelied(instances: Instances): InstanceStatus[] {
  return instances.filter(instances.some(isServing) ? isServing : receivesTraffic);
}

/** An instance that keeps the service available without `targets`. */
export const findSurvivor = (instances: Instances, targets: Targets): InstanceStatus | undefined =>
  omitTargets(listRelied(instances), targets)[0];

export const removesLastServing = (instances: Instances, targets: Targets): boolean =>
  instances.some(receivesTraffic) && findSurvivor(instances, targets) === undefined;

/** The routes that none of the remaining instances declares, as after a deploy with a missing or misspelled label. */
export function listAbandonedRoutes(instances: Instances, targets: Targets): string[] {
  const listRoutes = (some: Instances): Set<string> =>
    new Set(some.flatMap(({ instance }) => parseDeclaredRoutes(instance?.routes).routes.map(formatRouteKey)));
  const relied = listRelied(instances);
  const remaining = omitTargets(relied, targets);
  // Without its record, an instance may declare any route.
  if (remaining.some(({ instance }) => instance === undefined)) return [];
  return [...listRoutes(relied).difference(listRoutes(remaining))].sort();
}

/** Determines which instances keep a service available when an operator drains others. */
import type { InstanceStatus } from './instance-status.ts';

type Instances = readonly InstanceStatus[];
type Targets = readonly Pick<InstanceStatus, 'id'>[];

/** An override counts even before the agent has applied it. */
const isServing = ({ state, weight, override }: InstanceStatus): boolean =>
  state === 'up' && override.state === undefined && weight !== 0 && override.weight !== 0;

/** The healthy instances of one service that still receive traffic without `targets`. */
export function listRemainingHealthy(instances: Instances, targets: Targets): InstanceStatus[] {
  const ids = new Set(targets.map(({ id }) => id));
  return instances.filter((instance) => isServing(instance) && !ids.has(instance.id));
}

export const removesLastHealthy = (instances: Instances, targets: Targets): boolean =>
  instances.some(isServing) && listRemainingHealthy(instances, targets).length === 0;

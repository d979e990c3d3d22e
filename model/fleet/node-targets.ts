/** Selects the instances that the drain or the resume of a node changes. Shared by rosterctl and the console. */
import { groupBy } from '../grouping.ts';
import { parseObjectOrEmpty } from '../json.ts';
import { DRAINS_PREFIX } from '../services/drain-record.ts';
import { listNodeNames } from '../services/node-drain.ts';
import type { TargetInstance } from '../services/override-plan.ts';
import type { Fleet } from './fleet.ts';
import type { InstanceStatus } from './instance-status.ts';

export interface NodeSelection {
  readonly instances: InstanceStatus[];
  /** If several Kubernetes clusters have a node of this name, their qualified names. Otherwise empty. */
  readonly alternatives: string[];
}

/** `name` is a node, a Kubernetes cluster, or `<cluster>/<node>`. */
export function selectNodeInstances(all: readonly InstanceStatus[], name: string): NodeSelection {
  const instances = all.filter(({ node, cluster }) => listNodeNames(node, cluster).includes(name));
  const qualified = new Set(
    instances.flatMap(({ node, cluster }) => (cluster && node === name ? `${cluster}/${node}` : [])),
  );
  return { instances, alternatives: qualified.size < 2 ? [] : [...qualified] };
}

/** Returns the services for which the node's running agents report more instances than the fleet contains. */
export function findUnlistedServices({ nodes, services }: Fleet, name: string): string[] {
  const processes = nodes.find((node) => node.name === name)?.processes ?? [];
  const reported = processes.flatMap(({ state, services }) => (state === 'alive' ? Object.entries(services) : []));
  return [...groupBy(reported, ([service]) => service)].flatMap(([service, counts]) => {
    const { instances = [] } = services.find((each) => each.name === service) ?? {};
    // A drained instance with a custom ID and no document has no known node, so assume that it is on this node.
    const listed = instances.filter(({ node, override }) =>
      node === undefined ? override.state !== undefined : node === name,
    );
    return listed.length < counts.reduce((sum, [, number]) => sum + number, 0) ? service : [];
  });
}

export interface NodeResume {
  readonly targets: TargetInstance[];
  /** A Kubernetes node can also be drained as part of its cluster, or under its qualified name. That drain stays. */
  readonly otherDrain: string | undefined;
}

/** `instances` are the node's. The drain `records` also cover instances whose node no other key shows. */
export function selectNodeResume(
  name: string,
  instances: readonly InstanceStatus[],
  records: readonly { readonly key: string; readonly text: string }[],
): NodeResume {
  const recorded = records.flatMap(({ key, text }): TargetInstance[] => {
    const [service = '', id = ''] = key.slice(DRAINS_PREFIX.length).split('/');
    return parseObjectOrEmpty(text).node === name ? [{ name: service, id, node: name }] : [];
  });
  const findOtherDrain = ({ drainedNodes }: TargetInstance) => drainedNodes?.find((each) => each !== name);
  const drained = instances.filter(
    ({ override, state, drainedNodes }) => override.state !== undefined || (drainedNodes && state === 'draining'),
  );
  const targets = new Map([...recorded, ...drained].map((target) => [`${target.name}/${target.id}`, target]));
  return {
    targets: [...targets.values()]
      .filter((target) => findOtherDrain(target) === undefined)
      .map(({ name, id, node }) => ({ name, id, node })),
    otherDrain: instances.map(findOtherDrain).find(Boolean),
  };
}

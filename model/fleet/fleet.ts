/** The services and nodes that a set of keys describes. The command line and the console both show this. */
import { append, compareNames } from './group.ts';
import type { InstanceHold, InstanceStatus } from './instance-status.ts';
import { buildNodeStatus, isRegistered, type NodeStatus, readProcesses } from './node-status.ts';
import { type FleetRecord, type InstancePart, isInstancePart, type NodePart } from './records.ts';
import { buildInstances, buildServiceStatus, type LostInstances, type ServiceStatus } from './service-status.ts';

export interface Fleet {
  /** Sorted by name, like `nodes`. Includes services without a healthy instance. */
  readonly services: readonly ServiceStatus[];
  readonly nodes: readonly NodeStatus[];
}

/** A live view passes a `build` that reuses the instances of unchanged services. */
export function buildFleet(records: Iterable<FleetRecord>, build = buildInstances): Fleet {
  const serviceParts = new Map<string, InstancePart[]>();
  const nodeParts = new Map<string, NodePart[]>();
  for (const record of records) {
    if (isInstancePart(record)) append(serviceParts, record.name, record);
    else append(nodeParts, record.node, record);
  }
  const holds = collectHolds(nodeParts);
  const instances = new Map<string, readonly InstanceStatus[]>();
  for (const name of new Set([...serviceParts.keys(), ...holds.keys()])) {
    const built = build(name, serviceParts.get(name) ?? [], holds.get(name));
    if (built.length > 0) instances.set(name, built);
  }
  const nodes = buildNodes(nodeParts, instances.values());
  const lost = new Map<string, LostInstances[]>();
  for (const node of nodes) for (const [name, count] of node.lost) append(lost, name, { node: node.name, count });
  const services = [...new Set([...instances.keys(), ...lost.keys()])]
    .sort(compareNames)
    .map((name) => buildServiceStatus(name, instances.get(name) ?? [], lost.get(name)));
  return { services, nodes };
}

/** By service and ID. */
function collectHolds(nodeParts: ReadonlyMap<string, readonly NodePart[]>): Map<string, Map<string, InstanceHold[]>> {
  const services = new Map<string, Map<string, InstanceHold[]>>();
  for (const [node, parts] of nodeParts) {
    const holds = readProcesses(parts).flatMap((process) => (process.state === 'alive' ? process.holds : []));
    for (const { service, instances, since } of holds) {
      const byId = services.get(service) ?? new Map<string, InstanceHold[]>();
      services.set(service, byId);
      for (const id of instances) append(byId, id, { node, since });
    }
  }
  return services;
}

function buildNodes(
  parts: ReadonlyMap<string, readonly NodePart[]>,
  services: Iterable<readonly InstanceStatus[]>,
): NodeStatus[] {
  const names = new Set(parts.keys());
  const byNode = new Map<string, InstanceStatus[]>();
  for (const instances of services) {
    for (const instance of instances) {
      if (instance.node === undefined) continue;
      append(byNode, instance.node, instance);
      if (isRegistered(instance)) names.add(instance.node);
    }
  }
  return [...names]
    .sort(compareNames)
    .map((name) => buildNodeStatus(name, parts.get(name) ?? [], byNode.get(name) ?? []));
}

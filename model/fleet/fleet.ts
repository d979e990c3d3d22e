/** The services and nodes described by a set of keys. Shown by both the CLI and the console. */
import { append, compareNames } from '../grouping.ts';
import { parseExecNode } from '../services/hold-marker.ts';
import { applyNodeDrains, type InstanceHold, type InstanceStatus } from './instance-status.ts';
import { listReferencedServices } from './named-services.ts';
import { EVERY_SERVICE } from './node-record.ts';
import { buildNodeStatus, buildProcessStatuses, isRegistered, type NodeStatus } from './node-status.ts';
import { type FleetRecord, type InstancePart, isInstancePart, type NodePart } from './records.ts';
import { buildInstances, buildServiceStatus, type LostInstances, type ServiceStatus } from './service-status.ts';

export interface Fleet {
  /** Sorted by name, like `nodes`. Includes services with no instances if a renderer references them by name. */
  readonly services: readonly ServiceStatus[];
  readonly nodes: readonly NodeStatus[];
}

/** A live view passes a `build` that reuses the instances of unchanged services. */
export function buildFleet(records: Iterable<FleetRecord>, build = buildInstances): Fleet {
  const serviceParts = new Map<string, InstancePart[]>();
  const nodeParts = new Map<string, NodePart[]>();
  const drained = new Set<string>();
  for (const record of records) {
    if (record.kind === 'drain') drained.add(record.node);
    if (isInstancePart(record)) append(serviceParts, record.name, record);
    else append(nodeParts, record.node, record);
  }
  const holds = collectHolds(nodeParts);
  const instances = new Map<string, readonly InstanceStatus[]>();
  for (const name of new Set([...serviceParts.keys(), ...holds.keys()])) {
    const parts = dropSupersededMarkers(serviceParts.get(name) ?? [], nodeParts, holds.get(name));
    const built = build(name, parts, holds.get(name));
    const marked = drained.size === 0 ? built : built.map((instance) => applyNodeDrains(instance, drained));
    if (built.length > 0) instances.set(name, marked.every((each, at) => each === built[at]) ? built : marked);
  }
  const nodes = buildNodes(nodeParts, instances.values());
  const lost = new Map<string, LostInstances[]>();
  for (const node of nodes) for (const [name, count] of node.lost) append(lost, name, { node: node.name, count });
  const consumers = collectConsumers(nodeParts);
  // With `--prefix /services/prod`, a template reads the directory `prod`, which is not a service.
  for (const name of serviceParts.keys()) if (name.includes('/')) consumers.delete(name.slice(0, name.indexOf('/')));
  const services = [...new Set([...instances.keys(), ...lost.keys(), ...consumers.keys()])]
    .sort(compareNames)
    .map((name) => buildServiceStatus(name, instances.get(name) ?? [], lost.get(name), consumers.get(name)));
  return { services, nodes };
}

/**
 * The successor of a killed `exec` takes over its node record, but not the marker of an instance with a different ID.
 * Such a marker therefore indicates an expiry only while the node has an unreachable process with that service.
 */
function dropSupersededMarkers(
  parts: readonly InstancePart[],
  nodeParts: ReadonlyMap<string, readonly NodePart[]>,
  holds: ReadonlyMap<string, unknown> | undefined,
): InstancePart[] {
  const described = new Set(parts.flatMap(({ kind, id }) => (kind === 'marker' ? [] : id)));
  return parts.filter((part) => {
    if (part.kind !== 'marker' || described.has(part.id) || holds?.has(part.id)) return true;
    const node = parseExecNode(part.writer, `${part.name}/${part.id}`);
    if (node === undefined) return true;
    return buildProcessStatuses(nodeParts.get(node) ?? []).some(
      ({ state, services }) => state === 'unreachable' && Object.hasOwn(services, part.name),
    );
  });
}

/** Maps each service to the nodes whose renderers reference it by name. */
function collectConsumers(nodeParts: ReadonlyMap<string, readonly NodePart[]>): Map<string, string[]> {
  const consumers = new Map<string, string[]>();
  for (const [node, parts] of nodeParts) {
    const names = new Set([
      ...buildProcessStatuses(parts).flatMap(({ state, uses }) => (state === 'alive' ? uses : [])),
      ...parts.flatMap((part) => (part.kind === 'file' && part.record ? listReferencedServices(part.record) : [])),
    ]);
    names.delete(EVERY_SERVICE);
    for (const name of names) append(consumers, name, node);
  }
  return consumers;
}

/** Groups holds by service and instance ID. */
function collectHolds(nodeParts: ReadonlyMap<string, readonly NodePart[]>): Map<string, Map<string, InstanceHold[]>> {
  const services = new Map<string, Map<string, InstanceHold[]>>();
  for (const [node, parts] of nodeParts) {
    const holds = buildProcessStatuses(parts).flatMap((process) => (process.state === 'alive' ? process.holds : []));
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

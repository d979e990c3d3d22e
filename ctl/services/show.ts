/** service list and service get. */
import { type InstanceStatus, STATE_LABELS } from '../../model/fleet/instance-status.ts';
import { type LostInstances, type ServiceStatus, summarizeService } from '../../model/fleet/service-status.ts';
import type { Context } from '../context.ts';
import { type Column, printColumns, printText } from '../output/columns.ts';
import { addHistory } from './history.ts';
import { findService, type PrefixFlags, readFleet, type Scope } from './read-fleet.ts';
import { checkNames, count, formatAge, isJson } from './wording.ts';

const SERVICE_COLUMNS: readonly Column<ServiceStatus>[] = [
  { title: 'SERVICE', cell: ({ name }) => name },
  { title: 'HEALTHY', cell: ({ healthy, total }) => `${healthy}/${total}` },
  { title: 'STATUS', cell: summarizeService },
];

const INSTANCE_COLUMNS: readonly Column<InstanceStatus>[] = [
  { title: 'ID', cell: ({ id }) => id },
  { title: 'NODE', cell: ({ node }) => node, isOptional: true },
  { title: 'ADDRESS', cell: ({ address }) => address, isOptional: true },
  { title: 'ZONE', cell: ({ zone }) => zone, isOptional: true },
  { title: 'WEIGHT', cell: ({ weight }) => weight, isOptional: true },
  { title: 'STATE', cell: ({ state }) => STATE_LABELS[state] },
  { title: 'SINCE', cell: ({ since }) => since && formatAge((Date.now() - since) / 1_000), isOptional: true },
  { title: 'TAGS', cell: ({ tags }) => tags.join(','), isOptional: true },
  { title: 'DETAIL', cell: ({ detail }) => detail },
];

/** Everything that is known about the instances of one service. */
export function serviceScope(name: string, { prefix }: PrefixFlags): Scope {
  checkNames(name);
  return { prefix, services: [name], required: ['instances'], optional: ['failures', 'overrides', 'markers', 'nodes'] };
}

export async function listServices(context: Context, { prefix }: PrefixFlags): Promise<void> {
  const json = isJson(context);
  // Node records count the expired instances, so the markers, one for each instance, need not be read.
  const { services } = await readFleet(context, {
    prefix,
    required: ['instances'],
    optional: ['failures', 'overrides', 'nodes'],
  });
  if (json) context.print(JSON.stringify(services.map(serviceJson)));
  else if (services.length === 0) context.print('No services are registered.');
  else printColumns(context, SERVICE_COLUMNS, services);
}

export async function getService(context: Context, name: string, flags: PrefixFlags): Promise<void> {
  const json = isJson(context);
  const view = await readFleet(context, serviceScope(name, flags));
  const service = await findService(context, view, name, flags);
  const instances = await addHistory(context, view, service.instances);
  if (json) {
    context.print(JSON.stringify({ ...serviceJson(service), instances: instances.map(instanceJson) }));
    return;
  }
  if (instances.length > 0) printColumns(context, INSTANCE_COLUMNS, instances);
  for (const lost of service.lost) printText(context, describeLost(lost));
}

export const describeLost = (lost: LostInstances): string =>
  `Node ${lost.node} is unreachable and had ${count(lost.count, 'unlisted instance')}.`;

export function serviceJson(service: ServiceStatus): object {
  const { name, healthy, total, lost } = service;
  return { name, healthy, total, status: summarizeService(service), lost };
}

export function instanceJson(status: InstanceStatus): object {
  const { id, node, address, zone, weight, tags, attrs, state, isInUse, since, detail, override, heldBy } = status;
  const time = since === undefined ? undefined : new Date(since).toISOString();
  return {
    id,
    node,
    address,
    zone,
    weight,
    tags,
    attrs,
    state: STATE_LABELS[state],
    inUse: isInUse,
    since: time,
    detail,
    override,
    heldBy,
  };
}

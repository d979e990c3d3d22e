/** The `service list` and `service get` commands. */
import { formatState, type InstanceStatus, isUnchecked, STATE_LABELS } from '../../../model/fleet/instance-status.ts';
import {
  buildServiceStatus,
  describeService,
  type LostInstances,
  type ServiceStatus,
  summarizeService,
} from '../../../model/fleet/service-status.ts';
import type { Context } from '../../context/context.ts';
import { type Column, printColumns, printText } from '../../output/columns.ts';
import { checkNames, formatAge, formatNameList, formatQuantity, isJson, quote } from './format.ts';
import { addHistory } from './history.ts';
import {
  type FleetReadScope,
  findService,
  type PrefixFlags,
  readFleet,
  resolveLayoutRoots,
  wasRead,
} from './read-fleet.ts';
import { readServiceRoutes } from './read-routes.ts';
import { printRoutes, routeToJson } from './route-table.ts';

export interface ShowFlags extends PrefixFlags {
  readonly tag?: string;
}

const SERVICE_COLUMNS: readonly Column<ServiceStatus>[] = [
  { title: 'SERVICE', cell: ({ name }) => name },
  { title: 'HEALTHY', cell: ({ healthy, total }) => `${healthy}/${total}` },
  { title: 'STATUS', cell: describeService },
  { title: 'TAGS', cell: (service) => listTags(service).join(','), isOptional: true },
];

const INSTANCE_COLUMNS: readonly Column<InstanceStatus>[] = [
  { title: 'ID', cell: ({ id }) => id },
  { title: 'NODE', cell: ({ node }) => node, isOptional: true },
  { title: 'ADDRESS', cell: ({ address }) => address, isOptional: true },
  { title: 'ZONE', cell: ({ zone }) => zone, isOptional: true },
  { title: 'WEIGHT', cell: ({ weight }) => weight, isOptional: true },
  { title: 'STATE', cell: formatState },
  { title: 'SINCE', cell: ({ since }) => since && formatAge((Date.now() - since) / 1_000), isOptional: true },
  { title: 'TAGS', cell: ({ tags }) => tags.join(','), isOptional: true },
  { title: 'DETAIL', cell: ({ detail }) => detail },
];

const listTags = ({ instances }: ServiceStatus): string[] => [...new Set(instances.flatMap(({ tags }) => tags))].sort();

/** Drops lost instances when filtering, because their tags are unknown. */
function filterByTag(service: ServiceStatus, tag: string | undefined): ServiceStatus {
  if (tag === undefined) return service;
  const instances = service.instances.filter(({ tags }) => tags.includes(tag));
  return buildServiceStatus(service.name, instances, [], service.usedBy);
}

/** Every command that shows health reads the same sources as the console, so their results are consistent. */
export const STATUS_SOURCES = ['failures', 'overrides', 'markers', 'nodes', 'files'] as const;

/** Builds a scope that covers every source for one service. */
export function buildServiceScope(name: string, { prefix }: PrefixFlags): FleetReadScope {
  checkNames(name);
  return { prefix, services: [name], required: ['instances'], optional: STATUS_SOURCES };
}

export async function listServices(context: Context, { prefix, tag }: ShowFlags): Promise<void> {
  const json = isJson(context);
  const view = await readFleet(context, { prefix, required: ['instances'], optional: STATUS_SOURCES });
  const services = view.services
    .map((service) => filterByTag(service, tag))
    .filter(({ total }) => tag === undefined || total > 0);
  if (json) context.print(JSON.stringify(services.map(serviceToJson)));
  else if (services.length > 0) printColumns(context, SERVICE_COLUMNS, services);
  else {
    const kind = resolveLayoutRoots({ prefix }).some((root) => wasRead(view, root)) ? '' : 'readable ';
    context.print(
      tag === undefined ? `No ${kind}services are registered.` : `No ${kind}instances have the tag ${quote(tag)}.`,
    );
  }
}

export async function getService(context: Context, name: string, flags: ShowFlags): Promise<void> {
  const json = isJson(context);
  const view = await readFleet(context, buildServiceScope(name, flags));
  const found = await findService(context, view, name, flags);
  const service = filterByTag(found, flags.tag);
  const instances = await addHistory(context, view, service.instances);
  // Renderers read only the default layouts.
  const routes = flags.prefix === undefined ? await readServiceRoutes(context, view, name) : [];
  if (json) {
    const routing = routes.length > 0 && { routes: routes.map(routeToJson) };
    context.print(JSON.stringify({ ...serviceToJson(service), instances: instances.map(instanceToJson), ...routing }));
    return;
  }
  if (instances.length > 0) printColumns(context, INSTANCE_COLUMNS, instances);
  else if (found.total === 0) printText(context, describeMissingService(found));
  else if (flags.tag !== undefined) printText(context, `${name} has no instances with the tag ${quote(flags.tag)}.`);
  for (const lost of service.lost) printText(context, describeLostInstances(lost));
  if (routes.length === 0) return;
  context.print('');
  printRoutes(context, routes);
}

export const describeMissingService = ({ name, usedBy }: ServiceStatus): string =>
  `${name} has no instances, but templates on ${formatNameList(usedBy)} use it. Start the application, or correct the name.`;

export const describeLostInstances = (lost: LostInstances): string =>
  `Node ${lost.node} is unreachable and had ${formatQuantity(lost.count, 'unlisted instance')}.`;

export function serviceToJson(service: ServiceStatus): object {
  const { name, healthy, total, lost, usedBy } = service;
  return { name, healthy, total, status: summarizeService(service), tags: listTags(service), lost, usedBy };
}

export function instanceToJson(status: InstanceStatus): object {
  const { id, node, address, zone, weight, tags, attrs, state, isInUse, since, detail, override, heldBy } = status;
  const time = since === undefined ? undefined : new Date(since).toISOString();
  return {
    id,
    node,
    container: status.instance?.container,
    address,
    zone,
    weight,
    tags,
    attrs,
    state: STATE_LABELS[state],
    unchecked: isUnchecked(status) || undefined,
    inUse: isInUse,
    since: time,
    detail,
    override,
    heldBy,
  };
}

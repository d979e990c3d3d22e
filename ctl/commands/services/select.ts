/** Selects a command's target instances by ID, `--node` or `--all`. */
import { shell } from '../../../core/util/shell-words.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { DRAINS_PREFIX, ENDED_DRAIN_RECORD } from '../../../model/services/drain-record.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { readRecords } from '../../queries/read-records.ts';
import { checkNames, createNotFoundError, formatNameList, quote } from './format.ts';
import { type FleetView, findService, type PrefixFlags, readFleet } from './read-fleet.ts';

export interface SelectFlags extends PrefixFlags {
  readonly node?: string;
  readonly all?: boolean;
}

interface Selection {
  readonly service: ServiceStatus;
  readonly targets: readonly InstanceStatus[];
}

export async function selectInstances(
  context: Context,
  name: string,
  ids: readonly string[],
  flags: SelectFlags,
): Promise<Selection> {
  return selectInView(context, await readCandidates(context, name, ids, flags), name, ids, flags);
}

/**
 * Like {@link selectInstances}, but also accepts the `endedIds`, whose drains have ended and which no instance has.
 * There is no `selection` if those are the only IDs.
 */
export async function selectForResume(
  context: Context,
  name: string,
  ids: readonly string[],
  flags: SelectFlags,
): Promise<{ selection?: Selection; endedIds: readonly string[] }> {
  const view = await readCandidates(context, name, ids, flags);
  const known = new Set(view.services.flatMap(({ instances }) => instances.map(({ id }) => id)));
  const missing = new Set(ids.filter((id) => !known.has(id)));
  const prefix = `${DRAINS_PREFIX}${name}/`;
  const toEndedId = (key: string, text: string): string[] =>
    text === ENDED_DRAIN_RECORD && missing.has(key.slice(prefix.length)) ? [key.slice(prefix.length)] : [];
  const endedIds = missing.size === 0 ? [] : (await readRecords(context, prefix, toEndedId)).flat();
  const others = ids.filter((id) => !endedIds.includes(id));
  if (endedIds.length > 0 && others.length === 0) return { endedIds };
  return { selection: await selectInView(context, view, name, others, flags), endedIds };
}

async function readCandidates(
  context: Context,
  name: string,
  ids: readonly string[],
  { node, all, prefix }: SelectFlags,
): Promise<FleetView> {
  checkNames(name, ...ids);
  if ([ids.length > 0, node !== undefined, all].filter(Boolean).length !== 1) {
    throw new CommandError('select instances with exactly one of: IDs, --node or --all', Exit.BAD_ARGUMENTS);
  }
  return readFleet(context, {
    prefix,
    services: [name],
    required: ['instances', 'overrides'],
    optional: ['failures', 'markers', 'nodes'],
  });
}

async function selectInView(
  context: Context,
  view: FleetView,
  name: string,
  ids: readonly string[],
  flags: SelectFlags,
): Promise<Selection> {
  const { node } = flags;
  const service = await findService(context, view, name, flags);
  if (ids.length > 0) return { service, targets: [...new Set(ids)].map((id) => findInstance(service, id)) };
  const selected = node === undefined ? service.instances : selectOnNode(service.instances, node);
  if (selected.length > 0) return { service, targets: selected };
  if (node === undefined) throw new CommandError(`service ${quote(name)} has no instances`);
  const nodes = service.instances.flatMap((instance) => instance.node ?? []);
  throw createNotFoundError(
    `service ${quote(name)} has no instance on node ${quote(node)}`,
    node,
    nodes,
    shell`service get ${[name]}`,
  );
}

/** `name` is a node, a Kubernetes cluster, or `<cluster>/<node>`. */
export function selectOnNode(instances: readonly InstanceStatus[], name: string): InstanceStatus[] {
  const selected = instances.filter(
    ({ node, cluster }) => node === name || (cluster !== undefined && [cluster, `${cluster}/${node}`].includes(name)),
  );
  const qualified = new Set(
    selected.flatMap(({ node, cluster }) => (cluster && node === name ? `${cluster}/${node}` : [])),
  );
  if (qualified.size < 2) return selected;
  throw new CommandError(
    `several clusters have a node ${quote(name)}; specify one of ${formatNameList([...qualified])}`,
  );
}

export function findInstance({ name, instances }: ServiceStatus, id: string): InstanceStatus {
  const found = instances.find((instance) => instance.id === id);
  if (found !== undefined) return found;
  const ids = instances.map((instance) => instance.id);
  throw createNotFoundError(
    `service ${quote(name)} has no instance ${quote(id)}`,
    id,
    ids,
    shell`service get ${[name]}`,
  );
}

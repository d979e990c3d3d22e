/** Selects a command's target instances by ID, container, `--node` or `--all`. */
import { shell } from '../../../core/util/shell-words.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { selectNodeInstances } from '../../../model/fleet/node-targets.ts';
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { parseObjectOrEmpty } from '../../../model/json.ts';
import { DRAINS_PREFIX, ENDED_DRAIN_RECORD } from '../../../model/services/drain-record.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { readRecords } from '../../queries/read-records.ts';
import { checkNames, createNotFoundError, formatNameList, quote } from './format.ts';
import { isContainerId, matchOnOneNode } from './match.ts';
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
 * There is no `selection` if those are the only IDs. A stopped container's ID is looked up in the drain records.
 */
export async function selectForResume(
  context: Context,
  name: string,
  ids: readonly string[],
  flags: SelectFlags,
): Promise<{ selection?: Selection; endedIds: readonly string[] }> {
  const view = await readCandidates(context, name, ids, flags);
  const instances = view.services.flatMap((service) => service.instances);
  const known = new Set(instances.map(({ id }) => id));
  const missing = new Set(ids.filter((id) => !known.has(id)));
  const prefix = `${DRAINS_PREFIX}${name}/`;
  const toDrain = (key: string, text: string) => ({ id: key.slice(prefix.length), text });
  const drains = missing.size === 0 ? [] : await readRecords(context, prefix, toDrain);
  const endedIds = drains.filter(({ id, text }) => text === ENDED_DRAIN_RECORD && missing.has(id)).map(({ id }) => id);
  const resolveContainerId = (word: string): string[] => {
    const drained = drains.filter(
      ({ id, text }) => known.has(id) && isContainerId(word, parseObjectOrEmpty(text).container),
    );
    const isRegistered = instances.some(({ instance }) => isContainerId(word, instance?.container));
    return known.has(word) || isRegistered || drained.length === 0 ? [word] : drained.map(({ id }) => id);
  };
  const others = ids.filter((id) => !endedIds.includes(id)).flatMap(resolveContainerId);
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
  if ((ids.length > 0 || node !== undefined) === Boolean(all)) {
    throw new CommandError(
      'select instances with exactly one of: IDs or container names, --node or --all',
      Exit.BAD_ARGUMENTS,
    );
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
  const selected = node === undefined ? service.instances : selectOnNode(service.instances, node);
  const findTargets = (word: string): InstanceStatus[] => {
    const matches = matchOnOneNode(view, selected, word);
    if (matches.length === 0) throw createNoInstanceError({ name, instances: selected }, word, node);
    return matches;
  };
  if (ids.length > 0) return { service, targets: [...new Set(ids.flatMap(findTargets))] };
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
  const { instances: selected, alternatives } = selectNodeInstances(instances, name);
  if (alternatives.length === 0) return selected;
  throw new CommandError(`several clusters have a node ${quote(name)}; specify one of ${formatNameList(alternatives)}`);
}

/** `word` is an instance ID, or a container's name or ID. */
export function createNoInstanceError(
  { name, instances }: Pick<ServiceStatus, 'name' | 'instances'>,
  word: string,
  node?: string,
): CommandError {
  return createNotFoundError(
    `service ${quote(name)} has no instance ${quote(word)}${node === undefined ? '' : ` on node ${quote(node)}`}`,
    word,
    instances.map(({ id }) => id),
    shell`service get ${[name]}`,
  );
}

/** Selects a command's target instances by ID, `--node` or `--all`. */
import { shell } from '../../../core/util/shell-words.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { checkNames, createNotFoundError, formatNameList, quote } from './format.ts';
import { findService, type PrefixFlags, readFleet } from './read-fleet.ts';

export interface SelectFlags extends PrefixFlags {
  readonly node?: string;
  readonly all?: boolean;
}

export async function selectInstances(
  context: Context,
  name: string,
  ids: readonly string[],
  flags: SelectFlags,
): Promise<{ service: ServiceStatus; targets: readonly InstanceStatus[] }> {
  const { node, all, prefix } = flags;
  checkNames(name, ...ids);
  if ([ids.length > 0, node !== undefined, all].filter(Boolean).length !== 1) {
    throw new CommandError('select instances with exactly one of: IDs, --node or --all', Exit.BAD_ARGUMENTS);
  }
  const view = await readFleet(context, {
    prefix,
    services: [name],
    required: ['instances', 'overrides'],
    optional: ['failures', 'markers', 'nodes'],
  });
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

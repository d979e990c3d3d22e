/** Finds the instances that an argument refers to: an instance ID, or the name or ID of a container. */
import { decodeText } from '../../../client/kv/key.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { readContainerName } from '../../../model/services/instance.ts';
import { CommandError } from '../../context/context.ts';
import { formatNameList, quote } from './format.ts';
import type { FleetView } from './read-fleet.ts';

/** The length of the IDs that `docker ps` prints. A shorter prefix could match a container on another host. */
const CONTAINER_ID_LENGTH_MIN = 12;

export const isContainerId = (word: string, container: unknown): boolean =>
  word.length >= CONTAINER_ID_LENGTH_MIN && typeof container === 'string' && container.startsWith(word);

/** An instance ID takes precedence. A container has one instance for each registered port and address. */
export function matchInstances(view: FleetView, instances: readonly InstanceStatus[], word: string): InstanceStatus[] {
  const exact = instances.find(({ id }) => id === word);
  if (exact !== undefined) return [exact];
  const values = new Map(
    view.records.flatMap((part) => (part.kind === 'instance' ? [[part.key, part.pair.value]] : [])),
  );
  return instances.filter(({ id, keys, instance }) => {
    const records = keys.map((key) => decodeText(values.get(key)!));
    return isContainerId(word, instance?.container) || readContainerName(id, records) === word;
  });
}

/** Like {@link matchInstances}, but throws if several nodes have such a container, as is usual with Compose. */
export function matchOnOneNode(view: FleetView, instances: readonly InstanceStatus[], word: string): InstanceStatus[] {
  const matches = matchInstances(view, instances, word);
  const nodes = [...new Set(matches.map(({ node }) => node ?? 'an unknown node'))];
  if (nodes.length < 2) return matches;
  const error = new CommandError(`several nodes have a container ${quote(word)}: ${formatNameList(nodes)}`);
  error.hint = 'select one of them with --node';
  throw error;
}

import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { groupBy } from '../../../model/grouping.ts';

type Labeled = Pick<InstanceStatus, 'id' | 'node' | 'address'>;

const findPlace = ({ node, address, id }: Labeled): string => node ?? address ?? id;

/** Cached per list, because a service can have thousands of instances. */
const byPlace = new WeakMap<readonly Labeled[], Map<string, Labeled[]>>();

/** Names an instance by its node or address, or by its ID if `all` has another instance there. */
export function getInstanceLabel(instance: Labeled, all: readonly Labeled[]): string {
  if (!byPlace.has(all)) byPlace.set(all, groupBy(all, findPlace));
  const place = findPlace(instance);
  return (byPlace.get(all)!.get(place)?.length ?? 0) > 1 ? instance.id : place;
}

/** What every render needs from a service's list, computed once per change of that list. */
import { compareText, sortText } from '../../lib/text/go-path.ts';
import type { InstanceList } from '../../model/holds/instance-list.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';

export interface ListIndex {
  /** Sorted by ID. */
  readonly registered: readonly CatalogInstance[];
  /** The tags of the registered instances, sorted. */
  readonly tags: readonly string[];
}

const indexes = new WeakMap<InstanceList, ListIndex & { readonly version: number }>();

export const compareById = (a: CatalogInstance, b: CatalogInstance): number => compareText(a.id, b.id);

export function collectTags(instances: readonly CatalogInstance[]): string[] {
  const tags = new Set<string>();
  for (const instance of instances) for (const tag of instance.tags) tags.add(tag);
  return sortText([...tags]);
}

/** The list must have no missing instances. */
export function getListIndex(list: InstanceList): ListIndex {
  let index = indexes.get(list);
  if (index?.version !== list.version) {
    const registered = list.select().toSorted(compareById);
    index = { version: list.version, registered, tags: collectTags(registered) };
    indexes.set(list, index);
  }
  return index;
}

/**
 * A probe shows only that something is listening at an address. An instance whose address now belongs to another
 * instance is therefore *superseded*: it is not held, and any existing hold ends. This index covers all of a reader's
 * services.
 */
import { isUsable } from '../services/catalog.ts';
import { formatEndpoint, type Instance } from '../services/instance.ts';
import { listServedGroups } from './groups.ts';
import type { InstanceList } from './instance-list.ts';
import type { StoredRegistration, TrackedInstance } from './tracked-instance.ts';

export const formatAddress = (instance: Instance): string => `${instance.protocol}/${formatEndpoint(instance)}`;

type Entry = readonly [TrackedInstance, InstanceList];

export class AddressIndex {
  /** Most addresses have one instance, for which a map would take several times the memory. */
  readonly #byAddress = new Map<string, Entry | Map<TrackedInstance, InstanceList>>();

  add(list: InstanceList, tracked: TrackedInstance): void {
    const address = formatAddress(tracked.instance);
    const found = this.#byAddress.get(address);
    if (found instanceof Map) found.set(tracked, list);
    else this.#byAddress.set(address, found === undefined ? [tracked, list] : new Map([found, [tracked, list]]));
  }

  delete(tracked: TrackedInstance, indexed: Instance): void {
    const address = formatAddress(indexed);
    const found = this.#byAddress.get(address);
    const isEmpty = found instanceof Map ? found.delete(tracked) && found.size === 0 : found?.[0] === tracked;
    if (isEmpty) this.#byAddress.delete(address);
  }

  #list(address: string): Iterable<Entry> {
    const found = this.#byAddress.get(address);
    return found instanceof Map ? found : found === undefined ? [] : [found];
  }

  /** Finds the instances that previously used a new registration's address under a different lease. */
  *findPredecessors({ instance, lease, created }: StoredRegistration): Iterable<[TrackedInstance, InstanceList]> {
    if (instance.port === 0) return;
    for (const [other, list] of this.#list(formatAddress(instance))) {
      const isSame = other.instance.name === instance.name && other.instance.id === instance.id;
      if (isSame || other.record.lease === lease) continue;
      // Revisions cannot be compared across a restore, which only a missing instance can predate.
      if (other.isMissing || other.record.modified < created) yield [other, list];
    }
  }

  /** A renamed host or cluster registers its addresses twice. Holding one copy would undo a drain of the other. */
  *findDuplicates(list: InstanceList, changed: Iterable<TrackedInstance>, nowMs: number): Iterable<TrackedInstance> {
    if (!list.hasMissing) return;
    const instances = Array.from(changed, ({ instance }) => instance).filter(({ port }) => port !== 0);
    for (const address of new Set(instances.map(formatAddress))) {
      const copies = [...this.#list(address)].flatMap(([tracked, owner]) => (owner === list ? tracked : []));
      const registered = copies.filter(({ isMissing }) => !isMissing);
      yield* copies.filter((copy) => copy.isMissing && registered.some((other) => isReplacement(other, copy, nowMs)));
    }
  }
}

/** Whether the agent of `other` now covers the address of `missing`, in every group that `missing` belonged to. */
function isReplacement(other: TrackedInstance, missing: TrackedInstance, nowMs: number): boolean {
  if (other.record.lease === missing.record.lease) return false;
  if (other.isFromDisk || other.isOnProbation || other.isSuperseded(nowMs)) return false;
  // `other` may be about to expire in the same outage.
  if (isUsable(other.instance) && (other.mark?.state !== 'present' || other.mark.fixedMs === 0)) return false;
  const groups = listServedGroups(other.instance);
  return listServedGroups(missing.instance).every((group) => groups.includes(group));
}

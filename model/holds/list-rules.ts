/**
 * Rules that compare a service's missing instances with the rest. All are pure functions, applied by `InstanceList`.
 *
 * `serving` is the set of registered, healthy instances. `baseline` is the set that was serving before the current
 * outage, including instances that have since expired. A group is the whole service, a tag or a zone.
 */
import type { Instance } from '../services/instance.ts';
import { countGroups, type HoldGroup, isZone, listGroups, listServedGroups, WHOLE_SERVICE } from './groups.ts';
import type { TrackedInstance } from './tracked-instance.ts';

/**
 * Expiries from one outage are up to a third of a TTL apart. Readers do not know the TTLs; this covers TTLs up to 30 s.
 */
export const SAME_OUTAGE_MS = 10_000;
/** Smaller groups of unmarked instances often stop together on purpose, as in a restart. */
const GUARDED_INSTANCES_MIN = 3;

type Instances = readonly Instance[];
type MissingInstances = readonly TrackedInstance[];

// Majority: a few expiries mean that hosts have died, but most of a service expiring points to the network or the store.

/**
 * True if more than half of the baseline has expired, or more instances than are still serving, since others may have
 * failed or been drained. `expired` counts held instances plus holdable instances that expired in the last minute.
 */
export function isMajority(expired: number, baseline: number, serving: number): boolean {
  return 2 * expired > baseline || expired > serving;
}

/**
 * Finds the unholdable instances that were lost just before the first expiry. They belong in the baseline, or their
 * return would displace a held instance. Instances lost later are already in the baseline.
 */
export function findUnholdableInstances(
  lostAtMs: ReadonlyMap<Instance, number>,
  expired: MissingInstances,
): Instance[] {
  const firstMs = expired.reduce((ms, { missingSinceMs }) => Math.min(ms, missingSinceMs), Number.POSITIVE_INFINITY);
  return [...lostAtMs].filter(([, ms]) => firstMs - SAME_OUTAGE_MS <= ms && ms <= firstMs).map(([lost]) => lost);
}

// Vacancies: `held` instances only fill a group up to its size in the baseline, so replacements take their places.

/** Finds the held instances that have no room in any of their groups. These are released. */
export function findDisplacedInstances(
  held: MissingInstances,
  baseline: Instances,
  serving: Instances,
): TrackedInstance[] {
  const [sizes, filled] = [countByGroup(baseline), countByGroup(serving)];
  return held.filter(
    ({ instance }) => !listGroups(instance).some((group) => hasVacancy(instance, group, sizes, filled)),
  );
}

/**
 * Selects the held instances that one list shows, given only the instances that match its filter. Each needs room in
 * the list and in all its tags, because a replica may have taken over an old primary's tag. It needs no room in its
 * zone, because new instances in one zone may replace those in another.
 */
export function fillVacancies(held: MissingInstances, baseline: Instances, serving: Instances): TrackedInstance[] {
  const [sizes, filled] = [countByGroup(baseline), countByGroup(serving)];
  return held.filter(({ instance }) => {
    const fits = listGroups(instance).every((group) => isZone(group) || hasVacancy(instance, group, sizes, filled));
    if (fits) countByGroup([instance], filled);
    return fits;
  });
}

/** Instance counts by group, for all instances and for those that receive traffic. */
type GroupCounts = Readonly<Record<'all' | 'weighted', Map<HoldGroup, number>>>;

function countByGroup(instances: Instances, counts?: GroupCounts): GroupCounts {
  return {
    all: countGroups(instances.flatMap(listGroups), counts?.all),
    weighted: countGroups(instances.flatMap(listServedGroups), counts?.weighted),
  };
}

/**
 * An instance with weight 0 cannot replace one that receives traffic. A group newer than the baseline has room for one
 * instance.
 */
function hasVacancy({ weight }: Instance, group: HoldGroup, sizes: GroupCounts, filled: GroupCounts): boolean {
  const kind = weight === 0 ? 'all' : 'weighted';
  return (filled[kind].get(group) ?? 0) < (sizes[kind].get(group) ?? 1);
}

// Reserves: a minority can be most of a tag or zone, or all that remains when the rest is drained. Weight 0 does not count.

/**
 * Finds the minority instances that outnumber the serving instances in one of their groups. A tag or zone gains
 * reserves only on an expiry; otherwise, draining a new primary would bring back the old one.
 */
export function findNeededReserves(
  minority: MissingInstances,
  serving: Instances,
  hasExpiry: boolean,
): Set<TrackedInstance> {
  const lost = countGroups(minority.flatMap(({ instance }) => listServedGroups(instance)));
  const left = countGroups(serving.flatMap(listServedGroups));
  const isNeeded = ({ instance, isReserve }: TrackedInstance): boolean =>
    listServedGroups(instance)
      .filter((group) => group === WHOLE_SERVICE || hasExpiry || isReserve)
      .some((group) => (lost.get(group) ?? 0) > (left.get(group) ?? 0));
  return new Set(minority.filter(isNeeded));
}

/** A list shows all the reserves that match its filter if they outnumber its other instances, and otherwise none. */
export function shouldShowReserves(reserves: number, others: Instances): boolean {
  return reserves > others.filter(({ weight }) => weight > 0).length;
}

// The guard: outputs that call `InstanceList.selectGuarded` also keep undecided instances for a short time, without
// probes.

export function shouldShowGuarded(undecided: number, usable: number): boolean {
  return undecided > usable && (undecided >= GUARDED_INSTANCES_MIN || usable === 0);
}

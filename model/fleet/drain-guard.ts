/** The checks before instances are taken out of service. Shared by rosterctl and the console. */
import { encodeUtf8 } from '../byte-text.ts';
import { groupBy } from '../grouping.ts';
import { formatRouteKey, parseDeclaredRoutes } from '../routes/route.ts';
import { FAILURES_PREFIX } from '../services/failure.ts';
import type { InstanceName } from '../services/instance.ts';
import { NODE_DRAINS_PREFIX } from '../services/node-drain.ts';
import { listConditionServices, requireUnchangedPrefix } from '../services/override-plan.ts';
import { OVERRIDES_PREFIX } from '../services/override.ts';
import type { RevisionCondition } from '../store.ts';
import type { RouteVerdict } from '../traffic/records.ts';
import { findSurvivor, listAbandonedRoutes, removesLastServing } from './capacity.ts';
import type { InstanceStatus } from './instance-status.ts';
import type { ServiceStatus } from './service-status.ts';

export interface Removal {
  readonly name: string;
  readonly instances: readonly InstanceStatus[];
  readonly removed: readonly InstanceName[];
}

export function groupRemovals(services: readonly ServiceStatus[], targets: readonly InstanceName[]): Removal[] {
  const byName = new Map(services.map(({ name, instances }) => [name, instances]));
  return Array.from(
    groupBy(targets, ({ name }) => name),
    ([name, removed]) => ({ name, removed, instances: byName.get(name) ?? [] }),
  );
}

/** The services that would have no serving instance left. */
export const listEmptiedServices = (removals: readonly Removal[]): string[] =>
  removals.filter(({ instances, removed }) => removesLastServing(instances, removed)).map(({ name }) => name);

/** One instance of each service that keeps it available. */
export const listSurvivors = (removals: readonly Removal[]): InstanceStatus[] =>
  removals.flatMap(({ instances, removed }) => findSurvivor(instances, removed) ?? []);

/**
 * The routes that would have no serving instance left. `verdicts` are the load balancers' for the service: a route that
 * they give to another service, or to none, loses nothing.
 */
export function listEmptiedRoutes({ instances, removed }: Removal, verdicts: readonly RouteVerdict[]): string[] {
  const byRoute = groupBy(verdicts, ({ route }) => parseDeclaredRoutes([route]).routes.map(formatRouteKey).join());
  return listAbandonedRoutes(instances, removed).filter(
    (route) => !byRoute.get(route)?.every(({ state }) => state === 'conflict' || state === 'rejected'),
  );
}

/** What is known about the keys from which the fleet was built. */
export interface FleetReading {
  readonly revision: number;
  readonly wasRead: (prefix: string) => boolean;
  readonly findModRevision: (key: string) => number;
}

/** The conditions under which the `counted` instances still serve, starting with those against a concurrent drain. */
export function listGuardConditions(
  targets: readonly InstanceName[],
  counted: readonly InstanceStatus[],
  { revision, wasRead, findModRevision }: FleetReading,
): RevisionCondition[] {
  const overrides = listConditionServices(targets)?.map((name) => `${OVERRIDES_PREFIX}${name}/`) ?? [OVERRIDES_PREFIX];
  const require = (key: string, modRevision: number): RevisionCondition => ({
    key: encodeUtf8(key),
    operator: 'equals',
    modRevision,
  });
  // A condition needs read permission on its keys.
  return [
    ...[...overrides, NODE_DRAINS_PREFIX].filter(wasRead).map((prefix) => requireUnchangedPrefix(prefix, revision)),
    ...counted.flatMap(({ name, id, keys, state }) => [
      ...keys.map((key) => require(key, findModRevision(key))),
      ...(state === 'up' && wasRead(`${FAILURES_PREFIX}${name}/`)
        ? [require(`${FAILURES_PREFIX}${name}/${id}`, 0)]
        : []),
    ]),
  ];
}

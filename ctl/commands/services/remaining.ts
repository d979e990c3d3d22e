/** Guards against removing the last serving instance of a service or route, or more instances than `--min-remaining` allows. */
import { prefixRange } from '../../../client/kv/key.ts';
import { absent, unchanged, unchangedSince } from '../../../client/kv/txn.ts';
import type { Compare } from '../../../core/wire/messages.ts';
import {
  findSurvivor,
  listAbandonedRoutes,
  listRemainingHealthy,
  removesLastServing,
} from '../../../model/fleet/capacity.ts';
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { groupBy } from '../../../model/grouping.ts';
import { formatRouteKey, parseDeclaredRoutes } from '../../../model/routes/route.ts';
import { FAILURES_PREFIX } from '../../../model/services/failure.ts';
import type { InstanceName } from '../../../model/services/instance.ts';
import { NODE_DRAINS_PREFIX } from '../../../model/services/node-drain.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { formatNameList, formatQuantity, quote } from './format.ts';
import {
  buildView,
  type FleetReadScope,
  type FleetView,
  type PrefixFlags,
  readSources,
  wasRead,
} from './read-fleet.ts';
import { readTraffic } from './read-traffic.ts';
import { listConditionServices } from './write-overrides.ts';

export interface RemainingFlags extends PrefixFlags {
  readonly minRemaining?: number;
  /** Allows the removal of a service's last serving instance. */
  readonly force?: boolean;
}

export function warnIfLastServing(context: Context, service: ServiceStatus, targets: readonly InstanceName[]): void {
  if (!removesLastServing(service.instances, targets)) return;
  context.warn(
    `Warning: no healthy instance of ${quote(service.name)} will remain in use; --min-remaining 1 prevents this`,
  );
}

/**
 * Rejects if any service in `targets` would be left with too few instances. Otherwise resolves with the transaction
 * conditions that keep the count valid, starting with those that guard against a concurrent command.
 */
export async function checkRemaining(
  context: Context,
  targets: readonly InstanceName[],
  { prefix, minRemaining = 0, force }: RemainingFlags,
): Promise<Compare[]> {
  if (targets.length === 0 || (force && minRemaining === 0)) return [];
  const services = listConditionServices(targets);
  const scope: FleetReadScope = {
    prefix,
    services,
    needsAllServices: true,
    required: ['instances', 'overrides'],
    // Only the node records show which instances are held.
    optional: ['failures', 'nodes'],
  };
  const result = await readSources(context, scope);
  const view = buildView(result, scope);
  const instancesByService = new Map(view.services.map(({ name, instances }) => [name, instances]));
  const changes = [...groupBy(targets, ({ name }) => name)].map(([name, removed]) => ({
    name,
    removed,
    instances: instancesByService.get(name) ?? [],
  }));
  const counted = changes.flatMap(({ name, instances, removed }) => {
    if (minRemaining === 0) return findSurvivor(instances, removed) ?? [];
    const remaining = listRemainingHealthy(instances, removed);
    checkMinRemaining(view, name, remaining.length, minRemaining);
    return remaining.slice(0, minRemaining);
  });
  const emptied = changes.filter(({ instances, removed }) => removesLastServing(instances, removed));
  if (emptied.length > 0)
    throw createLastInstanceError(
      'service',
      emptied.map(({ name }) => name),
    );
  const abandoned: string[] = [];
  for (const { name, instances, removed } of force ? [] : changes)
    abandoned.push(...(await omitUnserved(context, name, listAbandonedRoutes(instances, removed))));
  if (abandoned.length > 0) throw createLastInstanceError('route', abandoned);
  const pairs = new Map(
    view.records.flatMap((record) => (record.kind === 'instance' ? [[record.key, record.pair]] : [])),
  );
  const overridePrefixes = services?.map((name) => `${OVERRIDES_PREFIX}${name}/`) ?? [OVERRIDES_PREFIX];
  // A condition needs read permission on its keys.
  return [
    ...[...overridePrefixes, NODE_DRAINS_PREFIX]
      .filter((each) => wasRead(view, each))
      .map((each) => unchangedSince(prefixRange(each), result.revision)),
    ...counted.flatMap(({ name, id, keys, state }) => [
      ...keys.map((key) => unchanged(pairs.get(key)!, pairs.get(key)!.mod_revision)),
      ...(state === 'up' && wasRead(view, `${FAILURES_PREFIX}${name}/`)
        ? [absent(`${FAILURES_PREFIX}${name}/${id}`)]
        : []),
    ]),
  ];
}

/** A route that the load balancers give to another service, or to none, loses nothing. */
async function omitUnserved(context: Context, service: string, routes: readonly string[]): Promise<string[]> {
  if (routes.length === 0) return [];
  const verdicts = (await readTraffic(context, service)).verdicts.flatMap((record) => record.routes);
  const byRoute = groupBy(verdicts, ({ route }) => parseDeclaredRoutes([route]).routes.map(formatRouteKey).join());
  return routes.filter(
    (route) => !byRoute.get(route)?.every(({ state }) => state === 'conflict' || state === 'rejected'),
  );
}

function checkMinRemaining(view: FleetView, name: string, remaining: number, minRemaining: number): void {
  const unread = [OVERRIDES_PREFIX, FAILURES_PREFIX]
    .map((root) => `${root}${name}/`)
    .filter((each) => !wasRead(view, each));
  if (unread.length > 0)
    throw new CommandError(`permission denied: the user needs read permission on ${formatNameList(unread)}`);
  if (remaining >= minRemaining) return;
  throw new CommandError(
    `service ${quote(name)} would keep ${formatQuantity(remaining, 'healthy instance')}, but --min-remaining is ${minRemaining}`,
  );
}

function createLastInstanceError(kind: 'service' | 'route', names: readonly string[]): CommandError {
  const subject = `${kind}${names.length === 1 ? '' : 's'} ${formatNameList(names.map(quote))}`;
  const error = new CommandError(`${subject} would have no serving instance left`);
  error.hint = 'start or resume another instance first, or add --force to accept the outage';
  return error;
}

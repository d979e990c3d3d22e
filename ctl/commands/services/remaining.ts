/** Guards against removing the last serving instance of a service or route, or more instances than `--min-remaining` allows. */
import { listRemainingHealthy, removesLastServing } from '../../../model/fleet/capacity.ts';
import {
  groupRemovals,
  listEmptiedRoutes,
  listEmptiedServices,
  listGuardConditions,
  listSurvivors,
} from '../../../model/fleet/drain-guard.ts';
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { FAILURES_PREFIX } from '../../../model/services/failure.ts';
import type { InstanceName } from '../../../model/services/instance.ts';
import { listConditionServices } from '../../../model/services/override-plan.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import type { RevisionCondition } from '../../../model/store.ts';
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

export interface RemainingFlags extends PrefixFlags {
  readonly minRemaining?: number;
  /** Allows the removal of a service's last serving instance. */
  readonly force?: boolean;
}

/** The change would leave too few instances. */
export class LastInstanceError extends CommandError {
  override name = 'LastInstanceError';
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
): Promise<RevisionCondition[]> {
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
  const removals = groupRemovals(view.services, targets);
  const counted =
    minRemaining === 0
      ? listSurvivors(removals)
      : removals.flatMap(({ name, instances, removed }) => {
          const remaining = listRemainingHealthy(instances, removed);
          checkMinRemaining(view, name, remaining.length, minRemaining);
          return remaining.slice(0, minRemaining);
        });
  const emptied = listEmptiedServices(removals);
  if (emptied.length > 0) throw createLastInstanceError('service', emptied);
  const abandoned: string[] = [];
  for (const removal of force ? [] : removals) {
    if (listEmptiedRoutes(removal, []).length === 0) continue;
    const { verdicts } = await readTraffic(context, removal.name);
    abandoned.push(
      ...listEmptiedRoutes(
        removal,
        verdicts.flatMap(({ routes }) => routes),
      ),
    );
  }
  if (abandoned.length > 0) throw createLastInstanceError('route', abandoned);
  const modRevisions = new Map(view.records.map(({ key, pair }) => [key, pair.mod_revision]));
  return listGuardConditions(targets, counted, {
    revision: result.revision,
    wasRead: (each) => wasRead(view, each),
    findModRevision: (key) => modRevisions.get(key)!,
  });
}

function checkMinRemaining(view: FleetView, name: string, remaining: number, minRemaining: number): void {
  const unread = [OVERRIDES_PREFIX, FAILURES_PREFIX]
    .map((root) => `${root}${name}/`)
    .filter((each) => !wasRead(view, each));
  if (unread.length > 0)
    throw new CommandError(`permission denied: the user needs read permission on ${formatNameList(unread)}`);
  if (remaining >= minRemaining) return;
  throw new LastInstanceError(
    `service ${quote(name)} would keep ${formatQuantity(remaining, 'healthy instance')}, but --min-remaining is ${minRemaining}`,
  );
}

function createLastInstanceError(kind: 'service' | 'route', names: readonly string[]): CommandError {
  const subject = `${kind}${names.length === 1 ? '' : 's'} ${formatNameList(names.map(quote))}`;
  const error = new LastInstanceError(`${subject} would have no serving instance left`);
  error.hint = 'start or resume another instance first, or add --force to accept the outage';
  return error;
}

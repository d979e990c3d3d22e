/**
 * Guards against removing a service's last healthy instances: a warning by default, or an error with `--min-remaining`.
 */
import { prefixRange } from '../../../client/kv/key.ts';
import { absent, unchanged, unchangedSince } from '../../../client/kv/txn.ts';
import type { Compare } from '../../../core/wire/messages.ts';
import { listRemainingHealthy, removesLastHealthy } from '../../../model/fleet/capacity.ts';
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { groupBy } from '../../../model/grouping.ts';
import { DRAINS_PREFIX } from '../../../model/services/drain-record.ts';
import { FAILURES_PREFIX } from '../../../model/services/failure.ts';
import type { InstanceName } from '../../../model/services/instance.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { formatNameList, formatQuantity, quote } from './format.ts';
import { buildView, type FleetReadScope, type PrefixFlags, readSources, wasRead } from './read-fleet.ts';

/** Above this many services, the conditions cover all services so that they fit in one transaction. */
const SERVICES_MAX = 8;

export interface MinRemainingFlags extends PrefixFlags {
  readonly minRemaining?: number;
}

export function warnIfLastHealthy(
  context: Context,
  services: readonly ServiceStatus[],
  targets: readonly InstanceName[],
  { minRemaining = 0 }: MinRemainingFlags,
): void {
  if (minRemaining > 0) return;
  const byService = groupBy(targets, ({ name }) => name);
  for (const { name, instances } of services) {
    if (!removesLastHealthy(instances, byService.get(name) ?? [])) continue;
    context.warn(`Warning: no healthy instance of ${quote(name)} will remain in use; --min-remaining 1 prevents this`);
  }
}

/**
 * Rejects if any service in `targets` would be left with too few healthy instances. Otherwise resolves with the
 * transaction conditions that keep the count valid, starting with those that guard against a concurrent command.
 */
export async function checkMinRemaining(
  context: Context,
  targets: readonly InstanceName[],
  { prefix, minRemaining = 0 }: MinRemainingFlags,
): Promise<Compare[]> {
  const byService = groupBy(targets, ({ name }) => name);
  const names = [...byService.keys()];
  const services = names.length > SERVICES_MAX ? undefined : names;
  const scope: FleetReadScope = {
    prefix,
    services,
    needsAllServices: true,
    required: ['instances', 'overrides', 'failures'],
  };
  const result = await readSources(context, scope);
  const view = buildView(result, scope);
  const counted = [...byService].flatMap(([name, serviceTargets]) => {
    const unread = [OVERRIDES_PREFIX, FAILURES_PREFIX]
      .map((root) => `${root}${name}/`)
      .filter((each) => !wasRead(view, each));
    if (unread.length > 0)
      throw new CommandError(`permission denied: the user needs read permission on ${formatNameList(unread)}`);
    const remaining = listRemainingHealthy(
      view.services.find((each) => each.name === name)?.instances ?? [],
      serviceTargets,
    );
    if (remaining.length >= minRemaining) return remaining.slice(0, minRemaining);
    const remainingText = formatQuantity(remaining.length, 'healthy instance');
    throw new CommandError(
      `service ${quote(name)} would keep ${remainingText}, but --min-remaining is ${minRemaining}; nothing was changed`,
    );
  });
  const pairs = new Map(
    view.records.flatMap((record) => (record.kind === 'instance' ? [[record.key, record.pair]] : [])),
  );
  return [
    ...[OVERRIDES_PREFIX, DRAINS_PREFIX]
      .flatMap((root) => services?.map((name) => `${root}${name}/`) ?? root)
      .map((each) => unchangedSince(prefixRange(each), result.revision)),
    ...counted.flatMap(({ name, id, keys }) => [
      ...keys.map((key) => unchanged(pairs.get(key)!, pairs.get(key)!.mod_revision)),
      absent(`${FAILURES_PREFIX}${name}/${id}`),
    ]),
  ];
}

/** The common representation of holds, used by every component's health endpoint, status output and metrics. */
import { groupBy } from '../../model/grouping.ts';
import type { InstanceList } from '../../model/holds/instance-list.ts';

export interface HoldStatus {
  readonly service: string;
  /** The IDs of the expired instances that are still being served. */
  readonly instances: readonly string[];
  /** The earliest expiry time among them, in ISO 8601 format. */
  readonly since: string;
}

/** Maximum number of services to name in a summary. */
const NAMED_SERVICES_MAX = 5;

/** Merges a service's lists from different prefixes into one status. */
export function toHoldStatus(lists: readonly InstanceList[]): HoldStatus[] {
  const services = new Map<string, { ids: Set<string>; sinceMs: number }>();
  for (const list of lists) {
    const { name } = list;
    for (const { instance, missingSinceMs } of list.selectVisibleHeld()) {
      const { ids = new Set<string>(), sinceMs = missingSinceMs } = services.get(name) ?? {};
      services.set(name, { ids: ids.add(instance.id), sinceMs: Math.min(sinceMs, missingSinceMs) });
    }
  }
  return [...services].map(([service, { ids, sinceMs }]) => {
    return { service, instances: [...ids].sort(), since: new Date(sinceMs).toISOString() };
  });
}

/** Combines the holds of several readers in one process. */
export function mergeHolds(holds: readonly HoldStatus[]): HoldStatus[] {
  return [...groupBy(holds, ({ service }) => service)].map(([service, all]) => ({
    service,
    instances: [...new Set(all.flatMap(({ instances }) => instances))].sort(),
    since: all.map(({ since }) => since).sort()[0]!,
  }));
}

/** Returns a one-sentence summary, or undefined if nothing is held. */
export function describeHolds(holds: readonly HoldStatus[]): string | undefined {
  if (holds.length === 0) return undefined;
  const named = holds
    .slice(0, NAMED_SERVICES_MAX)
    .map(({ service, instances }) => `${JSON.stringify(service)} (${instances.length})`);
  const more = holds.length > NAMED_SERVICES_MAX ? ` and ${holds.length - NAMED_SERVICES_MAX} more services` : '';
  return `holding expired instances of ${named.join(', ')}${more}; check their agents`;
}

/** Formats hold metrics in the Prometheus text format. */
export function formatHoldMetrics(holds: readonly HoldStatus[]): string {
  const quote = (text: string): string => text.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n');
  return [
    '# HELP roster_reader_held_instances Number of expired instances that the reader still hands out, by service.',
    '# TYPE roster_reader_held_instances gauge',
    ...holds.map(
      ({ service, instances }) => `roster_reader_held_instances{service="${quote(service)}"} ${instances.length}`,
    ),
    '',
  ].join('\n');
}

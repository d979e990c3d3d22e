/** Nothing loops: the work is bounded for each hour, or for each lifetime if that is shorter. */
import { check } from '../../cluster/violation.ts';
import { HOUR_MS, now } from '../system/time.ts';
import type { World } from '../system/world.ts';

/** The limits keep the work for 1,000 hosts down to that for this many. */
const HOSTS_MAX = 50;
const PER_HOST_MAX = { request: 150, commitRequested: 60, round: 600 } as const;
/** While the store is down, each renderer retries its repairs at this interval. */
const REPAIR_MS = 10_000;

export function checkLoad({ context, routes, renderers }: World): void {
  const periodMs = Math.min(context.profile.lifetimeMs, HOUR_MS);
  for (const event of ['request', 'commitRequested', 'round'] as const) {
    const repairs = event === 'commitRequested' ? (renderers.length * periodMs) / REPAIR_MS : 0;
    let period = { endMs: 0, count: 0, hosts: 0 };
    context.events.on(event, () => {
      if (now() >= period.endMs) period = { endMs: now() + periodMs, count: 0, hosts: 0 };
      period.hosts = Math.min(Math.max(period.hosts, routes.all.size), HOSTS_MAX);
      const limit = period.hosts * PER_HOST_MAX[event] + repairs;
      check(++period.count <= limit, 'load', () => `more than ${limit} "${event}" events in ${periodMs / 1_000} s`);
    });
  }
}

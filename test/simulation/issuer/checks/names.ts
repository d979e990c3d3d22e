/** Only routed hosts within the domains are ordered, and none that has an imported certificate that is not due. */
import { check } from '../../cluster/violation.ts';
import { isOrderable } from '../system/routes.ts';
import { DAY_MS, now, SECOND_MS } from '../system/time.ts';
import type { World } from '../system/world.ts';

/** A call that has begun may need several requests, and the issuer knows the CA's time only to a second. */
export const CALL_MS = 5 * SECOND_MS;

export function checkNames(world: World): void {
  const { events } = world.context;
  const removedMs = new Map<string, number>();
  const keptMs = new Map<string, number>();
  events.on('routeRemoved', (host) => removedMs.set(host, now()));
  events.on('kept', (node, path) => keptMs.set(`${node} ${path}`, now()));
  events.on('request', ({ resource, host = '', term: { node } }) => {
    if (resource !== 'new-order') return;
    check(isOrderable(host, world.context.profile), 'names', () => `${node} has ordered ${host}`);
    const isRouted = world.routes.all.has(host) || now() < (removedMs.get(host) ?? 0) + CALL_MS;
    check(isRouted, 'names', () => `${node} has ordered ${host}, which has no route`);
    for (const { names, validFromMs, validToMs } of world.findRenderer(node)!.listImported(host)) {
      const dueMs = validToMs - Math.min((validToMs - validFromMs) / 3, 30 * DAY_MS);
      const isNew = now() < keptMs.get(`${node} imported/${names[0]}`)! + CALL_MS;
      check(isNew || now() > dueMs - CALL_MS, 'names', () => `${node} has ordered ${host} despite ${names[0]}`);
    }
  });
}

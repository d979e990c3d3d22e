/** Hostile services publish 1,000 routes, and honest services add hosts in the meantime. */
import { sleep } from '../../../lib/async/wait.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS } from './system/time.ts';
import type { World } from './system/world.ts';

const ROUTES = 1_000;
const NEWCOMERS = 3;

export interface Flood {
  readonly services: number;
  readonly isReachable: boolean;
}

export async function flood(
  world: World,
  { services, isReachable }: Flood,
  onNewHost: (host: string) => void,
): Promise<void> {
  const { context, routes } = world;
  const hosts = Array.from({ length: ROUTES }, (_, index) => `h${index}.example.com`);
  context.note('fault', `${services} services add ${ROUTES} ${isReachable ? 'reachable' : 'unreachable'} routes`);
  context.count('floods');
  for (const [index, host] of hosts.entries())
    routes.set(host, `hostile${index % services}`, { isReachable, isHostile: true });
  // Reachable hosts soon wait for the weekly limit, whereas unreachable ones keep the issuer busy.
  const pauseMs = isReachable ? DAY_MS : 4 * MINUTE_MS;
  for (let index = 0; index < NEWCOMERS; index++) {
    await sleep(context.between(index === 0 ? SECOND_MS : pauseMs / 2, pauseMs));
    routes.set(`new${index}.example.com`, `newcomer${index}`);
    onNewHost(`new${index}.example.com`);
  }
  await sleep(isReachable ? 25 * HOUR_MS : 10 * MINUTE_MS);
  // Some of the hosts that have a certificate stay, and have to be renewed.
  const kept = new Set([...world.authority.issued.values()].slice(0, 20).map(({ host }) => host));
  for (const host of hosts) if (!kept.has(host)) routes.remove(host);
  context.note('fault', 'the flood has ended');
}

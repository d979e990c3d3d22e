/** A single run: bursts of faults, aimed at the orders in progress, alternate with calm periods. */
import type { Prng } from '../../../core/util/prng.ts';
import { Notifier } from '../../../lib/async/notifier.ts';
import { sleep } from '../../../lib/async/wait.ts';
import type { Journal } from '../outages/journal.ts';
import { currentProcess, nowMs } from '../outages/platform/scheduler.ts';
import { checkCleanup, checkDns } from './checks/dns.ts';
import { checkLimits } from './checks/limits.ts';
import { checkLoad } from './checks/load.ts';
import { checkNames } from './checks/names.ts';
import { ProgressCheck } from './checks/progress.ts';
import { checkReplicas, checkStore } from './checks/replicas.ts';
import { checkRetryAfter } from './checks/retry-after.ts';
import { checkWaste } from './checks/waste.ts';
import { CHANGING_HOSTS, FAULTS, type FaultName } from './faults.ts';
import { type Flood, flood } from './flood.ts';
import { Context, type Profile } from './system/context.ts';
import { STEADY_DNS_HOSTS } from './system/routes.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS, now, SECOND_MS } from './system/time.ts';
import { World } from './system/world.ts';

export interface Plan extends Profile {
  readonly faults: readonly FaultName[];
  readonly flood: Flood | undefined;
}

const STEADY_HOSTS = ['www.example.com', ...STEADY_DNS_HOSTS];
const FORBIDDEN_HOSTS = ['*.example.com', 'badexample.com', 'example.com.evil.test', 'example.net', 'b.example.net'];
const LIFETIMES_MS = [
  5 * MINUTE_MS,
  5 * MINUTE_MS,
  HOUR_MS,
  DAY_MS,
  160 * HOUR_MS,
  160 * HOUR_MS,
  45 * DAY_MS,
  90 * DAY_MS,
];

/** Each seed uses a subset of the faults, so that rare combinations recur within a run. */
export function choosePlan(prng: Prng): Plan {
  const lifetimeMs = LIFETIMES_MS[prng.int(LIFETIMES_MS.length)]!;
  const hasLimits = lifetimeMs > DAY_MS;
  const share = [2, 4, 7][prng.int(3)]!;
  const isFlooded = hasLimits && prng.int(4) === 0;
  return {
    lifetimeMs,
    hasLimits,
    hasRenewalInfo: prng.int(4) > 0,
    skipsCheck: prng.int(3) === 0,
    hasHook: prng.int(2) === 0,
    renderers: [1, 2, 2, 3][prng.int(4)]!,
    faults: (Object.keys(FAULTS) as FaultName[]).filter((name) => name === 'kill' || prng.int(10) < share),
    flood: isFlooded ? { services: [1, 1, 2, 6][prng.int(4)]!, isReachable: prng.int(2) === 0 } : undefined,
  };
}

export async function run(plan: Plan, prng: Prng, journal: Journal, tally: Map<string, number>): Promise<void> {
  journal.note('run', JSON.stringify(plan));
  const context = new Context(plan, prng, journal, tally);
  const world = new World(context);
  Date.now = () => now() + (world.findRenderer(currentProcess().host)?.clockErrorMs ?? 0);
  for (const observe of [checkNames, checkLimits, checkRetryAfter, checkWaste, checkReplicas, checkLoad, checkDns])
    observe(world);
  const progress = new ProgressCheck(world);
  for (const host of [...FORBIDDEN_HOSTS, ...STEADY_HOSTS, ...CHANGING_HOSTS]) world.routes.set(host, 'shop');
  for (const renderer of world.renderers) renderer.start();

  // A long lifetime is expensive to simulate, so such a run covers only one renewal.
  const endMs =
    now() + plan.lifetimeMs * (plan.lifetimeMs <= HOUR_MS ? 12 : Math.min(3, (30 * DAY_MS) / plan.lifetimeMs + 0.5));
  await Promise.all([injectFaults(world, plan, endMs), plan.flood && injectFlood(world, plan.flood, progress)]);
  context.note('run', 'all faults have ended');
  await sleep(MINUTE_MS);
  await sleep(Math.max(progress.recoveredMs - now(), 0) + plan.lifetimeMs / 5);
  checkStore(world);
  await checkCleanup(world);
  context.count('days', nowMs() / DAY_MS);
}

async function injectFaults(world: World, { faults, lifetimeMs }: Plan, endMs: number): Promise<void> {
  const { context } = world;
  const orders = new Notifier();
  context.events.on('orderAccepted', () => orders.notify());
  const running: Promise<void>[] = [];
  while (now() < endMs && faults.length > 0) {
    if (context.chance(0.8)) await orders.next({ timeoutMs: Math.min(lifetimeMs / 4, 20 * DAY_MS) });
    for (let count = context.between(1, 8); count > 0; count--) {
      await sleep(context.between(5, 20 * SECOND_MS));
      running.push(Promise.resolve(FAULTS[context.pick(faults)](world)));
    }
    await sleep(context.between(SECOND_MS, Math.min(lifetimeMs, 10 * DAY_MS)));
  }
  await Promise.all([...running, sleep(Math.max(endMs - now(), 0))]);
}

async function injectFlood(world: World, settings: Flood, progress: ProgressCheck): Promise<void> {
  const { context } = world;
  // The second time is shortly before the first renewals.
  await sleep(
    context.profile.lifetimeMs * context.pick([0.05, context.profile.lifetimeMs < 10 * DAY_MS ? 0.48 : 0.655]),
  );
  await flood(world, settings, (host) => progress.expectPromptly(host, settings.services, settings.isReachable));
}

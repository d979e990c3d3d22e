/** The events of the day, in order. Each one confirms from the responses that it has taken effect. */
import { sleep } from '../../lib/async/wait.ts';
import type { Day } from './day.ts';
import { type DayRelease, readJournal, SERVICES } from './journal.ts';
import type { Platform } from './platform.ts';
import { pick } from './seed.ts';

/** How long an operator takes to notice a faulty release and roll it back. */
const REACTION_MS = 60_000;
/** Twice the TTL of a registration. */
const OUTAGE_MS = 30_000;

export interface DayEvent {
  readonly title: string;
  /** False if the system has no counterpart. */
  readonly appliesTo?: (platform: Platform) => boolean;
  /** Returns what the counts do not show. */
  run(day: Day): Promise<string | undefined>;
}

export const EVENTS: Readonly<Record<string, DayEvent>> = {
  deploy: {
    title: 'Deploy containers',
    run: (day) =>
      time(async () => {
        await day.platform.deploy('second');
        await day.expectServing('web', day.workers.length, 'second');
      }),
  },
  'failing-image': { title: 'Image that returns 500', run: deployFaulty },
  scale: {
    title: 'Scale up and down',
    run: (day) =>
      time(async () => {
        await scale(day, 2);
        await scale(day, 1);
      }),
  },
  renew: {
    title: 'Renew certificates',
    appliesTo: ({ renewsCertificates }) => renewsCertificates,
    async run(day) {
      const counts = new Map(day.load.clients.map(({ serials }) => [serials, serials.size]));
      await day.expect('new certificates', () => [...counts].every(([serials, count]) => serials.size > count));
      return undefined;
    },
  },
  'good-release': {
    title: 'Good release',
    run: (day) =>
      time(async () => {
        await day.platform.rollOut('second');
        await day.expectServing('api', day.workers.length, 'second');
      }),
  },
  'crashing-release': { title: 'Release that crashes', run: (day) => publishFaulty(day, 'crashing') },
  'failing-release': { title: 'Release that returns 500', run: (day) => publishFaulty(day, 'failing') },
  'crashing-request': {
    title: 'Request that crashes its handler',
    async run(day) {
      await Promise.all(SERVICES.map((service) => day.load.sendExport(service)));
      await expectRecovery(day);
      const crashed = readJournal().filter(
        ({ service, requests, diedMs }) => diedMs !== undefined && requests.has(`${service}-export`),
      );
      if (crashed.length < SERVICES.length) throw new Error('a request did not crash an instance');
      return `${SERVICES.length} requests crashed ${crashed.length} instances`;
    },
  },
  'kill-instance': {
    title: 'Instance killed',
    run: (day) =>
      time(async () => {
        for (const service of SERVICES) {
          const serving = (await day.expectServing(service)).sort((a, b) => a.host.localeCompare(b.host));
          day.killInstance(pick(serving, day.draw(`${service}/victim`)));
        }
        await expectRecovery(day);
      }),
  },
  'kill-host': {
    title: 'Host lost',
    async run(day) {
      // Swarm does not always spread the instances evenly, and the host should have some.
      const instances = await listServing(day);
      const hosts = day.workers.filter(({ name }) => instances.some(({ host }) => host === name));
      await day.killHost(pick(hosts, day.draw('host')));
      await sleep(OUTAGE_MS);
      return `${(await listServing(day)).length} of ${instances.length} instances serve afterward`;
    },
  },
  'kill-agent': {
    title: 'Agent killed',
    appliesTo: ({ killAgent }) => killAgent !== undefined,
    run: (day) => surviveOutage(day, () => day.platform.killAgent!(pick(day.workers, day.draw('agent')))),
  },
  'kill-renderer': {
    title: 'Renderer killed',
    appliesTo: ({ killRenderer }) => killRenderer !== undefined,
    run: (day) => surviveOutage(day, () => day.platform.killRenderer!(pick(day.balancers, day.draw('renderer')))),
  },
  'kill-leader': {
    title: 'Leader killed, then scale up',
    run: (day) =>
      time(async () => {
        await day.platform.killLeader();
        await scale(day, 2);
      }),
  },
};

async function time(action: () => Promise<void>): Promise<string> {
  const startMs = performance.now();
  await action();
  return `took ${Math.round((performance.now() - startMs) / 1000)} s`;
}

async function scale(day: Day, perHost: number): Promise<void> {
  await day.platform.scale(perHost, day.workers);
  await day.expectServing('web', perHost * day.workers.length);
}

async function listServing(day: Day): Promise<{ host: string }[]> {
  return (await Promise.all(SERVICES.map((service) => day.expectServing(service)))).flat();
}

export async function expectRecovery(day: Day): Promise<void> {
  for (const service of SERVICES) await day.expectServing(service, day.workers.length);
}

async function publishFaulty(day: Day, release: DayRelease): Promise<string> {
  const [previous] = await day.expectServing('api', day.workers.length);
  await day.platform.publish(release);
  await sleep(REACTION_MS);
  await day.platform.rollBack();
  await day.expectServing('api', day.workers.length, previous!.release);
  const starts = readJournal().filter((instance) => instance.release === release).length;
  if (starts === 0) throw new Error(`no instance ran the ${release} release`);
  return `ran on ${starts} ${starts === 1 ? 'instance' : 'instances'}`;
}

async function deployFaulty(day: Day): Promise<string> {
  const [previous] = await day.expectServing('web', day.workers.length);
  const startMs = performance.now();
  const isAccepted = await day.platform.tryDeploy('failing');
  const seconds = Math.round((performance.now() - startMs) / 1000);
  if (isAccepted) {
    await sleep(Math.max(0, startMs + REACTION_MS - performance.now()));
    await day.platform.deploy(previous!.release);
  }
  await day.expectServing('web', day.workers.length, previous!.release);
  return isAccepted ? 'reached every container' : `rejected after ${seconds} s`;
}

async function surviveOutage(day: Day, kill: () => Promise<() => void>): Promise<undefined> {
  const restart = await kill();
  await sleep(OUTAGE_MS);
  restart();
  await expectRecovery(day);
  return undefined;
}

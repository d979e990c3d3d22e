/**
 * Runs cycles of registrations, releases, rollouts and reconnects, and checks that resource use levels off. Each cycle
 * does the same work and counts as one second per start, so a slower machine only completes fewer cycles.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, type TestContext } from 'vitest';
import { Client } from '../../../client/index.ts';
import { RETAINED_RELEASES_MAX } from '../../../model/releases/publication.ts';
import { startFaultProxy } from '../../support/fault-proxy.ts';
import { readMetric } from '../../support/metrics.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain, startRoster } from '../../support/roster.ts';
import { readEnvInteger, TIER } from '../../support/tier.ts';
import { Fleet, waitUntil } from '../rollouts/fleet.ts';
import { LeaseClock } from './lease-clock.ts';
import { computeTrends, type Measurement, measureProcess, withMemoryProbe } from './usage.ts';
import { APPLICATION, publishReleases, runCycle, type Site, STARTS_PER_CYCLE, TIMEOUT_MS } from './workload.ts';

const DURATION_MS = readEnvInteger('ROSTER_LEAK_MINUTES', 60) * 60_000;
/** The limits in model/pruning.ts are reached within this many cycles. */
const WARM_UP_CYCLES = 18;
/** A run lasts at least this long, whatever its duration. */
const CYCLES_MIN = WARM_UP_CYCLES + 16;
/** Many times the number of dead instances that pruning keeps. */
const KILLED_PORTS = 1_000;

/** Returns the site, and the PIDs of its long-running processes by name. */
async function startSite(context: TestContext, probes: string): Promise<[Site, Map<string, number>]> {
  const store = await startRoster();
  const client = new Client({ endpoints: [store.endpoint], timeoutMs: TIMEOUT_MS, dialTimeoutMs: TIMEOUT_MS });
  const proxy = await startFaultProxy(store.endpoint);
  const stop = async (): Promise<void> => {
    client.close();
    await proxy.close();
    await store.stop();
    rmSync(probes, { recursive: true, force: true });
  };
  const fleet = await Fleet.start(context, Promise.resolve({ endpoint: proxy.endpoint, stop }));
  // The values differ, because an unchanged one is not published.
  for (let cycle = -RETAINED_RELEASES_MAX; cycle <= 0; cycle++) await publishReleases(fleet, cycle);
  // Otherwise, the processes would bypass the proxy after a cut.
  const flags = ['--no-learn-members'];
  for (const kind of ['registrator exec', 'roster exec', 'exec_cmd'] as const) await fleet.add(kind, 1, { flags });

  const spawn = (line: string) => fleet.spawn(process.execPath, [rosterMain, ...line.split(' '), ...flags]);
  const { directory, endpoint } = fleet;
  const api = `127.0.0.1:${await freePort()}`;
  const agent = spawn(
    `registrator --no-docker --endpoints ${endpoint} --hostname agent --ip 127.0.0.1 --api ${api} --state-dir ${directory}/agent`,
  );
  fleet.write('jobs.ctmpl', '{{range service "job"}}{{.Address}}:{{.Port}}\n{{end}}');
  const renderer = spawn(
    `confd --watch --node ${endpoint} --node-name renderer --publish state --template ${directory}/jobs.ctmpl:${directory}/jobs`,
  );
  const application = fleet.spawn(process.execPath, [APPLICATION, endpoint]);
  await application.listening;
  await fleet.waitUntilServing('0');
  await waitUntil(async () => expect((await fetch(`http://${api}/ready`)).status, agent.stderr).toBe(200));
  await waitUntil(() => expect(fleet.read('jobs'), renderer.stderr).toBe(''));

  const [registratorExec, exec, execRenderer] = fleet.instances.map((instance) => instance.process);
  const processes = Object.entries({ agent, renderer, application, registratorExec, exec, execRenderer });
  const pids = new Map([['member', store.pid], ...processes.map(([name, each]) => [name, each!.child.pid!] as const)]);
  const killedPorts: number[] = [];
  while (killedPorts.length < KILLED_PORTS) killedPorts.push(await freePort());
  return [
    { fleet, proxy, endpoint: store.endpoint, client, agentUrl: `http://${api}`, port: await freePort(), killedPorts },
    pids,
  ];
}

async function measureStore({ client, endpoint }: Site): Promise<Measurement[]> {
  const { kvs, revision } = await client.getPrefix('/');
  // As the history retention would.
  await client.compact(revision, { physical: true });

  return [
    { subject: 'store', unit: 'keys', value: kvs.length },
    { subject: 'store', unit: 'leases', value: (await client.leases()).leases.length },
    { subject: 'store', unit: 'watchers', value: await readMetric(endpoint, 'etcd_debugging_mvcc_watcher_total') },
  ];
}

it.skipIf(TIER !== 'soak')(
  'levels off in memory, descriptors, keys and leases',
  { timeout: DURATION_MS + 3_600_000 },
  async (context) => {
    const probes = mkdtempSync(join(tmpdir(), 'roster-probes-'));
    const [site, pids] = await withMemoryProbe(probes, () => startSite(context, probes));
    const clock = await LeaseClock.start(site.client);
    const samples: Measurement[][] = [];
    const endMs = performance.now() + DURATION_MS;
    for (let cycle = 1; cycle <= CYCLES_MIN || performance.now() < endMs; cycle++) {
      await runCycle(site, cycle);
      await clock.advance(STARTS_PER_CYCLE);
      const processes = await Promise.all([...pids].map(([name, pid]) => measureProcess(probes, name, pid)));
      samples.push([...(await measureStore(site)), ...processes.flat()]);
      site.proxy.cut();
    }

    // Compiled code keeps growing for a while after the warm-up.
    const trends = computeTrends(samples.slice(Math.max(WARM_UP_CYCLES, samples.length / 3)));
    const lines = trends.map(({ name, earlier, later }) => `${name}: ${earlier}, then ${later}`);
    console.log(`${samples.length} cycles, or ${(clock.nowSeconds / 3_600).toFixed(1)} hours\n${lines.join('\n')}`);
    expect(trends.filter(({ isLevel }) => !isLevel)).toEqual([]);
  },
);

/** Three etcd members, each supervised by a renderer, keep their quorum through rollouts while a client writes. */
import { expect, it, type TestContext } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';
import { byTier, TIER } from '../../support/tier.ts';
import { CONCURRENT_TEST_OPTIONS, Fleet, type Instance, PREFIX } from './fleet.ts';

/** The setting that rolls out is the storage quota, which each member reports in its metrics. */
const [FIRST, SECOND, THIRD] = ['100000000', '200000000', '300000000'];
const WRITE_INTERVAL_MS = byTier({ ci: 250, soak: 50 });

async function startMembers(context: TestContext): Promise<Fleet> {
  const { etcd } = requirePeers(context, 'etcd', 'curl');
  const fleet = await Fleet.start(context);
  await fleet.publishOk(FIRST);
  const hosts = [];
  for (const name of ['etcd-1', 'etcd-2', 'etcd-3'])
    hosts.push({ name, port: await freePort(), peer: `http://127.0.0.1:${await freePort()}` });
  for (const { name, port, peer } of hosts) {
    const [home, url] = [`${fleet.directory}/${name}`, `http://127.0.0.1:${port}`];
    const settings = [
      `name: ${name}`,
      `data-dir: ${home}/data`,
      `log-outputs: [${home}/log]`,
      `listen-client-urls: ${url}`,
      `advertise-client-urls: ${url}`,
      `listen-peer-urls: ${peer}`,
      `initial-advertise-peer-urls: ${peer}`,
      `initial-cluster: ${hosts.map((host) => `${host.name}=${host.peer}`).join(',')}`,
      // An overloaded test machine must not cause an election.
      'election-timeout: 5000',
      'unsafe-no-fsync: true',
      `quota-backend-bytes: {{getv "${PREFIX}pool"}}`,
    ];
    fleet.write(`${name}/templates/etcd.tmpl`, settings.join('\n'));
    fleet.write(
      `${name}/conf.d/etcd.toml`,
      `[template]
      src = "etcd.tmpl"
      dest = "${home}/etcd.yaml"
      keys = ["/config/web"]
      exec_cmd = "echo $$ > ${home}/etcd.pid; exec ${etcd} --config-file ${home}/etcd.yaml"
      probe_cmd = "curl -sf ${url}/health"
      probe_cmd_timeout = "60s"
      max_parallel = 1
      min_available = 2
      min_healthy = "1s"`,
    );
    const args = `confd --watch --node ${fleet.endpoint} --confdir ${home} --node-name ${name} --publish state`;
    fleet.instances.push({ name, port, process: fleet.spawn(process.execPath, [rosterMain, ...args.split(' ')]) });
  }
  await fleet.waitUntilSettled();
  await fleet.waitForReports();
  return fleet;
}

async function fetchMetric({ port }: Instance, name: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}/metrics`, { headers: { connection: 'close' } });
  return `${Number(new RegExp(`^etcd_server_${name} (.+)$`, 'm').exec(await response.text())![1])}`;
}

const fetchQuotas = (members: readonly Instance[]): Promise<string[]> =>
  Promise.all(members.map((member) => fetchMetric(member, 'quota_backend_bytes')));

/** Writes to the members in rotation, and skips one that refuses the connection. The result stops the writes. */
function startWrites(context: TestContext, members: readonly Instance[]) {
  const write = async (index: number): Promise<string> => {
    for (let attempt = 0; attempt < members.length; attempt++) {
      const url = `http://127.0.0.1:${members[(index + attempt) % members.length]!.port}/v3/kv/put`;
      try {
        const response = await fetch(url, { method: 'POST', headers: { connection: 'close' }, body: '{"key":"YQ=="}' });
        const text = await response.text();
        return response.ok ? 'ok' : text;
      } catch (error) {
        const { cause } = error as { cause?: NodeJS.ErrnoException };
        if (cause?.code !== 'ECONNREFUSED') return `${cause}`;
      }
    }
    return 'no member is listening';
  };
  const writes = [write(0)];
  const timer = setInterval(() => writes.push(write(writes.length)), WRITE_INTERVAL_MS);
  context.onTestFinished(() => clearInterval(timer));
  return async (scenario: string): Promise<string[]> => {
    clearInterval(timer);
    const failures = (await Promise.all(writes)).filter((outcome) => outcome !== 'ok');
    if (TIER === 'soak') console.log(`${scenario}: ${failures.length} of ${writes.length} writes failed`, failures);
    expect(failures.length).toBeLessThan(writes.length);
    return failures;
  };
}

/** Lists when members began to stop and were ready again, in order. Unlike polling, their logs miss no moment. */
function listTransitions(fleet: Fleet, sinceMs: number): string[] {
  const states = { 'received signal; shutting down': 'stopping', 'ready to serve client requests': 'ready' };
  const transitions = fleet.instances.flatMap(({ name }) =>
    fleet
      .read(`${name}/log`)
      .split('\n')
      .flatMap((line) =>
        Object.entries(states)
          .filter(([message]) => line.includes(`"msg":"${message}"`))
          .map(([, state]) => ({ atMs: Date.parse(JSON.parse(line).ts), text: `${name} ${state}` })),
      ),
  );
  return transitions
    .filter(({ atMs }) => atMs >= sinceMs)
    .sort((a, b) => a.atMs - b.atMs)
    .map(({ text }) => text);
}

/** Each member that stops must be ready again before the next one stops. Returns the members, in order. */
function expectOneAtATime(transitions: readonly string[]): string[] {
  const names = transitions.filter((text) => text.endsWith(' stopping')).map((text) => text.split(' ')[0]!);
  expect(transitions).toEqual(names.flatMap((name) => [`${name} stopping`, `${name} ready`]));
  return names;
}

/** Kills a follower's host, publishes at once, and starts the host again once the rollout is blocked. */
async function rollOutWithHostDown(context: TestContext, fleet: Fleet) {
  // Killing the leader would fail writes regardless of the rollout.
  const roles = await Promise.all(fleet.instances.map((member) => fetchMetric(member, 'is_leader')));
  const victim = fleet.instances[roles.indexOf('0')]!;
  const survivors = fleet.instances.filter((member) => member !== victim);
  const [quotas, stopWrites] = [await fetchQuotas(survivors), startWrites(context, survivors)];

  const killedMs = Date.now();
  await victim.process.kill('SIGKILL');
  process.kill(Number(fleet.read(`${victim.name}/etcd.pid`)), 'SIGKILL');
  const publishing = fleet.publish(THIRD, '--wait');
  await fleet.waitForStatus(
    'Rollout of etcd: blocked after 0 of',
    'needs 2 other serving instances to restart, and has 1',
  );
  expect(await stopWrites('One host down')).toEqual([]);
  expect(listTransitions(fleet, killedMs)).toEqual([]);
  expect(await fetchQuotas(survivors)).toEqual(quotas);

  const stopLaterWrites = startWrites(context, fleet.instances);
  await fleet.restart(victim);
  expect(await publishing).toMatchObject({ code: 0, stdout: expect.stringContaining('3 of 3 instances updated') });
  await stopLaterWrites('After the host returned');
  expect(await fetchQuotas(fleet.instances)).toEqual([THIRD, THIRD, THIRD]);
  const [first, ...later] = listTransitions(fleet, killedMs);
  expect(first).toBe(`${victim.name} ready`);
  expect(expectOneAtATime(later)).toEqual(expect.arrayContaining(survivors.map(({ name }) => name)));
}

it('restarts one member at a time, and none while a host is down', CONCURRENT_TEST_OPTIONS, async (context) => {
  const fleet = await startMembers(context);
  const [startMs, stopWrites] = [Date.now(), startWrites(context, fleet.instances)];
  expect(await fleet.publish(SECOND, '--wait')).toMatchObject({ code: 0 });
  // A stopping member can drop a write, and the leader's restart costs an election.
  await stopWrites('All members up');
  expect(await fetchQuotas(fleet.instances)).toEqual([SECOND, SECOND, SECOND]);
  expect(expectOneAtATime(listTransitions(fleet, startMs)).sort()).toEqual(['etcd-1', 'etcd-2', 'etcd-3']);

  await rollOutWithHostDown(context, fleet);
});

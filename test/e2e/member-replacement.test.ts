/** Every member is replaced at a new address while the hosts keep their original endpoints. */

import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { readFileOrEmpty } from '../../lib/files/read-file.ts';
import { type RunningCluster, rosterMain, startCluster } from '../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { TestProcess } from './discovery/harness.ts';

const ROOT = { user: 'root', password: 'secret' };
/** Longer than the interval at which hosts list the members. */
const PATIENCE = { timeout: WAIT_TIMEOUT_MS };

async function withClient<T>({ endpoints }: RunningCluster, action: (client: Client) => Promise<T>): Promise<T> {
  const client = new Client({ endpoints, ...ROOT });
  try {
    return await action(client);
  } finally {
    client.close();
  }
}

/** Repeats `action` while the cluster is electing a leader or considers a membership change unsafe. */
async function retry(cluster: RunningCluster, action: (client: Client) => Promise<unknown>): Promise<void> {
  await expect.poll(() => withClient(cluster, action).then(() => 'done', String), PATIENCE).toBe('done');
}

async function replaceOldestMember(cluster: RunningCluster, name: string): Promise<void> {
  const { members } = await withClient(cluster, (client) => client.memberList());
  const old = cluster.members[0]!;
  const added = await cluster.prepareMember(name);
  await retry(cluster, (client) => client.call(rpcs.memberAdd, { peerURLs: [added.peerUrl] }));
  await added.start();
  await old.terminate();
  cluster.members.shift();
  const { ID } = members.find((member) => member.name === old.name)!;
  await retry(cluster, (client) => client.call(rpcs.memberRemove, { ID }));
}

it('hosts follow the cluster through the replacement of all members, and across their own restarts', async () => {
  const cluster = await startCluster(3, ['--strict-reconfig-check=false']);
  const directory = mkdtempSync(join(tmpdir(), 'roster-replacement-'));
  const processes: TestProcess[] = [];
  onTestFinished(async () => {
    await Promise.all(processes.map((host) => host.kill('SIGTERM')));
    await cluster.stop();
    rmSync(directory, { recursive: true, force: true });
  });
  await withClient(cluster, async (client) => {
    await client.put('/config/web/color', 'blue');
    await client.call(rpcs.userAdd, { name: ROOT.user, password: ROOT.password });
    await client.call(rpcs.userGrantRole, { user: 'root', role: 'root' });
    await client.call(rpcs.authEnable, {});
  });
  const path = (name: string) => join(directory, name);
  const addService = (name: string) =>
    writeFileSync(path(`services/${name}.toml`), `[[service]]\nname = "${name}"\nport = 80\n`);
  mkdirSync(path('services'));
  addService('a');
  writeFileSync(path('list.tmpl'), '{{range lsdir "/services"}}{{.}} {{end}}');

  const start = (...args: string[]) => {
    processes.push(new TestProcess(process.execPath, [rosterMain, ...args]));
    return processes.at(-1)!;
  };
  // The agent is given one member, and the others are given all three.
  const [first, all] = [cluster.endpoints[0]!, cluster.endpoints.join()];
  const startAgent = (...flags: string[]) =>
    start(
      ...'registrator --no-docker --hostname h --ip 127.0.0.1 --allow-loopback --user root:secret'.split(' '),
      `--endpoints=${first}`,
      `--files=${path('services')}`,
      `--state-dir=${path('agent')}`,
      ...flags,
    );
  const startRenderer = () =>
    start(
      ...'confd --username root --password secret --no-hold-probes'.split(' '),
      `--endpoints=${all}`,
      `--template=${path('list.tmpl')}:${path('list')}`,
      `--state-dir=${path('renderer')}`,
    );
  const hosts = [startAgent(), startRenderer()];
  const script = `echo "$COLOR" > ${path('color')}; exec sleep 300`;
  start('exec', '--endpoints', all, '--user', 'root:secret', '--config', '/config/web/', '--', 'sh', '-c', script);
  await expect.poll(() => readFileOrEmpty(path('list')), PATIENCE).toBe('a ');
  await expect.poll(() => readFileOrEmpty(path('color')), PATIENCE).toBe('blue\n');

  const readSavedMembers = (host: string) =>
    (existsSync(path(host)) ? readdirSync(path(host), { recursive: true, encoding: 'utf8' }) : [])
      .filter((name) => /members-\w+$/.test(name))
      .map((name) => readFileSync(join(path(host), name), 'utf8'))
      .join();
  await expect.poll(() => readSavedMembers('agent'), PATIENCE).toContain(cluster.endpoints[2]);
  await replaceOldestMember(cluster, 'm4');
  await replaceOldestMember(cluster, 'm5');
  for (const host of ['agent', 'renderer'])
    await expect.poll(() => readSavedMembers(host), PATIENCE).toContain(cluster.endpoints[1]);
  await replaceOldestMember(cluster, 'm6');

  addService('b');
  await retry(cluster, (client) => client.put('/config/web/color', 'green'));
  await expect.poll(() => readFileOrEmpty(path('list')), PATIENCE).toBe('a b ');
  await expect.poll(() => readFileOrEmpty(path('color')), PATIENCE).toBe('green\n');

  await Promise.all(hosts.map((host) => host.kill('SIGKILL')));
  addService('c');
  startAgent();
  startRenderer();
  await expect.poll(() => readFileOrEmpty(path('list')), PATIENCE).toBe('a b c ');

  const stranded = startAgent('--dry-run', '--no-learn-members');
  expect(await stranded.exited).toBe(1);
  expect(stranded.stderr).toContain('ECONNREFUSED');
});

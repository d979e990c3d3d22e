/** A fleet that joins with tokens, serves requests through nginx, and goes through crashes, a restore and a revocation. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { get } from 'node:https';
import type { AddressInfo } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { runInit } from '../../../cli/init/command.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { parseEnvironmentFile } from '../../../server/config/environment-file.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { requirePeers } from '../../support/peers.ts';
import { PATIENCE, SecureCluster } from '../../support/secure-cluster.ts';
import { byTier } from '../../support/tier.ts';
import { buildServiceSource, startNginx, stopNginx } from '../discovery/harness.ts';
import { fetchRoot, LoadGenerator, waitForUpstreams } from '../discovery/requests.ts';

/** When to kill the leader and the host, in milliseconds after the host has saved its secret. */
const KILL_DELAYS_MS = byTier<number[]>({ quick: [], ci: [], soak: [0, 10, 20, 40, 60, 80, 120, 160, 240, 320] });

async function startCluster(size: number): Promise<SecureCluster> {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.stop());
  await cluster.start(size);
  return cluster;
}

/** Returns the environment that systemd would give the service. */
async function initService({ path }: SecureCluster, role: string, node: string, joinFile: string) {
  const file = path(`${node}-${role}.env`);
  await runInit([role, '--join-file', joinFile, '--output', file]);
  const variables = parseEnvironmentFile(readFileSync(file, 'utf8'), file);
  return Object.fromEntries(variables.map(({ name, value }) => [name, value]));
}

/** Starts a web server, and returns a function that starts its agent. */
async function prepareHost(cluster: SecureCluster, node: string, joinFile: string) {
  const server = createServer((_request, response) => response.end(node));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  const [files, stateDir] = [cluster.path(node, 'services'), cluster.path(node, 'state')];
  for (const directory of [files, stateDir]) mkdirSync(directory, { recursive: true });
  const { port } = server.address() as AddressInfo;
  writeFileSync(join(files, 'web.toml'), `[[service]]\nname = "web"\nport = ${port}\n`);
  const env = await initService(cluster, 'agent', node, joinFile);
  const flags = `--no-docker --ip 127.0.0.1 --allow-loopback --log-level debug --hostname ${node}`.split(' ');
  return () => cluster.spawn(['registrator', ...flags, '--files', files, '--state-dir', stateDir], env);
}

const listRegistered = async (cluster: SecureCluster): Promise<string> =>
  ((await cluster.ctl('get /services/web/ --prefix --keys-only')).stdout.match(/web-\d+/g) ?? []).join(' ');

async function killDuringEnrollment(cluster: SecureCluster, node: string, joinFile: string, delayMs: number) {
  const startAgent = await prepareHost(cluster, node, joinFile);
  const status = await cluster.succeed('endpoint status');
  const leader = cluster.members.find(({ url }) => new RegExp(`^${url},.* true, false,`, 'm').test(status))!;
  const agent = startAgent();
  const hasSecret = () => readdirSync(cluster.path(node, 'state')).some((name) => name.startsWith('credential-'));
  await expect.poll(hasSecret, { ...PATIENCE, interval: 2 }).toBe(true);
  await sleep(delayMs);
  await Promise.all([agent.kill('SIGKILL'), leader.process!.kill('SIGKILL')]);
  const restarted = startAgent();
  cluster.launch(leader);
  await expect.poll(() => listRegistered(cluster), PATIENCE).toContain(node);
  await expect.poll(async () => (await cluster.ctl('endpoint health')).code, PATIENCE).toBe(0);
  expect((await cluster.listHosts()).filter((name) => name === node)).toHaveLength(1);
  return restarted;
}

/** Join files and host credentials are the only files that may contain a secret. */
async function expectNoLeaks(cluster: SecureCluster, secretCount: number): Promise<void> {
  const files = readdirSync(cluster.path(), { recursive: true, encoding: 'utf8' })
    .map((name) => cluster.path(name))
    .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile());
  const holdsSecret = (file: string) => /\.token$|\.join$|\/credential-[^/]+$/.test(file);
  const readSecret = (file: string) => /roster_([^\W_]{49})/.exec(readFileOrEmpty(file))?.[1];
  // A kill can leave a temporary file, which is empty or holds a secret that was never registered.
  const saved = files.filter((file) => holdsSecret(file) && !file.endsWith('.tmp')).map(readSecret);
  expect(saved).not.toContain(undefined);
  expect(new Set(saved).size).toBe(secretCount);
  const secrets = new Set(files.filter(holdsSecret).flatMap((file) => readSecret(file) ?? []));
  const token = (await cluster.succeed('token create scraper --user root')).trim();
  const ca = readFileSync(cluster.path('tls/ca.pem'));
  const metrics = await Promise.all(cluster.members.map(({ url }) => fetchMetrics(url, ca, token)));
  for (const text of metrics) expect(text).toContain('etcd_server_has_leader');
  const places = [
    ...metrics.map((text) => ['metrics', text]),
    ['rosterctl', cluster.transcript],
    ...files.filter((file) => !holdsSecret(file)).map((file) => [file, readFileOrEmpty(file, 'latin1')]),
    ...cluster.processes.flatMap(({ child: { pid, spawnargs }, stderr }) => [
      [`log of ${spawnargs.join(' ')}`, stderr],
      ...['cmdline', 'environ'].map((name) => [name, readFileOrEmpty(`/proc/${pid}/${name}`)]),
    ]),
  ];
  expect(
    places.filter(([, text]) => [...secrets].some((secret) => text!.includes(secret))).map(([name]) => name),
  ).toEqual([]);
}

function fetchMetrics(url: string, ca: Buffer, token: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { ca, agent: false, headers: { authorization: `Bearer ${token}` } };
    get(`${url}/metrics`, options, (response) => resolve(readText(response))).on('error', reject);
  });
}

it('joins with one file, recovers from a restore, and revokes one host', async (context) => {
  const balancer = await startNginx(requirePeers(context, 'nginx').nginx);
  onTestFinished(() => stopNginx(balancer));
  const cluster = await startCluster(3);
  const { path } = cluster;
  const web = await cluster.createJoinFile('web', '--preset agent --service web');
  const shortLived = await cluster.createJoinFile('short-lived', '--user web --ttl 1s');
  const edge = await cluster.createJoinFile('edge', '--preset renderer --prefix /config/');
  const backup = await cluster.createJoinFile('backup', '--preset backup');
  await cluster.succeed('put /config/web/color blue');

  const first = (await prepareHost(cluster, 'web-1', web))();
  const rendererEnv = await initService(cluster, 'renderer', 'edge', edge);
  const renderer = cluster.spawn(
    ['confd', '--watch', '--confdir', balancer.confDir, '--state-dir', path('renderer')],
    rendererEnv,
  );
  const command = ['--config', '/config/web/', '--', 'sh', '-c', `env > ${path('child-env')}`];
  const exec = cluster.spawn(['exec', '--state-dir', path('exec'), ...command], rendererEnv);
  expect(await exec.exited, exec.stderr).toBe(0);
  expect(readFileOrEmpty(path('child-env'))).toContain('COLOR=blue');
  expect(readFileOrEmpty(path('child-env'))).not.toContain('JOIN_FILE');
  await expect.poll(() => fetchRoot(balancer.port), PATIENCE).toBe('web-1');
  const backupEnv = { ...(await initService(cluster, 'backup', 'store', backup)), STATE_DIRECTORY: path('backup') };
  expect(await rosterctl(['backup', path('backups')], { env: backupEnv })).toMatchObject({ code: 0, stderr: '' });
  const snapshot = path('backups', readdirSync(path('backups')).find((name) => name.endsWith('.db'))!);
  const programs = ['backup', 'exec', 'renderer'].map((program) => `${hostname()}/${program}`);
  expect((await cluster.listHosts()).map((name) => name.replace(/-\w{6}$/, '')).sort()).toEqual(
    [...programs, 'web-1'].sort(),
  );

  await cluster.succeed(`token reopen ${shortLived}`);
  const third = (await prepareHost(cluster, 'web-3', shortLived))();
  writeFileSync(path('list.tmpl'), '{{range ls "services/web"}}{{.Key}} {{end}}');
  const template = `--template=${path('list.tmpl')}:${path('list')}`;
  const lister = cluster.spawn([
    'confd',
    template,
    '--join-file',
    shortLived,
    '--state-dir',
    path('lister'),
    '--node-name=web-3',
  ]);
  const readList = () =>
    readFileOrEmpty(path('list'))
      .match(/web-\d/g)
      ?.join(' ');
  const second = await killDuringEnrollment(cluster, 'web-2', web, 40);
  await expect.poll(() => listRegistered(cluster), PATIENCE).toBe('web-1 web-2 web-3');
  await waitForUpstreams(balancer, ['web-1', 'web-2', 'web-3'], performance.now());
  await expect.poll(readList, PATIENCE).toBe('web-1 web-2 web-3');
  const load = new LoadGenerator(balancer.port, 1);
  onTestFinished(() => load.stop());

  // The snapshot predates two hosts. In it, the join token of web-2 is valid, and that of web-3 has expired.
  // web-2 waits until the renderer has seen the restore. Otherwise, web-3 could be a minority, which is not held.
  second.child.kill('SIGSTOP');
  await cluster.restart(snapshot);
  await expect.poll(() => renderer.stderr, PATIENCE).toContain('holding those');
  second.child.kill('SIGCONT');
  for (const host of [third, lister])
    await expect.poll(() => host.stderr, PATIENCE).toContain('the join token has expired');
  expect(readList()).toBe('web-1 web-2 web-3');
  await expect.poll(() => listRegistered(cluster), PATIENCE).toBe('web-1 web-2');
  expect((await cluster.ctl('doctor')).stdout).toMatch(
    /enroll \(the token has expired\): web-3, web-3\/renderer-\w+\./,
  );
  await waitForUpstreams(balancer, ['web-1', 'web-2', 'web-3'], performance.now());
  await cluster.succeed(`token reopen ${shortLived}`);
  await expect.poll(() => listRegistered(cluster), PATIENCE).toBe('web-1 web-2 web-3');

  // The revoked host's web server keeps running, so a hold would keep it in the list.
  expect(await cluster.succeed('node revoke web-2')).toContain('with 1 credential, and removed 1 instance.');
  expect(await cluster.succeed('get /_roster/ --prefix --keys-only')).not.toMatch(/(?:instances\/web|nodes)\/web-2/);
  expect(await listRegistered(cluster)).toBe('web-1 web-3');
  await second.waitForLog('the host credential has been revoked');
  await waitForUpstreams(balancer, ['web-1', 'web-3'], performance.now());
  await expect.poll(readList, PATIENCE).toBe('web-1 web-3');
  expect(first.stderr).not.toContain('revoked');
  await load.stop();
  expect([load.failures, load.requestCount > 0]).toEqual([0, true]);

  await expectNoLeaks(cluster, 4 + 7);
});

it.runIf(KILL_DELAYS_MS.length > 0)('keeps one credential per host across kills', async () => {
  const cluster = await startCluster(3);
  const web = await cluster.createJoinFile('web');
  for (const delayMs of KILL_DELAYS_MS)
    await (await killDuringEnrollment(cluster, `web-${delayMs}`, web, delayMs)).kill('SIGTERM');
  const flags = '--name web --hostname web-9999 --port 0 --ip 127.0.0.1 --allow-loopback'.split(' ');
  const server = ['--', process.execPath, '-e', buildServiceSource('web', 'env')];
  const exec = cluster.spawn([
    'registrator',
    'exec',
    ...flags,
    '--join-file',
    web,
    '--state-dir',
    cluster.path('exec'),
    ...server,
  ]);
  onTestFinished(() => exec.kill('SIGTERM'));
  await expect.poll(() => listRegistered(cluster), PATIENCE).toBe('web-9999');
  await expectNoLeaks(cluster, 2 + KILL_DELAYS_MS.length);
  expect(await cluster.succeed('node revoke web-9999')).toContain('with 1 credential, and removed 1 instance.');
  expect(await listRegistered(cluster)).toBe('');
});

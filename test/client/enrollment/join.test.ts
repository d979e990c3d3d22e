import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { formatJoinToken, parseJoinToken } from '../../../client/credentials/join-token.ts';
import { generateSecret } from '../../../client/credentials/token-secret.ts';
import { formatCaDigest, parseAuthorities } from '../../../client/enrollment/ca-bundle.ts';
import { type JoinOptions, prepareJoin } from '../../../client/enrollment/join.ts';
import { Client } from '../../../client/etcd/client.ts';
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import type { MemberFallback } from '../../../client/transport/endpoint-set.ts';
import { KnownMembers } from '../../../client/transport/known-members.ts';
import { readSettings } from '../../../confd/cli/settings.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { issueCertificate } from '../../../server/transport/tls/issue.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { startFaultProxy } from '../../support/fault-proxy.ts';
import { freePort } from '../../support/ports.ts';
import { PATIENCE, SecureCluster } from '../../support/secure-cluster.ts';

const cluster = new SecureCluster();
const { path } = cluster;
let joinFile: string;

beforeAll(async () => {
  await cluster.start(1);
  joinFile = await cluster.createJoinFile('web');
});
afterAll(() => cluster.stop());

function startHost(node: string, options: Partial<JoinOptions> = {}, fallback?: MemberFallback) {
  const warnings: string[] = [];
  const log = { ...silentLogger, warn: (_fields: object, message: string) => void warnings.push(message) };
  const defaults = { joinFile, node, stateDir: path(node), program: 'agent', log, checkInIntervalMs: 200 } as const;
  const connection = prepareJoin({ ...defaults, ...options });
  const client = new Client({ ...connection, waitsForToken: true, timeoutMs: 30_000 }, fallback);
  onTestFinished(() => client.close());
  const calls = new CredentialCalls(client);
  /** Returns the host's name, or the error. */
  const identify = () => calls.identify().then(({ credential }) => credential!.name, String);
  return { client, calls, connection, identify, warnings };
}

const runDoctor = async () => (await cluster.ctl('doctor')).stdout;

function editToken(name: string, changes: object): string {
  writeFileSync(path(name), formatJoinToken({ ...parseJoinToken(readFileSync(joinFile, 'utf8')), ...changes }));
  return path(name);
}

function rename(name: string): void {
  vi.spyOn(os, 'hostname').mockReturnValue(name);
  syncBuiltinESMExports();
  onTestFinished(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });
}

it('enrolls each program separately, privately, and without changing the auth revision', async () => {
  const before = await cluster.succeed('auth status');
  expect(await startHost('one').identify()).toBe('one');
  const renderer = startHost('one', { program: 'renderer', stateDir: path('one-renderer') });
  expect(await renderer.identify()).toMatch(/^one\/renderer-\w{6}$/);
  expect(await cluster.succeed('auth status')).toBe(before);
  expect(readdirSync(path('one')).map((name) => statSync(path('one', name)).mode & 0o77)).toEqual([0, 0]);
  expect(await startHost('one', { joinFile: path('deleted') }).identify()).toBe('one');
  expect(() => startHost('two', { joinFile: path('deleted') })).toThrow('cannot read the join file');
  expect(await startHost('one', { stateDir: path('other') }).identify()).toContain('another host has this node name');
});

it.for(['renderer', 'exec', 'backup'] as const)(
  'keeps the name of an enrolled %s on a renamed host',
  async (program) => {
    const options = { program, node: undefined, stateDir: path(`renamed-${program}`) };
    rename('rejected');
    const rejected = startHost('', { ...options, joinFile: editToken('unknown.token', { secret: generateSecret() }) });
    expect(await rejected.identify()).toContain('does not know the join token');
    rejected.client.close();

    rename('before');
    const host = startHost('', options);
    expect(await host.identify()).toMatch(/^before\//);
    await expect.poll(() => readdirSync(options.stateDir), PATIENCE).toContain(`node-${program}`);
    rename('after');
    expect(startHost('', options).connection.token).toBe(host.connection.token);
  },
);

it.for(['renderer', 'exec', 'backup'] as const)(
  'keeps the %s credentials of containers that enrolled in one state directory without saving a name',
  async (program) => {
    const options = { program, stateDir: path(`shared-${program}`) };
    const names = ['left', 'right'];
    // With an explicit node name, no name is saved.
    for (const name of names) expect(await startHost(name, options).identify()).toContain(`${name}/`);
    for (const name of names) {
      rename(name);
      const host = startHost('', { ...options, node: undefined, joinFile: path('deleted') });
      expect(await host.identify()).toContain(`${name}/`);
      await expect.poll(() => readdirSync(options.stateDir), PATIENCE).toContain(`node-${program}`);
    }
  },
);

it('has renderers that share a credential publish under their own hostnames', async () => {
  const stateDir = path('shared-credential');
  const startRenderer = async (hostname: string, ...flags: string[]) => {
    rename(hostname);
    const { join, nodeName } = (await readSettings(['--join-file', joinFile, '--state-dir', stateDir, ...flags], {}))!;
    const host = startHost('', { program: 'renderer', node: undefined, ...join });
    return { enrolled: (await host.identify()).split('/')[0], published: nodeName };
  };
  expect(await startRenderer('first')).toEqual({ enrolled: 'first', published: 'first' });
  await expect.poll(() => readdirSync(stateDir), PATIENCE).toContain('node-renderer');
  expect(await startRenderer('second')).toEqual({ enrolled: 'first', published: 'second' });
  expect(await startRenderer('second', '--node-name', 'own')).toEqual({ enrolled: 'own', published: 'own' });
});

it('sends no secret to a server that the token does not vouch for', async () => {
  const host = startHost('wrong-ca', { joinFile: editToken('wrong-ca.token', { caFingerprints: ['other'] }) });
  await expect(host.calls.identify()).rejects.toMatchObject({
    kind: 'unreachable',
    message: expect.stringContaining('CA does not match'),
  });
  expect(await cluster.listHosts()).not.toContain('wrong-ca');
  // The agent's Consul API shares these settings with clients that do not enroll.
  const { endpoints, tls } = host.connection;
  const other = new Client({ endpoints, tls, dialTimeoutMs: 1_000 });
  onTestFinished(() => other.close());
  await expect(new CredentialCalls(other).fetchCaBundle()).rejects.toMatchObject({ kind: 'unreachable' });
  expect(() => startHost('plain', { endpoints: ['http://127.0.0.1:1'] })).toThrow('requires TLS');
});

it('uses another secret for a token with an unrelated CA', async () => {
  const first = startHost('moved');
  expect(await first.identify()).toBe('moved');
  const second = startHost('moved', { joinFile: editToken('moved.token', { caFingerprints: ['other'] }) });
  expect(second.connection.token).not.toBe(first.connection.token);
});

it('ends up with one credential wherever the host is interrupted', async () => {
  const proxy = await startFaultProxy(new URL(cluster.members[0]!.url).host);
  onTestFinished(() => proxy.close());
  proxy.answerDelayMs = 5;
  for (let step = 0, isDone = false; !isDone; step++) {
    expect(step).toBeLessThan(50);
    const [node, last] = [`crash-${step}`, proxy.answers + step];
    const host = startHost(node, { endpoints: [proxy.endpoint] });
    void host.identify().then((result) => {
      isDone = result === node;
    });
    await expect.poll(() => isDone || proxy.answers >= last, { ...PATIENCE, interval: 1 }).toBe(true);
    host.client.close();
    proxy.cut();
    expect(await startHost(node).identify()).toBe(node);
    expect((await cluster.listHosts()).filter((name) => name === node)).toHaveLength(1);
  }
});

it('node revoke fails for an unknown name, and blocks the name only with --force', async () => {
  expect(await cluster.ctl('node revoke hots1')).toMatchObject({
    code: 1,
    stdout: '',
    stderr: expect.stringContaining('nothing was revoked, because there is no node "hots1"'),
  });
  expect(await cluster.succeed('token hosts')).not.toContain('hots1');
  for (const line of ['node revoke hots1 --force', 'node revoke hots1', 'node forget hots1'])
    expect(await cluster.ctl(line)).toMatchObject({ code: 0 });
});

it('never enrolls again after a revocation, until the name and the credential are both gone', async () => {
  const hosts = [startHost('lost'), startHost('lost', { program: 'exec' })];
  for (const host of hosts) expect(await host.identify()).toMatch(/^lost/);
  const { stdout, stderr } = await cluster.ctl('node revoke lost');
  expect(stdout).toContain('2 credentials');
  expect(stderr).toContain('rosterctl token revoke web');
  for (const { calls } of hosts)
    await expect(calls.identify()).rejects.toMatchObject({ code: 'TokenRevoked', kind: 'unreachable' });
  expect(hosts[0]!.warnings).toEqual([expect.stringContaining('delete this file')]);
  expect(await startHost('lost', { program: 'backup' }).identify()).toContain('the node has been revoked');
  expect(await cluster.succeed('token hosts')).toContain('Revoked nodes: lost');
  expect(await cluster.succeed('node forget lost')).toContain('can enroll again');
  expect(await startHost('lost').identify()).toContain('revoked');
  rmSync(path('lost'), { recursive: true });
  expect(await startHost('lost').identify()).toBe('lost');
});

it('waits for a full or expired token to be reopened, and is listed by doctor meanwhile', async () => {
  const file = await cluster.createJoinFile('small', '--preset agent --max-hosts 1 --ttl 0');
  expect(await startHost('first', { joinFile: file }).identify()).toBe('first');
  const host = startHost('second', { joinFile: file });
  expect(await host.identify()).toContain('token reopen --max-hosts');
  expect((await cluster.ctl('doctor')).stdout).toMatch(/cannot enroll \(.*host limit\): second\./);
  expect(await cluster.succeed(`token reopen ${file} --max-hosts 5`)).toContain('does not expire');
  await expect.poll(host.identify, PATIENCE).toBe('second');

  await cluster.succeed(`token reopen ${file} --ttl 1s`);
  await sleep(1_000);
  const late = startHost('third', { joinFile: file });
  expect(await late.identify()).toContain('the join token has expired');
  await cluster.succeed(`token reopen ${file}`);
  await expect.poll(late.identify, PATIENCE).toBe('third');
  await cluster.succeed('token revoke small');
  expect(await late.identify()).toBe('third');
  expect((await cluster.ctl(`token reopen ${file}`)).stderr).toContain('has been revoked');
});

it('is reported by doctor if a copy of its credential is in use, but not if its directory is shared', async () => {
  for (const name of ['cloned', 'shared', 'shared']) await startHost(name).identify();
  cpSync(path('cloned'), path('clone'), { recursive: true });
  await startHost('cloned', { stateDir: path('clone') }).identify();
  await expect.poll(runDoctor, PATIENCE).toContain('share the credential of a host: cloned.');
});

it('is reported as unchecked by doctor if the caller lacks the root role', async () => {
  const skipped = 'cannot check enrolled hosts without the root role';
  writeFileSync(path('auditor.token'), await cluster.succeed('token create auditor --preset viewer'));
  expect((await cluster.ctl(`--token-file ${path('auditor.token')} doctor`)).stdout).toContain(skipped);
  expect(await runDoctor()).not.toContain(skipped);
});

it('is reported by doctor and node revoke if another pool has a host with its name', async () => {
  const other = { joinFile: await cluster.createJoinFile('billing'), stateDir: path('other-twin') };
  for (const host of [startHost('twin'), startHost('twin', other)]) expect(await host.identify()).toBe('twin');
  const names = 'twin (pool billing), twin (pool web)';
  expect(await runDoctor()).toContain(`hosts of different pools have the same node name: ${names}.`);
  expect(await cluster.ctl('node revoke twin')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('nothing was revoked'),
  });
  expect(await startHost('twin', other).identify()).toBe('twin');
  expect(await cluster.succeed('node revoke twin --force')).toContain('Revoked node twin with 2 credentials');
});

it("keeps working when the node's credential in its former pool is revoked", async () => {
  const moved = { joinFile: await cluster.createJoinFile('search') };
  for (const options of [{}, moved]) expect(await startHost('moved', options).identify()).toBe('moved');
  expect((await cluster.ctl('token revoke moved --pool other')).stderr).toContain('pool "other" has no host "moved"');
  expect((await cluster.ctl('token revoke moved')).stderr).toContain('no token has this name');
  for (let attempt = 0; attempt < 2; attempt++) await cluster.succeed('token revoke moved --pool web');
  expect(await startHost('moved').identify()).toContain('revoked');
  expect(await startHost('moved', moved).identify()).toBe('moved');
  expect(await runDoctor()).not.toContain('moved');
});

it('falls back to a learned member whose cluster ID a restore has changed', async () => {
  await startHost('restored').identify();
  const endpoints = [`https://127.0.0.1:${await freePort()}`];
  const members = new KnownMembers({ endpoints });
  members.replace({ clusterId: 1n, urls: [cluster.members[0]!.url] });
  const host = startHost('restored', { endpoints }, { members, polls: true });
  expect(await host.identify()).toBe('restored');
  // The agent's other clients rely on the new ID.
  await expect.poll(() => members.current.clusterId, PATIENCE).not.toBe(1n);
  expect(members.current.urls).toEqual([cluster.members[0]!.url]);
});

it('lets a backup job learn the members', async () => {
  const file = await cluster.createJoinFile('backup', '--preset backup');
  const flags = ['--join-file', file, '--state-dir', path('backup'), '--command-timeout=30s', '--dial-timeout=30s'];
  const endpoints = [cluster.members[0]!.url, `https://127.0.0.1:${await freePort()}`];
  const backUp = (endpoint: string) => rosterctl(['backup', path('backups'), '--endpoints', endpoint, ...flags]);
  expect(await backUp(endpoints[0]!)).toMatchObject({ code: 0, stderr: '' });
  // As if the job had learned this member before its only endpoint was retired.
  const members = new KnownMembers({ endpoints: endpoints.slice(1), stateDir: path('backup') });
  members.replace({ clusterId: 1n, urls: endpoints.slice(0, 1) });
  await members.save();
  expect(await backUp(endpoints[1]!)).toMatchObject({ code: 0, stderr: '' });
  expect(new KnownMembers({ endpoints: endpoints.slice(1), stateDir: path('backup') }).current.clusterId).not.toBe(1n);
});

it('treats a certificate without a name, as a proxy has, like no certificate', async () => {
  const [cert, key] = ['tls/ca.pem', 'tls/ca.key'].map((name) => readFileSync(path(name), 'utf8')) as [string, string];
  const request = { subject: { O: 'proxies' }, usage: ['clientAuth'], validityDays: 1 } as const;
  const tls = { ca: cert, ...(await issueCertificate(request, { cert, key })) };
  const client = new Client({ endpoints: [cluster.members[0]!.url], tls, timeoutMs: 30_000 });
  onTestFinished(() => client.close());
  await expect(client.status(cluster.members[0]!.url)).rejects.toMatchObject({ code: 'UserEmpty' });
  expect((await cluster.ctl('auth disable')).stderr).toContain('now reject clients that have only a token');
  onTestFinished(async () => {
    await cluster.succeed('auth enable');
  });
  await expect(client.range({ key: 'a' })).rejects.toMatchObject({ code: 'CertificateRequired' });
});

it('follows a CA rotation, but not a bundle that would lock it out', async () => {
  const host = startHost('rotating');
  const offline = startHost('offline');
  for (const each of [host, offline]) await each.identify();
  offline.client.close();
  const readDigest = async () => (await host.calls.identify().catch(() => undefined))?.credential?.ca_digest;
  const waitForBundle = async () => {
    await cluster.restart();
    const expected = formatCaDigest(parseAuthorities(readFileSync(path('tls/ca.pem'), 'utf8')));
    await expect.poll(readDigest, PATIENCE).toBe(expected);
  };
  expect(await cluster.tls('rotate start')).toContain('invalidates the join tokens');
  await waitForBundle();
  const lacking = /newest CA: (.*?)\. /.exec((await cluster.ctl('doctor')).stdout)![1]!.split(', ');
  expect([lacking.includes('offline (pool web)'), lacking.includes('rotating (pool web)')]).toEqual([true, false]);
  const newFile = await cluster.createJoinFile('renewed', '--user web');
  expect((await cluster.ctl('token list')).stderr).not.toContain('predate');
  await cluster.tls('renew');
  await cluster.tls('rotate finish');
  await waitForBundle();

  expect(await startHost('rotating').identify()).toBe('rotating');
  expect(await startHost('new').identify()).toContain('CA does not match');
  const outdated = /predate the cluster's CA and cannot enroll hosts: (.*?)\. Replace/s;
  for (const output of [(await cluster.ctl('token list')).stderr, await runDoctor()]) {
    const names = outdated.exec(output.replace(/\s+/g, ' '))![1]!.split(', ');
    expect([names.includes('web'), names.includes('renewed')]).toEqual([true, false]);
  }
  const tokens = JSON.parse(await cluster.succeed('token list -w json')) as object[];
  expect(tokens).toContainEqual(expect.objectContaining({ name: 'web', state: 'active', predatesCa: true }));
  expect(tokens).toContainEqual(expect.objectContaining({ name: 'renewed', predatesCa: false }));
  expect(await startHost('offline').identify()).toContain('if the CA was rotated, restart with a new join token');
  const returned = startHost('offline', { joinFile: newFile });
  expect(returned.connection.token).toBe(offline.connection.token);
  await expect.poll(returned.identify, PATIENCE).toBe('offline');

  cpSync(path('tls/peer-ca.pem'), path('tls/m/ca.pem'));
  await cluster.members[0]!.process!.kill('SIGKILL');
  cluster.launch(cluster.members[0]!);
  await expect.poll(host.identify, PATIENCE).toBe('rotating');
  await expect.poll(() => host.warnings, PATIENCE).toContainEqual(expect.stringContaining('keeping the previous one'));
  expect(await startHost('rotating').identify()).toBe('rotating');
});

import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { readTlsFiles } from '../../../client/credentials/credential-files.ts';
import { Client, type ClientOptions } from '../../../client/etcd/client.ts';
import { KnownMembers, type KnownMembersOptions } from '../../../client/transport/known-members.ts';
import type { TlsOptions } from '../../../client/transport/tls.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { startNode } from '../../../server/programs/embedded/embedded.ts';
import { createPki } from '../../server/programs/setup/directory.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { startEtcd } from '../../support/etcd.ts';
import { startFaultProxy } from '../../support/fault-proxy.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';

const ROOT = { user: 'root', password: 'secret' };

let member: EmbeddedStore;
let clusterId: bigint;
/** Another URL that the member advertises. Nothing listens on it. */
let secondUrl: string;
let deadEndpoint: string;

beforeAll(async () => {
  deadEndpoint = `127.0.0.1:${await freePort()}`;
  secondUrl = `http://127.0.0.1:${await freePort()}`;
  member = await startEmbedded();
  clusterId = await enableAuth(member.endpoint);
});
afterAll(() => member.stop());

/** Resolves with the cluster ID. */
async function enableAuth(endpoint: string, tls?: TlsOptions): Promise<bigint> {
  const client = new Client({ endpoints: [endpoint], ...(tls && { tls }) });
  try {
    await client.call(rpcs.userAdd, { name: ROOT.user, password: ROOT.password });
    await client.call(rpcs.userGrantRole, { user: 'root', role: 'root' });
    const { header } = await client.memberList();
    await client.call(rpcs.authEnable, {});
    return header!.cluster_id;
  } finally {
    client.close();
  }
}

function open(options: ClientOptions, extra: Partial<KnownMembersOptions> = {}, polls = true) {
  const members = new KnownMembers({ endpoints: options.endpoints, refreshIntervalMs: 20, ...extra });
  const client = new Client({ dialTimeoutMs: 5_000, ...options }, { members, polls });
  onTestFinished(() => client.close());
  return { client, members };
}

function createStateDir(): string {
  const directory = mkdtempSync(join(tmpdir(), 'roster-members-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

async function startProxy() {
  const proxy = await startFaultProxy(member.endpoint);
  onTestFinished(() => proxy.close());
  return proxy;
}

/** Starts a server that rejects every RPC, and reports `id` on its health probe. */
async function startProbeOnlyServer(id: string | undefined) {
  const requests: IncomingHttpHeaders[] = [];
  const server = createServer().on('stream', (stream: ServerHttp2Stream, headers) => {
    requests.push(headers);
    const reply = headers[':path'] === '/livez' ? { 'x-etcd-cluster-id': id } : { 'grpc-status': '7' };
    stream.on('error', () => {}).respond({ ':status': 200, ...reply }, { endStream: true });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests };
}

it('falls back to a member that requires authentication when the configured endpoint is silent', async () => {
  const proxy = await startProxy();
  proxy.silent = true;
  const { client, members } = open({ endpoints: [proxy.endpoint], ...ROOT });
  members.replace({ clusterId, urls: [`http://${member.endpoint}`] });
  await expect(client.range({ key: 'a' })).resolves.toMatchObject({ header: { cluster_id: clusterId } });
});

it('falls back to an etcd member that requires authentication', async (context) => {
  const etcd = await startEtcd(requirePeers(context, 'etcd').etcd);
  onTestFinished(() => etcd.stop());
  const id = await enableAuth(etcd.endpoint);
  const direct = open({ endpoints: [etcd.endpoint], ...ROOT });
  await direct.client.range({ key: 'a' });
  await expect.poll(() => direct.members.current).toEqual({ clusterId: id, urls: [`http://${etcd.endpoint}`] });

  const { client, members } = open({ endpoints: [deadEndpoint], ...ROOT });
  members.replace(direct.members.current);
  await expect(client.range({ key: 'a' })).resolves.toMatchObject({ header: { cluster_id: id } });
});

it('does not contact a learned member while a configured endpoint responds', async () => {
  const other = await startProbeOnlyServer('1');
  const { client, members } = open({ endpoints: [deadEndpoint, member.endpoint], ...ROOT }, {}, false);
  members.replace({ clusterId, urls: [other.url] });
  await client.range({ key: 'a' });
  expect(other.requests).toEqual([]);
});

it('rejects a member of another cluster', async () => {
  const { client, members } = open({ endpoints: [deadEndpoint], dialTimeoutMs: 200, ...ROOT });
  members.replace({ clusterId: 1n, urls: [`http://${member.endpoint}`] });
  await expect
    .poll(() => client.range({ key: 'a' }).catch((error: Error) => error.message))
    .toContain(`${member.endpoint} (learned): the server belongs to cluster ${clusterId.toString(16)}, not 1`);
  expect(client.token).toBeUndefined();
});

it.each([
  ['2', 'the server belongs to cluster 2, not 1'],
  [undefined, 'the server did not report its cluster ID'],
])('sends no credential to a server whose cluster ID is %s', async (id, reason) => {
  const other = await startProbeOnlyServer(id);
  const { client, members } = open({ endpoints: [deadEndpoint], dialTimeoutMs: 200, token: 'secret' });
  members.replace({ clusterId: 1n, urls: [other.url] });
  await expect.poll(() => client.range({ key: 'a' }).catch((error: Error) => error.message)).toContain(reason);
  expect(JSON.stringify(other.requests)).not.toMatch(/secret|Range/);
});

it('accepts the cluster ID from the health probe', async () => {
  const probe = await fetch(`http://${member.endpoint}/livez`);
  const other = await startProbeOnlyServer(probe.headers.get('x-etcd-cluster-id')!);
  const { client, members } = open({ endpoints: [deadEndpoint], token: 'secret' }, {}, false);
  members.replace({ clusterId, urls: [other.url] });
  await expect(client.range({ key: 'a' })).rejects.toMatchObject({ status: 7 });
  expect(other.requests.at(-1)).toMatchObject({ ':path': rpcs.range.path, token: 'secret' });
});

it('adopts the cluster behind a configured endpoint, as after a restore', async () => {
  const stateDir = createStateDir();
  const endpoints = [member.endpoint];
  const { client, members } = open({ endpoints, ...ROOT }, { stateDir });
  members.replace({ clusterId: 1n, urls: [secondUrl] });
  await members.save();
  await client.range({ key: 'a' });
  await expect
    .poll(() => new KnownMembers({ endpoints, stateDir }).current)
    .toEqual({ clusterId, urls: [`http://${member.endpoint}`] });
});

it('keeps no members behind a proxy', async () => {
  const { client, members } = open({ endpoints: [(await startProxy()).endpoint], ...ROOT });
  members.replace({ clusterId: 1n, urls: [secondUrl] });
  await client.range({ key: 'a' });
  await expect.poll(() => members.current.urls).toEqual([]);
});

it('keeps its members when it may not list them', async () => {
  const messages: string[] = [];
  const log = { ...silentLogger, debug: (_fields: object, message: string) => void messages.push(message) };
  const { client, members } = open({ endpoints: [member.endpoint] }, { log });
  members.replace({ clusterId, urls: [secondUrl] });
  await client.call(rpcs.authStatus, {});
  await expect.poll(() => messages).toContain('cannot list the cluster members');
  expect(members.current.urls).toEqual([secondUrl]);
});

it('restores saved members only for the same endpoints, and ignores a damaged file', async () => {
  const stateDir = createStateDir();
  const members = new KnownMembers({ endpoints: ['127.0.0.1:1', '127.0.0.1:2'], stateDir });
  members.replace({ clusterId, urls: [secondUrl] });
  await members.save();
  const load = (...endpoints: string[]) => new KnownMembers({ endpoints, stateDir }).current.urls;
  expect(load('http://127.0.0.1:2', '127.0.0.1:1')).toEqual([secondUrl]);
  expect(load('127.0.0.1:3')).toEqual([]);
  writeFileSync(join(stateDir, readdirSync(stateDir)[0]!), '{"urls":7}');
  expect(load('127.0.0.1:1', '127.0.0.1:2')).toEqual([]);
});

it('verifies both the certificate and the cluster of a member whose client certificates are optional', async () => {
  const { path } = await createPki('127.0.0.1');
  const port = await freePort();
  const url = `https://127.0.0.1:${port}`;
  const flags = {
    'listen-client-urls': url,
    'advertise-client-urls': url,
    'cert-file': path('a/cert.pem'),
    'key-file': path('a/key.pem'),
    'trusted-ca-file': path('ca.pem'),
    'client-cert-optional': true,
    'bcrypt-cost': 4,
  };
  const node = await startNode({ port, flags });
  onTestFinished(() => node.stop());
  const ca = path('ca.pem');
  const id = await enableAuth(url, readTlsFiles({ ca, cert: path('root/cert.pem'), key: path('root/key.pem') }));
  const read = (options: Partial<ClientOptions>) => {
    const { client, members } = open({ endpoints: [`https://${deadEndpoint}`], ...ROOT, ...options });
    members.replace({ clusterId: id, urls: [url] });
    return client.range({ key: 'a' });
  };
  await expect(read({ tls: readTlsFiles({ ca }) })).resolves.toMatchObject({ header: { cluster_id: id } });
  await expect(read({ tls: { insecureSkipVerify: true }, dialTimeoutMs: 500 })).rejects.toThrow(`${url} (learned): `);
});

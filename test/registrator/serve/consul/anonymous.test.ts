import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { request as sendHttp } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { rosterctl } from '../../../ctl/run-ctl.ts';
import { freePort } from '../../../support/ports.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';
import { type ApiAgentOptions, startApiAgent } from '../api/agent.ts';

type Agent = Awaited<ReturnType<typeof startApiAgent>>;
type Request = readonly [method: string, path: string, body?: unknown];

const TOKEN = { 'x-consul-token': 'root:pw' };
const layouts = [parseLayout('json')];
let directory: string;
let store: RunningRoster;
let root: Client;
let agent: Agent;

const start = (options: Partial<ApiAgentOptions>) =>
  startApiAgent({ endpoint: store.endpoint, user: 'root:pw', layouts, ...options });

async function expectStatus(status: number, requests: readonly Request[], headers = {}, target = agent) {
  for (const [method, path, body] of requests) {
    const response = await target.ask(method, path, body, headers);
    expect(response.status, `${method} ${path} ${JSON.stringify(body)}: ${response.text}`).toBe(status);
  }
}

const register = (fields: object): Request => ['PUT', '/v1/agent/service/register', { Port: 80, ...fields }];
const registerNative = (fields: object): Request => ['POST', '/services', { port: 80, ...fields }];
const registerExternal = (Node: string, fields: object): Request => [
  'PUT',
  '/v1/catalog/register',
  { Node, Address: '10.0.0.50', Service: { Port: 80, ...fields } },
];
const listChanges = (id: string): Request[] => [
  register({ Name: id, Check: { TTL: '1h' } }),
  ['PUT', '/v1/agent/check/register', { Name: `more-${id}`, ServiceID: id, TTL: '1h' }],
  ['PUT', `/v1/agent/check/fail/service:${id}`],
  ['PUT', `/v1/agent/check/update/service:${id}`, { Status: 'critical' }],
  ['PUT', `/v1/agent/check/deregister/service:${id}`],
  ['PUT', `/v1/agent/service/maintenance/${id}?enable=true`],
  ['PUT', `/v1/agent/service/deregister/${id}`],
];

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-anonymous-'));
  const files = join(directory, 'files');
  await mkdir(files);
  await writeFile(join(files, 'db.toml'), '[[service]]\nname="db"\nid="d1"\nport=5432\ncheck={ttl="1h"}\n');
  store = await startRoster();
  for (const command of ['user add root:pw', 'user grant-role root root', 'auth enable']) {
    const flags = ['--endpoints', store.endpoint, '--dial-timeout=60s', '--command-timeout=60s'];
    const { code, stderr } = await rosterctl([...flags, ...command.split(' ')]);
    expect(code, stderr).toBe(0);
  }
  root = new Client({ endpoints: [store.endpoint], user: 'root', password: 'pw' });
  agent = await start({ files, enableDiscovery: true });
  await agent.agent.ready;
});
afterAll(async () => {
  await agent?.stop();
  root?.close();
  await store?.stop();
  await rm(directory, { recursive: true });
});

it('cannot take the ID of an instance that it may not change', async () => {
  await expectStatus(403, [register({ Name: 'other', ID: 'd1' })]);
});

it('declares a route only with a token', async () => {
  const Meta = { 'roster-route': 'a.test' };
  const requests = [
    registerNative({ name: 'r1', routes: ['a.test'] }),
    register({ Name: 'r2', Meta }),
    registerExternal('n1', { Service: 'r3', Meta }),
  ];
  await expectStatus(403, requests);
  expect((await root.getPrefix('/catalog/r')).kvs).toEqual([]);
  await expectStatus(200, requests, TOKEN);
});

it("cannot join a service that has routes, or replace another host's instance", async () => {
  await root.put('/catalog/shop/s1', JSON.stringify({ ip: '10.0.0.9', port: 80, routes: ['shop.test'] }));
  await root.put('/catalog/mail/m1', JSON.stringify({ ip: '10.0.0.9', port: 25, node: 'h2', origin: 'api' }));
  await expectStatus(403, [
    registerNative({ name: 'shop' }),
    register({ Name: 'Shop' }),
    registerExternal('n2', { Service: 'shop' }),
    registerNative({ name: 'mail', id: 'm1' }),
    ['PUT', '/v1/catalog/deregister', { Node: 'h2', ServiceID: 'm1' }],
  ]);
  await expectStatus(200, [registerNative({ name: 'mail', id: 'm2' })]);
});

it('manages its own instances', async () => {
  await expectStatus(200, [
    register({ Name: 'own' }),
    ...listChanges('own'),
    ...Array<Request>(2).fill(registerNative({ name: 'native', id: 'n', check: { ttl: '1h' } })),
    ['PUT', '/services/native/n/fail'],
    ['PUT', '/services/native/n/maintenance'],
    ['DELETE', '/services/native/n/maintenance'],
    ['DELETE', '/services/native/n'],
    ...Array<Request>(2).fill(registerExternal('n3', { Service: 'hosted' })),
    ['PUT', '/v1/catalog/deregister', { Node: 'n3' }],
  ]);
});

it('sends heartbeats for other instances, but does not change them or their node', async () => {
  const nodeCheck: Request = ['PUT', '/v1/agent/check/register', { Name: 'disk', TTL: '1h', Status: 'passing' }];
  const theirs = [register({ Name: 'pay', Check: { TTL: '1h' } }), registerExternal('n4', { Service: 'vault' })];
  await expectStatus(200, [...theirs, nodeCheck], TOKEN);
  await expectStatus(200, [['PUT', '/v1/agent/check/register', { Name: 'c', ServiceID: 'pay', TTL: '1h' }]], TOKEN);
  await expectStatus(403, [
    ...theirs,
    ...listChanges('pay'),
    register({ Name: 'other', ID: 'pay' }),
    ['PUT', '/services/db/d1/fail'],
    ['PUT', '/services/db/d1/maintenance'],
    ['DELETE', '/services/db/d1/maintenance'],
    ['PUT', '/v1/agent/service/maintenance/d1?enable=true'],
    ['PUT', '/v1/agent/maintenance?enable=true'],
    nodeCheck,
    ['PUT', '/v1/agent/check/fail/disk'],
    ['PUT', '/v1/catalog/deregister', { Node: 'n4' }],
    ['PUT', '/v1/catalog/register', { Node: 'n4', Address: '10.0.0.66' }],
  ]);
  await expectStatus(200, [
    ['PUT', '/services/db/d1/pass'],
    ['PUT', '/v1/agent/check/pass/service:pay'],
    ['PUT', '/v1/agent/check/update/service:pay', { Status: 'passing' }],
    ['PUT', '/v1/agent/check/pass/disk'],
  ]);
});

it('remembers across a restart who may change an instance', async () => {
  const options = { hostname: 'h3', stateDir: join(directory, 'state') };
  const first = await start(options);
  await expectStatus(200, [register({ Name: 'open' })], {}, first);
  await expectStatus(200, [register({ Name: 'closed' })], TOKEN, first);
  await first.stop({ kind: 'keep' });
  const second = await start(options);
  onTestFinished(() => second.stop());
  await expectStatus(200, [register({ Name: 'open' }), ['PUT', '/v1/agent/service/deregister/open']], {}, second);
  await expectStatus(403, [['PUT', '/v1/agent/service/deregister/closed']], {}, second);
});

it('needs no token on a Unix socket', async () => {
  const socketPath = join(directory, 'api.sock');
  const local = await start({ hostname: 'h4', api: { path: socketPath } });
  onTestFinished(() => local.stop());
  const status = await new Promise((resolve, reject) =>
    sendHttp({ socketPath, method: 'POST', path: '/services' }, (response) => resolve(response.resume().statusCode))
      .on('error', reject)
      .end(JSON.stringify({ name: 'socket', port: 80, routes: ['s.test'] })),
  );
  expect(status).toBe(200);
});

it('declares no route before the agent knows whether the cluster has authentication', async () => {
  const cold = await start({ hostname: 'h5', endpoint: `127.0.0.1:${await freePort()}` });
  onTestFinished(() => cold.stop({ kind: 'keep' }));
  await expectStatus(500, [registerNative({ name: 'early', routes: ['e.test'] })], {}, cold);
}, 60_000);

/** Tests node-level checks, which apply to every service on their host. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { type InstanceRecord, parseInstanceRecord } from '../../../../model/services/layout.ts';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { HOST_CHECKS_MAX } from '../../../../registrator/sources/api/host-checks.ts';
import { type RunningStore, readContents, startStore } from '../../store.ts';
import { eventually } from '../../wait.ts';
import { startApiAgent } from '../api/agent.ts';

let store: RunningStore;
let client: Client;
let stateDir: string;
let agent: Awaited<ReturnType<typeof startApiAgent>>;
let otherAgent: typeof agent;

const start = (options = {}) =>
  startApiAgent({
    endpoint: store.endpoint,
    layouts: ['json', 'address'].map(parseLayout),
    enableDiscovery: true,
    ...options,
  });

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint] });
  stateDir = await mkdtemp(join(tmpdir(), 'roster-host-checks-'));
  [agent, otherAgent] = await Promise.all([
    start({ stateDir }),
    start({ hostname: 'h2', dnsAddress: { host: '::1', port: 8600 } }),
  ]);
  await Promise.all([agent.agent.ready, otherAgent.agent.ready]);
  const web = { Name: 'web', Port: 80, Check: { TTL: '1h', Status: 'passing' } };
  for (const target of [agent, otherAgent]) await target.ask('PUT', '/v1/agent/service/register', web);
  await eventually('both are registered', async () => (await queryHealth('service/web')).length === 2);
});
afterAll(async () => {
  await Promise.all([agent?.stop(), otherAgent?.stop()]);
  client?.close();
  await store?.stop();
  await rm(stateDir, { recursive: true });
});

const put = (path: string, body?: unknown) => agent.ask('PUT', `/v1/agent/${path}`, body);
/** Queries through the other agent, which sees the checks only through the store. */
const queryHealth = async (path: string) =>
  JSON.parse((await otherAgent.ask('GET', `/v1/health/${path}`)).text) as object[];
const listNodeNames = async (path: string) =>
  (await queryHealth(path)).map((entry) => (entry as { Node: { Node: string } }).Node.Node);
const listAddressKeys = async () => Object.keys((await readContents(client, '/services/web')).pairs);

it('a critical check marks all services on its host unhealthy for every reader', async () => {
  const check = { Name: 'disk', Notes: 'space on /', TTL: '1h', Status: 'passing' };
  expect(await put('check/register', check)).toEqual({ status: 200, text: '' });
  await expect
    .poll(() => queryHealth('node/h1'))
    .toMatchObject([
      { CheckID: 'disk', Name: 'disk', Status: 'passing', Notes: 'space on /', Type: 'ttl', ServiceID: '' },
      { CheckID: 'serfHealth' },
      { ServiceName: 'web', Status: 'passing' },
    ]);
  expect(await listNodeNames('service/web?passing')).toEqual(['h1', 'h2']);

  expect((await put('check/fail/disk?note=full')).status).toBe(200);
  await expect.poll(() => listNodeNames('service/web?passing')).toEqual(['h2']);
  await expect
    .poll(() => queryHealth('state/critical'))
    .toMatchObject([{ Node: 'h1', CheckID: 'disk', Output: 'full' }]);
  expect(await queryHealth('checks/web')).toMatchObject([{ Status: 'passing' }, { Status: 'passing' }]);
  await expect.poll(listAddressKeys).toEqual(['/services/web/h2:web:80']);
  expect((await agent.ask('GET', '/v1/agent/health/service/name/web?format=text')).text).toBe('critical');

  // A warning excludes the services only from `passing` queries.
  await put('check/warn/disk?note=nearly+full');
  await expect.poll(listAddressKeys).toHaveLength(2);
  expect(await listNodeNames('service/web?passing')).toEqual(['h2']);
  expect(JSON.parse((await agent.ask('GET', '/v1/agent/checks')).text)).toMatchObject({
    disk: { Status: 'warning', Output: 'nearly full' },
  });

  expect((await put('check/deregister/disk')).status).toBe(200);
  await expect.poll(() => listNodeNames('service/web?passing')).toEqual(['h1', 'h2']);
  await expect.poll(() => queryHealth('node/h1')).toHaveLength(2);
});

it('host checks and maintenance mode survive an agent restart', async () => {
  await put('check/register', { Name: 'disk', TTL: '1h', Status: 'passing' });
  await put('check/register', { ID: 'a/b c', Name: 'port', TCP: '127.0.0.1:1', Interval: '1h' });
  await put('maintenance?enable=true&reason=upgrade');
  await expect.poll(() => queryHealth('node/h1')).toHaveLength(5);
  await agent.stop({ kind: 'keep' });
  agent = await start({ stateDir });
  await agent.agent.ready;
  await expect
    .poll(() => queryHealth('node/h1'))
    .toMatchObject([
      { CheckID: '_node_maintenance', Status: 'critical', Notes: 'upgrade', Type: 'maintenance' },
      { CheckID: 'a/b c', Status: 'critical', Type: 'tcp' },
      { CheckID: 'disk', Status: 'passing' },
      { CheckID: 'serfHealth' },
      { Status: 'passing' },
    ]);
  expect((await put('check/pass/_node_maintenance')).status).toBe(404);
  await put('maintenance?enable=false');
  await put(`check/deregister/${encodeURIComponent('a/b c')}`);
  await expect.poll(() => listNodeNames('service/web?passing')).toEqual(['h1', 'h2']);
});

it('rejects checks over the limit and check IDs that are already in use', async () => {
  for (let index = 1; index < HOST_CHECKS_MAX; index++) await put('check/register', { Name: `c${index}`, TTL: '1h' });
  expect(await put('check/register', { Name: 'more', TTL: '1h' })).toMatchObject({ status: 503 });
  expect(await put('check/register', { Name: 'c1', TTL: '25h' })).toMatchObject({ status: 200 });
  for (let index = 1; index < HOST_CHECKS_MAX; index++) await put(`check/deregister/c${index}`);
  await put('service/register', { Name: 'job', Port: 9, Check: { CheckID: 'own', TTL: '1h' } });
  expect(await put('check/register', { Name: 'own', TTL: '1h' })).toMatchObject({ status: 409 });
});

it('accepts third-party documents that use the `host` field for another purpose', () => {
  const { instance } = parseInstanceRecord('db/1', '{"ip":"10.0.0.1","port":1,"host":"db1"}') as InstanceRecord;
  expect([instance.ip, instance.host]).toEqual(['10.0.0.1', undefined]);
});

it('reports its DNS address and lack of a service mesh to Nomad', async () => {
  const readConfig = async (target: typeof agent) =>
    JSON.parse((await target.ask('GET', '/v1/agent/self')).text).DebugConfig;
  expect(await readConfig(agent)).toMatchObject({ DNSPort: -1, DNSAddrs: [], ConnectEnabled: false, GRPCPort: -1 });
  expect(await readConfig(otherAgent)).toMatchObject({
    DNSPort: 8600,
    DNSAddrs: ['tcp://[::1]:8600', 'udp://[::1]:8600'],
  });
});

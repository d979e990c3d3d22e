import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { EXTERNAL_CHECKS_MAX } from '../../../../registrator/serve/consul/external/draft.ts';
import { type RunningStore, readContents, startStore } from '../../store.ts';
import { startApiAgent } from '../api/agent.ts';

let store: RunningStore;
let client: Client;
let agent: Awaited<ReturnType<typeof startApiAgent>>;
const layouts = ['json', 'address'].map(parseLayout);

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});
beforeEach(async () => {
  agent = await startApiAgent({ endpoint: store.endpoint, layouts, enableDiscovery: true });
  await agent.agent.ready;
});
afterEach(() => agent.stop());

const put = (path: string, body: object) => agent.ask('PUT', `/v1/${path}`, body);
const get = async (path: string) => JSON.parse((await agent.ask('GET', `/v1/${path}`)).text);
const queryHealth = (path: string) => get(`health/service/${path}`);
const readAddresses = async () => (await readContents(client, '/services/')).pairs;
const SUCCESS = { status: 200, text: 'true\n' };

it("does not report success when asked to remove a failed agent's node", async () => {
  await client.put(
    '/_roster/nodes/lost/agent-1',
    JSON.stringify({ role: 'agent', version: '0.5.0', details: { address: '10.0.0.9' } }),
  );
  await expect.poll(() => get('health/node/lost')).toMatchObject([{ Status: 'critical' }]);
  const text = expect.stringContaining('rosterctl node forget');
  expect(await put('catalog/deregister', { Node: 'lost' })).toEqual({ status: 409, text });
  expect(await put('agent/force-leave/lost', {})).toEqual({ status: 501, text });
  await client.delete('/_roster/nodes/lost/agent-1');
});

it('keeps agentless external services until they are deregistered', async () => {
  const mail = { Node: 'ext1', Address: '10.0.0.50', Service: { Service: 'mail', Port: 25, Tags: ['smtp'] } };
  expect(await put('catalog/register', mail)).toEqual(SUCCESS);
  expect(await queryHealth('mail?passing')).toMatchObject([
    { Node: { Node: 'ext1' }, Service: { Address: '10.0.0.50', Port: 25, Tags: ['smtp'] } },
  ]);
  expect(await readAddresses()).toEqual({ '/services/mail/ext1:mail:25': '10.0.0.50:25' });
  // Registering with a different port replaces the registration.
  expect(await put('catalog/register', { ...mail, Service: { Service: 'mail', Port: 26 } })).toEqual(SUCCESS);
  expect(await readAddresses()).toEqual({ '/services/mail/ext1:mail:26': '10.0.0.50:26' });
  // An external monitor reports the service's status.
  const report = (Status: string) =>
    put('catalog/register', { Node: 'ext1', Address: '10.0.0.50', Check: { Name: 'up', ServiceID: 'mail', Status } });
  expect(await report('critical')).toEqual(SUCCESS);
  expect(await queryHealth('mail?passing')).toEqual([]);
  expect(await queryHealth('mail')).toMatchObject([{ Service: { Port: 26 } }]);
  expect(await readAddresses()).toEqual({});
  expect(await report('passing')).toEqual(SUCCESS);
  await agent.stop();
  agent = await startApiAgent({ endpoint: store.endpoint, layouts, enableDiscovery: true });
  expect(await queryHealth('mail?passing')).toHaveLength(1);
  expect(await put('catalog/deregister', { Node: 'ext1', ServiceID: 'mail' })).toEqual(SUCCESS);
  expect(await queryHealth('mail')).toEqual([]);
  expect(await readAddresses()).toEqual({});
  expect(await put('catalog/deregister', { Node: 'ext1' })).toEqual(SUCCESS);
});

it('returns an external node, its service and its checks as they were registered', async () => {
  const node = { Node: 'Ext2', Address: 'db.invalid', NodeMeta: { Rack: 'a:1' } };
  const Service = {
    ID: 'pg/1',
    Service: 'Pg',
    Port: 5432,
    Meta: { apiVersion: '2' },
    Weights: { Passing: 5, Warning: 2 },
  };
  const lag = { CheckID: 'lag', ServiceID: 'pg/1', Status: 'warning', Definition: { TCP: 'db.invalid:5432' } };
  expect(await put('catalog/register', node)).toEqual(SUCCESS);
  expect(await get('catalog/nodes?node-meta=Rack:a:1')).toMatchObject([{ Node: 'Ext2', Address: 'db.invalid' }]);
  expect(await put('catalog/register', { Node: 'ext2', SkipNodeUpdate: true, Service, Check: lag })).toEqual(SUCCESS);
  expect(await queryHealth('pg')).toMatchObject([
    { Node: { Meta: node.NodeMeta }, Service: { ...Service, Address: 'db.invalid' }, Checks: [lag] },
  ]);
  expect(await queryHealth('pg?passing')).toEqual([]);
  expect(await get('agent/members')).toHaveLength(1);

  expect(await put('catalog/register', { ...node, Address: '10.0.0.60', Check: { Name: 'ping' } })).toEqual(SUCCESS);
  expect(await get('health/node/ext2')).toMatchObject([lag, { CheckID: 'ping', Status: 'critical' }]);
  expect(await readAddresses()).toEqual({});
  await put('catalog/deregister', { Node: 'Ext2', CheckID: 'ping' });
  expect(Object.values(await readAddresses())).toEqual(['10.0.0.60:5432']);
  await put('catalog/deregister', { Node: 'Ext2', ServiceID: 'pg/1' });
  expect(await get('catalog/node-services/Ext2')).toMatchObject({ Node: { Node: 'Ext2' }, Services: [] });
  await put('catalog/deregister', { Node: 'Ext2' });
  expect(await get('catalog/node/Ext2')).toBeNull();
});

it('updates and removes an external service written by version 0.2.0 without losing concurrent checks', async () => {
  const record = { ip: '10.0.0.61', port: 25, state: 'failing', origin: 'catalog:old' };
  await client.put('/catalog/smtp/old:smtp1:25', JSON.stringify(record));
  const report = (Name: string) =>
    put('catalog/register', {
      Node: 'old',
      Address: record.ip,
      Check: { Name, ServiceID: 'smtp1', Status: 'passing' },
    });
  await Promise.all(['a', 'b', 'c'].map(report));
  expect(await queryHealth('smtp?passing')).toMatchObject([{ Service: { ID: 'smtp1' }, Checks: [{}, {}, {}] }]);
  await put('catalog/deregister', { Node: 'old' });
  expect(await queryHealth('smtp')).toEqual([]);
});

it.each([
  [{ Service: { Service: 'a', Check: { TTL: '5s' } } }, 400],
  [{ Address: 'fe80::1%eth0' }, 400],
  [{ Checks: Array.from({ length: EXTERNAL_CHECKS_MAX + 1 }, (_, i) => ({ Name: `c${i}` })) }, 400],
  [{ Check: { Name: 'a', ServiceID: 'none' } }, 500],
  [{ Node: 'H1' }, 409],
])('stores nothing for invalid registration %#', async (fields, status) => {
  expect(await put('catalog/register', { Node: 'bad', Address: '10.0.0.62', ...fields })).toMatchObject({ status });
  expect(await get('catalog/nodes')).toMatchObject([{ Node: 'h1', Address: '10.0.0.7' }]);
});

it('does not modify services that an agent manages', async () => {
  expect((await put('agent/service/register', { ID: 'db', Name: 'db', Port: 5432 })).status).toBe(200);
  await expect.poll(() => queryHealth('db?passing')).toHaveLength(1);
  const conflicting = { Node: 'h1', Address: '10.0.0.9', Service: { Service: 'db', Port: 5432 } };
  expect(await put('catalog/register', conflicting)).toMatchObject({ status: 409 });
  expect(await put('catalog/deregister', { Node: 'h1', ServiceID: 'db' })).toEqual(SUCCESS);
  expect(await queryHealth('db')).toMatchObject([{ Service: { Address: '10.0.0.7' } }]);
});

it('puts the whole node into maintenance, and lists the members', async () => {
  await put('agent/service/register', { ID: 'web', Name: 'web', Port: 80 });
  await expect.poll(() => queryHealth('web?passing')).toHaveLength(1);
  const maintain = (query: string) => agent.ask('PUT', `/v1/agent/maintenance${query}`);
  expect(await maintain('')).toEqual({ status: 400, text: 'Missing value for enable' });
  expect(await maintain('?enable=true&reason=upgrade')).toEqual({ status: 200, text: '' });
  const readChecks = async () => JSON.parse((await agent.ask('GET', '/v1/agent/checks')).text);
  expect(await readChecks()).toMatchObject({ _node_maintenance: { Status: 'critical', Notes: 'upgrade' } });
  await put('agent/service/register', { ID: 'new', Name: 'web', Port: 81 });
  await expect.poll(() => queryHealth('web')).toHaveLength(2);
  await expect.poll(() => queryHealth('web?passing')).toEqual([]);
  await maintain('?enable=false');
  await expect.poll(() => queryHealth('web?passing')).toHaveLength(2);
  expect(await readChecks()).not.toHaveProperty('_node_maintenance');
  const members = JSON.parse((await agent.ask('GET', '/v1/agent/members')).text);
  expect(members).toMatchObject([{ Name: 'h1', Addr: '10.0.0.7', Status: 1 }]);
});

it("blocks a query until the service's content hash changes", async () => {
  const read = async (query = '') => JSON.parse((await agent.ask('GET', `/v1/agent/service/web${query}`)).text);
  await put('agent/service/register', { ID: 'web', Name: 'web', Port: 80 });
  const { ContentHash: hash } = await read();
  expect((await read(`?hash=${hash}&wait=10ms`)).ContentHash).toBe(hash);
  const next = read(`?hash=${hash}&wait=2m`);
  await put('agent/service/register', { ID: 'web', Name: 'web', Port: 81 });
  expect(await next).toMatchObject({ Port: 81, ContentHash: expect.not.stringContaining(hash) });
});

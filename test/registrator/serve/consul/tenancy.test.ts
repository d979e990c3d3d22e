import { afterAll, beforeAll, expect, it } from 'vitest';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { type RunningStore, startStore } from '../../store.ts';
import { startApiAgent } from '../api/agent.ts';

let store: RunningStore;
let agent: Awaited<ReturnType<typeof startApiAgent>>;

beforeAll(async () => {
  store = await startStore();
  const layouts = ['json', 'address'].map(parseLayout);
  agent = await startApiAgent({ endpoint: store.endpoint, layouts, enableDiscovery: true, kv: '/config/' });
  await agent.agent.ready;
  await agent.ask('PUT', '/v1/kv/app/db', 'prod');
});
afterAll(async () => {
  await agent?.stop();
  await store?.stop();
});

const REJECTED_RESPONSE = { status: 400, text: expect.stringMatching(/not supported/) };
const readKey = async (query = '') => (await agent.ask('GET', `/v1/kv/app/db?raw${query}`)).text;

it.each([
  ['GET', 'kv/app/db'],
  ['PUT', 'kv/app/db'],
  ['DELETE', 'kv/app'],
  ['PUT', 'txn'],
  ['PUT', 'session/create'],
  ['GET', 'health/service/db'],
  ['GET', 'catalog/services'],
  ['PUT', 'catalog/deregister'],
  ['GET', 'agent/services'],
  ['PUT', 'agent/service/deregister/db'],
])('rejects %s %s for another namespace, partition or peer', async (method, path) => {
  for (const query of ['ns=staging', 'ns=default&ns=staging', 'partition=staging', 'peer=west', 'sameness-group=g']) {
    expect(await agent.ask(method, `/v1/${path}?recurse&${query}`), query).toEqual(REJECTED_RESPONSE);
  }
  for (const header of ['X-Consul-Namespace', 'X-Consul-Partition']) {
    expect(await agent.ask(method, `/v1/${path}?recurse`, undefined, { [header]: 'staging' })).toEqual(
      REJECTED_RESPONSE,
    );
  }
  expect(await readKey()).toBe('prod');
});

const node = { Node: 'ext', Address: '10.0.0.50' };

it.each([
  ['txn', [{ KV: { Verb: 'delete-tree', Key: 'app', Namespace: 'staging' } }]],
  ['txn', [{ KV: { Verb: 'delete', Key: 'app/db', Partition: 'staging' } }]],
  ['session/create', { Namespace: 'staging' }],
  ['session/create', { ServiceChecks: [{ ID: 'service:db', Namespace: 'staging' }] }],
  ['catalog/register', { ...node, Partition: 'staging' }],
  ['catalog/register', { ...node, Service: { Service: 'db', Port: 1, PeerName: 'west' } }],
  ['catalog/register', { ...node, Checks: [{ Name: 'up', Namespace: 'staging' }] }],
  ['catalog/deregister', { ...node, Namespace: 'staging' }],
  ['agent/check/register', { Name: 'up', TTL: '10s', Namespace: 'staging' }],
])('rejects %s with the body %j', async (path, body) => {
  expect(await agent.ask('PUT', `/v1/${path}`, body)).toEqual(REJECTED_RESPONSE);
  expect(await readKey()).toBe('prod');
});

it('accepts the default namespace and partition, and reads across all namespaces', async () => {
  for (const query of ['&ns=default&partition=default', '&ns=&peer=', '&ns=*'])
    expect(await readKey(query)).toBe('prod');
  expect(await agent.ask('DELETE', '/v1/kv/app/db?ns=*')).toEqual(REJECTED_RESPONSE);
});

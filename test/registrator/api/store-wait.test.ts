import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { contents, type RunningStore, startStore } from '../store.ts';
import { startApiAgent } from './agent.ts';

let store: RunningStore;
let client: Client;

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

it.for([
  '/v1/agent/maintenance?enable=true',
  '/v1/agent/service/maintenance/db?enable=true',
  '/v1/agent/service/deregister/db',
  '/v1/agent/check/fail/service:db',
  '/services/db/h1:db:5432/maintenance',
  '/services/db/h1:db:5432/fail',
])('PUT %s returns once the instance has left the store', async (path, { onTestFinished }) => {
  // Batching delays the write, so a response that does not wait for it is certain to arrive first.
  const agent = await startApiAgent({ endpoint: store.endpoint, coalesceMs: 300 });
  onTestFinished(() => agent.stop());
  const listKeys = async () => Object.keys((await contents(client, '/services/db/')).pairs);
  await agent.ask('PUT', '/v1/agent/service/register', {
    Name: 'db',
    Port: 5432,
    Check: { TTL: '1h', Status: 'passing' },
  });
  await expect.poll(listKeys).toEqual(['/services/db/h1:db:5432']);
  expect(await agent.ask('PUT', path)).toMatchObject({ status: 200 });
  expect(await listKeys()).toEqual([]);
});

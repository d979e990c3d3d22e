import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';
import { readContents } from '../../store.ts';
import { startApiAgent } from './agent.ts';

let store: RunningRoster;
let client: Client;

beforeAll(async () => {
  store = await startRoster();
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
])('PUT %s returns once the instance has been removed from the store', async (path, { onTestFinished }) => {
  // Batching delays the write, so a response that did not wait for the write would always arrive first.
  const agent = await startApiAgent({ endpoint: store.endpoint, coalesceMs: 300 });
  onTestFinished(() => agent.stop());
  const listKeys = async () => Object.keys((await readContents(client, '/services/db/')).pairs);
  await agent.ask('PUT', '/v1/agent/service/register', {
    Name: 'db',
    Port: 5432,
    Check: { TTL: '1h', Status: 'passing' },
  });
  await expect.poll(listKeys).toEqual(['/services/db/h1:db:5432']);
  expect(await agent.ask('PUT', path)).toMatchObject({ status: 200 });
  expect(await listKeys()).toEqual([]);
});

/** Starts an agent with the healthy instance `<name>/a`, which has a native TTL check. */
async function startNative(name: string, source: 'api' | 'file', onFinished: (end: () => Promise<void>) => void) {
  const files = await mkdtemp(join(tmpdir(), 'roster-wait-'));
  onFinished(() => rm(files, { recursive: true }));
  const definition = { name, id: 'a', port: 80, check: { ttl: '1h', interval: '1h', initial: 'up' } };
  if (source === 'file') await writeFile(join(files, 'a.json'), JSON.stringify(definition));
  const agent = await startApiAgent({ endpoint: store.endpoint, hostname: name, files });
  onFinished(() => agent.stop());
  if (source === 'api') await agent.ask('POST', '/services', definition);
  const listKeys = async () => Object.keys((await readContents(client, `/services/${name}/`)).pairs);
  await expect.poll(listKeys, { timeout: 30_000 }).toHaveLength(1);
  return { ...agent, listKeys };
}

it.for(['api', 'file'] as const)(
  'the first fail request returns once a native instance has been removed from the store: %s',
  async (source, context) => {
    const { ask, listKeys } = await startNative(source, source, context.onTestFinished);
    expect(await ask('PUT', `/services/${source}/a/fail`)).toMatchObject({ status: 200 });
    expect(await listKeys()).toEqual([]);
  },
);

it('returns 202 while the store is frozen, even for a repeated DELETE', async ({ onTestFinished }) => {
  const [apiAgent, fileAgent, removed] = await Promise.all([
    startNative('own', 'api', onTestFinished),
    startNative('filed', 'file', onTestFinished),
    startNative('removed', 'api', onTestFinished),
  ]);
  const remove = async () => (await removed.ask('DELETE', '/services/removed/a')).status;
  process.kill(store.pid, 'SIGSTOP');
  try {
    const fails = [apiAgent.ask('PUT', '/services/own/a/fail'), fileAgent.ask('PUT', '/services/filed/a/fail')];
    const statuses = [...fails.map(async (request) => (await request).status), remove()];
    await expect.poll(() => removed.agent.services().size).toBe(0);
    expect(await Promise.all([...statuses, remove()])).toEqual([202, 202, 202, 202]);
  } finally {
    process.kill(store.pid, 'SIGCONT');
  }
  await expect.poll(remove, { timeout: 30_000 }).toBe(200);
  expect(await removed.listKeys()).toEqual([]);
  expect(await remove()).toBe(404);
});

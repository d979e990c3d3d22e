import { it, type TestContext } from 'vitest';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { startFaultProxy } from '../../../support/fault-proxy.ts';
import { startCluster, startRoster } from '../../../support/roster.ts';
import { startApiAgent } from '../api/agent.ts';

/**
 * Acquires a lock, starts blocking queries on the lock and its session, and expects every query to fail after
 * `interrupt`.
 */
async function expectFailure({ expect, onTestFinished }: TestContext, endpoint: string, interrupt: () => unknown) {
  const agent = await startApiAgent({ endpoint, layouts: [parseLayout('json')], kv: '/config' });
  onTestFinished(() => agent.stop({ kind: 'keep' }));
  const leader = async () => JSON.parse((await agent.ask('GET', '/v1/status/leader')).text);
  await expect.poll(leader).toBe('127.0.0.1:8300');
  const { ID: id } = JSON.parse((await agent.ask('PUT', '/v1/session/create', { TTL: '1h' })).text);
  expect((await agent.ask('PUT', `/v1/kv/job/lock?acquire=${id}`)).text).toBe('true\n');
  // Starts both watches.
  for (const path of ['kv/?recurse&', 'session/list?']) await agent.ask('GET', `/v1/${path}index=1`);
  // This index is so high that no change can wake the queries.
  const paths = ['kv/job/lock?', 'kv/job/?recurse&', 'kv/job/?keys&', `session/info/${id}?`, 'session/list?'];
  const queries = paths.map((path) => agent.ask('GET', `/v1/${path}index=1000000&wait=10m`));
  await agent.ask('GET', '/v1/kv/job/lock');
  await interrupt();
  for (const response of await Promise.all(queries))
    expect(response).toEqual({ status: 500, text: 'No cluster leader' });
  expect(await leader()).toBe('');
  // A retry must fail without waiting for the store. It never reaches its route, which would have rejected the missing
  // key name.
  await expect.poll(() => agent.ask('GET', '/v1/kv/')).toEqual({ status: 500, text: 'No cluster leader' });
  return { agent, leader };
}

it.concurrent('fails blocking queries when connections are refused, and recovers', async (context) => {
  const { expect } = context;
  const store = await startRoster();
  context.onTestFinished(() => store.stop());
  const { agent, leader } = await expectFailure(context, store.endpoint, () => store.kill());
  // Without authentication, a leftover token does not make local requests depend on the store.
  const token = { 'x-consul-token': 'leftover' };
  expect((await agent.ask('PUT', '/v1/agent/service/register', { Name: 'web', Port: 80 }, token)).status).toBe(200);
  await store.start();
  await expect.poll(leader).toBe('127.0.0.1:8300');
  await expect.poll(async () => (await agent.ask('GET', '/v1/kv/job/lock?index=1000000&wait=10ms')).status).toBe(200);
});

it.concurrent('fails blocking queries when the connection hangs', async (context) => {
  const store = await startRoster();
  const proxy = await startFaultProxy(store.endpoint);
  context.onTestFinished(async () => {
    await proxy.close();
    await store.stop();
  });
  await expectFailure(context, proxy.endpoint, () => {
    proxy.silent = true;
  });
});

it.concurrent('fails blocking queries when the cluster has lost quorum', async (context) => {
  const cluster = await startCluster(2);
  context.onTestFinished(() => cluster.stop());
  await expectFailure(context, cluster.endpoints[0]!, () => cluster.members[1]!.pause());
});

import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';
import { enableTokens, type TokenCluster } from '../../../support/tokens.ts';
import { startApiAgent } from '../api/agent.ts';

let store: RunningRoster;
let cluster: TokenCluster;
let agent: Awaited<ReturnType<typeof startApiAgent>>;

beforeAll(async () => {
  store = await startRoster();
  cluster = await enableTokens(store.endpoint);
  const options = { user: 'root:pw', layouts: [parseLayout('json')], enableDiscovery: true, kv: '/config' };
  agent = await startApiAgent({ endpoint: store.endpoint, ...options });
  await agent.agent.ready;
});
afterAll(async () => {
  await agent?.stop();
  await store?.stop();
});

const ask = (token: string, method: string, path: string, body?: unknown) =>
  agent.ask(method, path, body, { 'x-consul-token': token });
const register = (token: string, ID: string) =>
  ask(token, 'PUT', '/v1/agent/service/register', {
    ID,
    Name: 'web',
    Port: 80,
    Check: { TTL: '1m', Status: 'passing' },
  });
const REVOKED = { status: 403, text: expect.stringContaining('ACL not found: the token has been revoked') };

it.each([
  ['alone', ''],
  ['password', 'root:'],
])('accepts an API token (%s) until it is revoked, despite a cached grant', async (name, prefix) => {
  const token = prefix + (await cluster.succeed(`token create ${name} --user root`));
  expect((await register(token, name)).status).toBe(200);
  expect((await ask(token, 'PUT', '/v1/kv/a', 'b')).status).toBe(200);
  const heartbeat = () => ask(token, 'PUT', `/v1/agent/check/pass/service:${name}`);
  expect((await heartbeat()).status).toBe(200);
  await cluster.succeed(`token revoke ${name}`);
  expect(await heartbeat()).toMatchObject(REVOKED);
  expect(await ask(token, 'GET', '/v1/kv/a')).toMatchObject(REVOKED);
});

it('withholds the answer to a blocking query whose token was revoked during the wait', async () => {
  const token = await cluster.succeed('token create blocking --user root');
  const url = `${agent.url}/v1/catalog/service/web`;
  const index = (await fetch(url)).headers.get('x-consul-index')!;
  const query = ask(token, 'GET', `/v1/catalog/service/web?index=${index}&wait=30s`);
  await ask(token, 'GET', '/v1/catalog/services');
  await cluster.succeed('token revoke blocking');
  await register('root:pw', 'late');
  expect(await query).toMatchObject(REVOKED);
});

it('reports a typo in a token', async () => {
  const token = await cluster.succeed('token create typo --user root');
  expect(await ask(token.slice(0, -1), 'GET', '/v1/kv/a')).toMatchObject({
    status: 403,
    text: expect.stringContaining('checksum does not match'),
  });
});

it('reuses a grant during an outage only until the token expires', async () => {
  const lasting = await cluster.succeed('token create lasting --user root');
  const brief = await cluster.succeed('token create brief --user root --ttl 3s');
  const list = async (token: string) => (await ask(token, 'GET', '/v1/agent/services')).status;
  expect([await list(brief), await list(lasting)]).toEqual([200, 200]);
  await store.kill();
  await vi.waitFor(async () => expect(await list(brief)).toBe(403), { timeout: 30_000 });
  expect(await list(lasting)).toBe(200);
});

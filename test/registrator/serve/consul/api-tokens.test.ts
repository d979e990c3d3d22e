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

async function block(token: string, path: string) {
  const index = (await fetch(agent.url + path)).headers.get('x-consul-index')!;
  return ask(token, 'GET', `${path}?index=${index}&wait=5m`);
}

/** Repeats a blocking query, which may return without a change, and resolves with the status that ends it. */
async function follow(token: string, path: string): Promise<number> {
  for (;;) {
    const { status } = await block(token, path);
    if (status !== 200) return status;
  }
}

/** Each form has its own token. */
async function createTokenForms(name: string): Promise<string[]> {
  const [alone, password, parent] = [
    await cluster.succeed(`token create ${name}-0 --user root`),
    await cluster.succeed(`token create ${name}-1 --user root`),
    await cluster.succeed(`token create ${name}-2 --user root`),
  ];
  const body = JSON.stringify({ name: 'root', password: parent });
  const login = await fetch(`http://${store.endpoint}/v3/auth/authenticate`, { method: 'POST', body });
  return [alone, `root:${password}`, ((await login.json()) as { token: string }).token];
}

it('ends the blocking queries of a token when it is revoked, and no others', async () => {
  const paths = ['/v1/catalog/service/web', '/v1/health/service/web', '/v1/kv/a', '/v1/session/list'];
  const tokens = await createTokenForms('blocking');
  const queries = tokens.map((token) => Promise.all(paths.map((path) => follow(token, path))));
  const other = await cluster.succeed('token create other --user root');
  let answer: object | undefined;
  void block(other, paths[0]!).then((response) => {
    answer = response;
  });
  for (const [i, token] of tokens.entries()) {
    await ask(token, 'GET', '/v1/catalog/services');
    await cluster.succeed(`token revoke blocking-${i}`);
    expect(await queries[i]).toEqual([403, 403, 403, 403]);
  }
  let count = 0;
  await expect.poll(() => register('root:pw', `late-${count++}`).then(() => answer)).toMatchObject({ status: 200 });
});

it('denies a blocking query whose role was removed while it waited', async () => {
  await cluster.succeed('role add watcher');
  await cluster.succeed('role grant-permission watcher read --prefix /catalog/');
  await cluster.succeed('user add watcher:pw');
  await cluster.succeed('user grant-role watcher watcher');
  const path = '/v1/health/service/web';
  expect((await ask('watcher:pw', 'GET', path)).status).toBe(200);
  const answers: { status: number; text: string }[] = [];
  const isDenied = () => answers.at(-1)?.status === 403;
  const following = (async () => {
    while (!isDenied()) answers.push(await block('watcher:pw', path));
  })();
  await ask('watcher:pw', 'GET', path);
  await cluster.succeed('user revoke-role watcher watcher');
  let count = 0;
  await expect.poll(() => register('root:pw', `secret-${count++}`).then(isDenied)).toBe(true);
  await following;
  expect(answers.filter(({ text }) => text.includes('secret'))).toEqual([]);
});

it('reports a typo in a token', async () => {
  const token = await cluster.succeed('token create typo --user root');
  expect(await ask(token.slice(0, -1), 'GET', '/v1/kv/a')).toMatchObject({
    status: 403,
    text: expect.stringContaining('checksum does not match'),
  });
});

/** Users that lost their access while they were idle, for the outage test below. */
const FORMER_USERS = { deleted: 'user delete deleted', changed: 'user passwd changed --interactive=false' };

it('drops the grants of an idle user that was deleted, has a new password, or has lost its role', async () => {
  await cluster.succeed('role add writer');
  await cluster.succeed('role grant-permission writer readwrite --prefix /catalog/');
  for (const user of [...Object.keys(FORMER_USERS), 'demoted']) {
    await cluster.succeed(`user add ${user}:pw`);
    await cluster.succeed(`user grant-role ${user} writer`);
    expect((await ask(`${user}:pw`, 'GET', '/v1/agent/services')).status).toBe(200);
    expect((await register(`${user}:pw`, user)).status).toBe(200);
  }
  await cluster.succeed('user revoke-role demoted writer');
  for (const [user, command] of Object.entries(FORMER_USERS)) {
    const query = follow(`${user}:pw`, '/v1/catalog/service/none');
    await ask(`${user}:pw`, 'GET', '/v1/catalog/services');
    expect(await cluster.asRoot(command, { stdin: 'new\n' })).toMatchObject({ code: 0 });
    expect(await query).toBe(403);
  }
});

it('reuses a grant during an outage only if the token was neither revoked before nor has expired', async () => {
  const lasting = await cluster.succeed('token create lasting --user root');
  const list = async (token: string) => (await ask(token, 'GET', '/v1/agent/services')).status;
  const idle = await createTokenForms('idle');
  for (const [i, token] of idle.entries()) {
    expect(await list(token)).toBe(200);
    // This query only shows when the agent has learned of the revocation.
    const query = follow(token, '/v1/catalog/services');
    await cluster.succeed(`token revoke idle-${i}`);
    await query;
  }
  const brief = await cluster.succeed('token create brief --user root --ttl 10s');
  expect([await list(brief), await list(lasting)]).toEqual([200, 200]);
  await store.kill();
  await vi.waitFor(async () => expect(await list(brief)).toBe(403), { timeout: 30_000 });
  expect(await Promise.all([lasting, ...idle].map(list))).toEqual([200, 403, 403, 403]);
  const former = [...Object.keys(FORMER_USERS), 'demoted'].map((user) => `${user}:pw`);
  expect(await Promise.all(former.map(list))).toEqual([403, 403, 500]);
  expect((await register(idle[0]!, 'new')).status).toBe(403);
});

import { spawnSync } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { fetchAuthors } from '../../../../client/history/authors.ts';
import { Client } from '../../../../client/index.ts';
import { put } from '../../../../client/kv/txn.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { deriveIdentity } from '../../../../registrator/serve/consul/access/token.ts';
import { rosterctl } from '../../../ctl/run-ctl.ts';
import { TestProcess } from '../../../e2e/discovery/harness.ts';
import { freePort } from '../../../support/ports.ts';
import { type RunningRoster, rosterMain, startRoster } from '../../../support/roster.ts';
import { startRelay } from '../../store.ts';
import { startApiAgent } from '../api/agent.ts';

type Agent = Awaited<ReturnType<typeof startApiAgent>>;
type Request = readonly [method: string, path: string, body?: unknown];

let directory: string;
let store: RunningRoster;
let root: Client;
let agent: Agent;

const start = (endpoint: string, hostname: string) =>
  startApiAgent({
    endpoint,
    hostname,
    user: 'root:pw',
    layouts: [parseLayout('json')],
    enableDiscovery: true,
    kv: '/config',
  });
const sendRequest = (token: string, [method, path, body]: Request, target = agent) =>
  target.ask(method, path, body, { 'x-consul-token': token });
const fetchStatus = async (token: string, request: Request, target = agent) =>
  (await sendRequest(token, request, target)).status;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-access-'));
  store = await startRoster(['--audit-log', join(directory, 'audit.log')]);
  const commands = ['user add root:pw', 'user grant-role root root', 'user add guest:pw', 'role add web'];
  for (const user of ['ann', 'bob', 'eve']) commands.push(`user add ${user}:pw`, `user grant-role ${user} web`);
  for (const prefix of ['/config/web/', '/catalog/web/'])
    commands.push(`role grant-permission web readwrite ${prefix} --prefix`);
  for (const command of [...commands, 'auth enable']) {
    const flags = ['--endpoints', store.endpoint, '--dial-timeout=60s', '--command-timeout=60s'];
    const { code, stderr } = await rosterctl([...flags, ...command.split(' ')]);
    expect(code, stderr).toBe(0);
  }
  root = new Client({ endpoints: [store.endpoint], user: 'root', password: 'pw' });
  agent = await start(store.endpoint, 'h1');
  await agent.agent.ready;
});
afterAll(async () => {
  await agent?.stop();
  root?.close();
  await store?.stop();
  await rm(directory, { recursive: true });
});

it("says that the agent's own user cannot read the catalog", async () => {
  const options = { user: 'guest:pw', layouts: [parseLayout('json')], enableDiscovery: true };
  const denied = await startApiAgent({ endpoint: store.endpoint, hostname: 'denied', ...options });
  onTestFinished(() => denied.stop({ kind: 'keep' }));
  const responses = await Promise.all([
    denied.ask('GET', '/v1/catalog/services'),
    denied.ask('GET', '/v1/health/service/web'),
    sendRequest('root:pw', ['PUT', '/v1/catalog/register', { Node: 'db', Address: '10.0.0.9' }], denied),
  ]);
  for (const response of responses)
    expect(response).toEqual({
      status: 500,
      text: expect.stringMatching(/cannot read \/catalog\/: .*permission denied/),
    });
});

it("reports the prefixes that the agent's own user needs permission on for keys and sessions", async () => {
  const layouts = [parseLayout('json')];
  const limited = await startApiAgent({ endpoint: store.endpoint, user: 'ann:pw', layouts, kv: '/config/web' });
  onTestFinished(() => limited.stop());
  for (const path of ['/v1/kv/key', '/v1/session/create']) {
    expect(await sendRequest('root:pw', ['PUT', path], limited)).toMatchObject({
      status: 403,
      text: expect.stringContaining('needs readwrite permission on /config/web/ and /_roster/consul/'),
    });
  }
});

describe('the author of a write', () => {
  const readAuthor = async (prefix: string) => (await fetchAuthors(root, (await root.getPrefix(prefix)).kvs, {}))[0];
  const readAuditLog = async () =>
    (await readFile(join(directory, 'audit.log'), 'utf8'))
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line));

  it("is recorded as the token's user in the history and the audit log", async () => {
    const { ID: id } = JSON.parse((await sendRequest('bob:pw', ['PUT', '/v1/session/create'])).text);
    expect(await readAuthor(`/_roster/consul/sessions/${id}`)).toMatchObject({ name: 'bob', kind: 'user' });
    const writes: Record<string, Request> = {
      '/config/web/by/flags': ['PUT', '/v1/kv/web/by/flags?flags=7', 'x'],
      '/config/web/by/lock': ['PUT', `/v1/kv/web/by/lock?acquire=${id}`, 'x'],
      '/config/web/by/txn': ['PUT', '/v1/txn', [{ KV: { Verb: 'set', Key: 'web/by/txn' } }]],
    };
    const expectAudited = (fields: object) =>
      expect.poll(readAuditLog).toContainEqual(expect.objectContaining({ user: 'bob', via: 'root', ...fields }));
    for (const [key, request] of Object.entries(writes)) {
      expect(await fetchStatus('bob:pw', request)).toBe(200);
      expect(await readAuthor(key)).toMatchObject({ name: 'bob', kind: 'user' });
      await expectAudited({ keys: expect.arrayContaining([expect.stringContaining(key)]) });
    }
    await sendRequest('bob:pw', ['PUT', `/v1/session/destroy/${id}`]);
    await expectAudited({ rpc: 'etcdserverpb.Lease/LeaseRevoke' });
  });

  it('requires a valid token, which grants no additional permissions', async () => {
    const write = { success: [put('/forged', undefined)] };
    await expect(root.txn(write, { authorToken: 'bob' })).rejects.toThrow('not a valid token');
    const guest = new Client({ endpoints: [store.endpoint], user: 'guest', password: 'pw' });
    onTestFinished(() => guest.close());
    await expect(guest.txn(write, { authorToken: root.token })).rejects.toThrow('permission denied');
  });
});

describe('services', () => {
  const web = { ID: 'web1', Name: 'web', Port: 80, Check: { TTL: '1h' } };
  const external = { Node: 'ext', Address: '10.0.0.50', Service: { Service: 'web', Port: 80 } };

  it('require permission on their own keys', async () => {
    const requests: Request[] = [
      ['PUT', '/v1/agent/service/register', web],
      ['PUT', '/v1/agent/service/register', web],
      ['PUT', '/v1/agent/check/register', { Name: 'more', ServiceID: 'web1', TTL: '1h' }],
      ['PUT', '/v1/agent/check/pass/more'],
      ['PUT', '/v1/agent/check/update/more', { Status: 'passing' }],
      ['PUT', '/v1/agent/check/deregister/more'],
      ['PUT', '/v1/agent/check/pass/service:web1'],
      ['GET', '/v1/agent/service/web1'],
      ['GET', '/v1/agent/health/service/id/web1'],
      ['GET', '/v1/agent/health/service/name/web'],
      ['PUT', '/v1/agent/service/maintenance/web1?enable=true'],
      ['PUT', '/v1/agent/service/deregister/web1'],
      ['PUT', '/v1/catalog/register', external],
      ['GET', '/v1/catalog/service/web'],
      ['GET', '/v1/health/service/web'],
      ['GET', '/v1/health/checks/web'],
      ['PUT', '/v1/catalog/deregister', { Node: 'ext' }],
      ['POST', '/services', { name: 'web', id: 'w', port: 80, check: { ttl: '1h' } }],
      ['GET', '/services/web/w'],
      ['PUT', '/services/web/w/pass'],
      ['PUT', '/services/web/w/maintenance'],
      ['DELETE', '/services/web/w/maintenance'],
      ['DELETE', '/services/web/w'],
    ];
    for (const request of requests) {
      // Failed logins throttle the user, so no other test authenticates as eve.
      for (const token of ['guest:pw', 'eve:wrong']) expect(await fetchStatus(token, request), request[1]).toBe(403);
      await expect.poll(async () => [request, await fetchStatus('ann:pw', request)]).toEqual([request, 200]);
    }
  });

  it('require permission on the whole layout for list and host endpoints', async () => {
    const lists = ['agent/services', 'agent/checks', 'catalog/services', 'catalog/nodes', 'catalog/node/h1'];
    const requests: Request[] = [
      ...[...lists, 'health/node/h1', 'health/state/any'].map((path): Request => ['GET', `/v1/${path}`]),
      ['GET', '/services'],
      ['PUT', '/v1/agent/maintenance?enable=false'],
      ['PUT', '/v1/agent/check/register', { Name: 'host', TTL: '1h' }],
      ['PUT', '/v1/agent/check/pass/host'],
      ['PUT', '/v1/agent/check/deregister/host'],
    ];
    for (const request of requests) {
      expect([await fetchStatus('ann:pw', request), await fetchStatus('root:pw', request)], request[1]).toEqual([
        403, 200,
      ]);
    }
  });

  it("cannot replace another team's service by reusing its ID", async () => {
    const db = { Node: 'ext2', Address: '10.0.0.51', Service: { ID: 'db', Service: 'db', Port: 1 } };
    expect(await fetchStatus('root:pw', ['PUT', '/v1/agent/service/register', { Name: 'db', Port: 1 }])).toBe(200);
    expect(await fetchStatus('root:pw', ['PUT', '/v1/catalog/register', db])).toBe(200);
    expect(await fetchStatus('ann:pw', ['PUT', '/v1/agent/service/register', { ...web, ID: 'db' }])).toBe(403);
    const replacement = { ...db, Service: { ...db.Service, Service: 'web' } };
    expect(await fetchStatus('ann:pw', ['PUT', '/v1/catalog/register', replacement])).toBe(403);
  });

  it('can change an external node only with permission for all its instances', async () => {
    const node = {
      Node: 'ext4',
      ID: '11111111-2222-3333-4444-555555555555',
      Address: '10.0.0.53',
      NodeMeta: { a: '1' },
    };
    const register = (token: string, Service: string, change = {}) =>
      fetchStatus(token, [
        'PUT',
        '/v1/catalog/register',
        { ...node, Service: { Service, Address: '10.0.0.54' }, ...change },
      ]);
    expect(await register('ann:pw', 'web')).toBe(200);
    expect(JSON.parse((await sendRequest('root:pw', ['GET', '/v1/catalog/node/ext4'])).text).Node).toMatchObject({
      Address: '10.0.0.53',
      Meta: { a: '1' },
    });
    expect(await register('root:pw', 'db')).toBe(200);
    expect(await register('ann:pw', 'web')).toBe(200);
    expect(await register('ann:pw', 'web', { Address: '10.0.0.99' })).toBe(403);
    expect(await register('root:pw', 'web', { Node: 'renamed' })).toBe(409);
    expect(await fetchStatus('root:pw', ['PUT', '/v1/catalog/deregister', { Node: 'ext4' }])).toBe(200);
  });

  it('cannot be read through a different spelling of their name', async () => {
    const secret = { Node: 'ext3', Address: '10.0.0.52', Service: { ID: 'secret', Service: 'WEB' } };
    expect(await fetchStatus('root:pw', ['PUT', '/v1/catalog/register', secret])).toBe(200);
    expect((await sendRequest('root:pw', ['GET', '/v1/health/service/web'])).text).toContain('secret');
    const { status: code, text } = await sendRequest('ann:pw', ['GET', '/v1/health/service/web']);
    expect([code, text.includes('secret')]).toEqual([200, false]);
  });

  it('keep the last authorization decision while the store is unreachable', async () => {
    const relay = await startRelay(store.endpoint);
    const isolatedAgent = await start(relay.endpoint, 'h2');
    await isolatedAgent.agent.ready;
    onTestFinished(async () => {
      await isolatedAgent.stop({ kind: 'keep' });
      await relay.close();
    });
    const requests: Request[] = [
      ['PUT', '/v1/agent/service/register', web],
      ['GET', '/v1/health/service/web'],
      ['PUT', '/v1/agent/check/pass/service:web1'],
    ];
    for (const request of requests) expect(await fetchStatus('ann:pw', request, isolatedAgent)).toBe(200);
    relay.cut();
    const statuses = (token: string) =>
      Promise.all(requests.map((request) => fetchStatus(token, request, isolatedAgent)));
    expect(await Promise.all([statuses('ann:pw'), statuses('guest:pw')])).toEqual([
      [200, 200, 200],
      [500, 500, 500],
    ]);
  });
});

describe('sessions', () => {
  const create = async (token: string): Promise<string> =>
    JSON.parse((await sendRequest(token, ['PUT', '/v1/session/create', { LockDelay: '0s' }])).text).ID;
  const manage = async (token: string, id: string) => [
    await fetchStatus(token, ['GET', `/v1/session/info/${id}`]),
    await fetchStatus(token, ['PUT', `/v1/session/renew/${id}`]),
    await fetchStatus(token, ['PUT', `/v1/session/destroy/${id}`]),
  ];
  const lock = async (id: string) =>
    expect((await sendRequest('ann:pw', ['PUT', `/v1/kv/web/${id}?acquire=${id}`])).text).toBe('true\n');
  const [ALLOWED, DENIED] = [
    [200, 200, 200],
    [403, 403, 403],
  ];

  it('belong to their creator and to administrators', async () => {
    const { token: issued } = await root.call(rpcs.authenticate, { name: 'ann', password: 'pw' });
    for (const [creator, manager] of [
      ['ann:pw', 'ann:pw'],
      [issued, issued],
      ['ann:pw', 'root:pw'],
      ['', 'root:pw'],
    ] as const) {
      const id = await create(creator);
      for (const other of ['guest:pw', 'bob:pw']) expect(await manage(other, id)).toEqual(DENIED);
      for (const path of ['/v1/session/list', '/v1/session/node/h1']) {
        expect((await sendRequest('guest:pw', ['GET', path])).text).not.toContain(id);
        expect((await sendRequest(manager, ['GET', path])).text).toContain(id);
      }
      expect(await manage(manager, id)).toEqual(ALLOWED);
    }
  });

  it("cannot be taken over by locking a key with another user's session", async () => {
    const id = await create('ann:pw');
    const txn = [{ KV: { Verb: 'lock', Key: 'web/taken', Session: id } }];
    expect(await fetchStatus('bob:pw', ['PUT', `/v1/kv/web/taken?acquire=${id}`])).toBe(403);
    expect(await fetchStatus('bob:pw', ['PUT', '/v1/txn', txn])).toBe(403);
    expect(await manage('bob:pw', id)).toEqual(DENIED);
  });

  it('can be managed by users with write access to all of their locked keys', async () => {
    const id = await create('ann:pw');
    await lock(id);
    expect(await manage('guest:pw', id)).toEqual(DENIED);
    expect(await manage('bob:pw', id)).toEqual(ALLOWED);
  });

  it('that are stored without an owner are protected by their record and their locks', async () => {
    const id = await create('ann:pw');
    const { value, lease } = (await root.get(`/_roster/consul/sessions/${id}`))!;
    const { owner: _owner, ...old } = JSON.parse(Buffer.from(value).toString());
    const removeOwner = () => root.put(`/_roster/consul/sessions/${id}`, JSON.stringify(old), { lease });
    await removeOwner();
    expect(await manage('guest:pw', id)).toEqual(DENIED);
    expect(await fetchStatus('bob:pw', ['PUT', `/v1/kv/web/taken?acquire=${id}`])).toBe(403);
    await root.put(`/_roster/consul/sessions/${id}`, value, { lease });
    await lock(id);
    await removeOwner();
    expect(await manage('guest:pw', id)).toEqual(DENIED);
    expect(await manage('ann:pw', id)).toEqual(ALLOWED);
  });

  it('keep a lock whose state record is corrupt', async () => {
    const [holder, other] = [await create('ann:pw'), await create('ann:pw')];
    await lock(holder);
    await root.put(`/_roster/consul/keys/config/web/${holder}`, 'junk');
    const acquire = async () => (await sendRequest('ann:pw', ['PUT', `/v1/kv/web/${holder}?acquire=${other}`])).text;
    expect(await acquire()).toBe('false\n');
    await sendRequest('ann:pw', ['PUT', `/v1/session/destroy/${holder}`]);
    await expect.poll(acquire).toBe('true\n');
  });

  it('keep their owner when a JWT is renewed', () => {
    const jwt = `e30.${Buffer.from('{"username":"ann"}').toString('base64url')}.signature`;
    expect(deriveIdentity(jwt)).toBe(deriveIdentity('ann:pw'));
  });
});

it('authorizes a transaction that writes one key twice', async () => {
  const set = { KV: { Verb: 'set', Key: 'web/twice' } };
  expect(await fetchStatus('ann:pw', ['PUT', '/v1/txn', [set, set]])).toBe(200);
});

it('rejects a token that cannot be sent to the store', async () => {
  expect((await agent.ask('GET', '/v1/kv/web/a?token=%0A')).status).toBe(403);
});

it('does not treat an unknown Authorization scheme as an anonymous request', async () => {
  for (const authorization of ['guest:pw', 'Token guest:pw']) {
    expect((await agent.ask('GET', '/v1/kv/web/a', undefined, { authorization })).status).toBe(403);
  }
});

it("fails a request with a user's token until the agent has connected to the store", async () => {
  const relay = await startRelay(store.endpoint, false);
  const cold = await start(relay.endpoint, 'h4');
  onTestFinished(async () => {
    await cold.stop({ kind: 'keep' });
    await relay.close();
  });
  const register: Request = ['PUT', '/v1/agent/service/register', { Name: 'db', Port: 1 }];
  const consulToken = '5f423562-aca1-53c3-e121-cb0eb2ea1cd3';
  expect(await Promise.all([fetchStatus('ann:pw', register, cold), fetchStatus(consulToken, register, cold)])).toEqual([
    500, 200,
  ]);
});

describe('--api-require-token', () => {
  const buildArgs = (endpoint: string, ...flags: string[]) => [
    rosterMain,
    'registrator',
    '--no-docker',
    '--endpoints',
    endpoint,
    '--user',
    'root:pw',
    '--layout',
    'json',
    '--hostname',
    'h3',
    '--ip',
    '10.0.0.7',
    '--consul-kv',
    '/config',
    '--api-require-token',
    ...flags,
  ];
  async function launch(endpoint: string) {
    const [api, listen] = [await freePort(), await freePort()];
    const actor = new TestProcess(process.execPath, buildArgs(endpoint, '--api', `${api}`, '--listen', `${listen}`));
    onTestFinished(() => actor.kill('SIGKILL'));
    const get = async (port: number, path: string, token = '') =>
      (await fetch(`http://127.0.0.1:${port}${path}`, { headers: { 'x-consul-token': token } })).status;
    await expect.poll(() => get(api, '/ready')).toBe(200);
    return { api, listen, get };
  }

  it('denies anonymous requests, except for probes', async () => {
    const { api, listen, get } = await launch(store.endpoint);
    const consul = ['kv/?keys', 'session/list', 'catalog/services', 'agent/self', 'agent/services'].map(
      (path) => `/v1/${path}`,
    );
    const native = ['/services', '/sd/prometheus'];
    for (const [port, paths] of [
      [api, [...consul, ...native]],
      [listen, native],
    ] as const) {
      for (const path of paths)
        expect([await get(port, path), await get(port, path, 'root:pw')], path).toEqual([403, 200]);
      for (const path of ['/health', '/ready', '/metrics']) expect(await get(port, path)).toBe(200);
    }
    expect(await get(api, '/v1/status/leader')).toBe(200);
    for (const path of ['catalog/register', 'agent/service/register', 'session/create', 'kv/a', 'txn']) {
      expect((await fetch(`http://127.0.0.1:${api}/v1/${path}`, { method: 'PUT', body: '[]' })).status).toBe(403);
    }
  });

  it('denies tokens that a store without authentication cannot verify', async () => {
    const unsecuredStore = await startRoster();
    onTestFinished(() => unsecuredStore.stop());
    const { api, get } = await launch(unsecuredStore.endpoint);
    for (const path of ['/v1/kv/?keys', '/services']) expect(await get(api, path, 'anything')).toBe(403);
  });

  it('conflicts with --consul-kv-writes', async () => {
    const flags = buildArgs(store.endpoint, '--api', `${await freePort()}`, '--consul-kv-writes');
    const { stderr } = spawnSync(process.execPath, flags, { encoding: 'utf8', timeout: 120_000 });
    expect(stderr).toContain('--consul-kv-writes allows writes without a token');
  });
});

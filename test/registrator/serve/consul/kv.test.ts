import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { put } from '../../../../client/kv/txn.ts';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { listDirectory } from '../../../../registrator/serve/consul/kv/directory.ts';
import { toBatches } from '../../../../registrator/write/plan.ts';
import { rosterctl } from '../../../ctl/run-ctl.ts';
import { type RunningStore, startStore } from '../../store.ts';
import { startApiAgent } from '../api/agent.ts';

type Agent = Awaited<ReturnType<typeof startApiAgent>>;

let store: RunningStore;
let client: Client;
const agents: Agent[] = [];

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});
afterEach(async () => {
  await Promise.all(agents.splice(0).map((agent) => agent.stop()));
});

async function start(options: Partial<Parameters<typeof startApiAgent>[0]> = {}): Promise<Agent> {
  const agent = await startApiAgent({
    endpoint: store.endpoint,
    layouts: [parseLayout('json:/kv-test')],
    kv: '/config',
    ...options,
  });
  agents.push(agent);
  return agent;
}

interface KvEntry {
  Key: string;
  Value: string | null;
  Session?: string;
}

async function read({ url }: Agent, path: string) {
  const response = await fetch(`${url}/v1/${path}`);
  const text = await response.text();
  const found = text === '' ? [] : (JSON.parse(text) as KvEntry[]);
  return { status: response.status, index: Number(response.headers.get('x-consul-index')), found };
}

/** Waits for a change after the index of `before`. */
const waitForChange = (agent: Agent, path: string, before: { index: number }) =>
  read(agent, `${path}${path.includes('?') ? '&' : '?'}index=${before.index}&wait=2m`);

/** The first blocking query starts the watch. It returns immediately because its index is old. */
const startWatch = (agent: Agent) => waitForChange(agent, 'kv/?recurse', { index: 1 });

it('lists a directory without reading the keys of its subdirectories', async () => {
  const nested = ['größe/', 'last/'].flatMap((name) => Array.from({ length: 1_000 }, (_, index) => `${name}${index}`));
  const flat = Array.from({ length: 100 }, (_, index) => `key${100 + index}`);
  const puts = ['', 'größe', 'größe0', ...nested, ...flat].map((key) => put(`/config/dir/${key}`, undefined));
  await Promise.all(toBatches(puts).map((success) => client.txn({ success })));
  const expected = ['', 'größe', 'größe/', 'größe0', ...flat, 'last/'].map((name) => `dir/${name}`);
  const agent = await start();
  expect((await read(agent, 'kv/dir/?keys&separator=/')).found).toEqual(expected);
  expect((await read(agent, 'kv/di?keys&separator=r/')).found).toEqual(['dir/']);
  let keys = 0;
  const range: Client['range'] = async (request) => {
    const page = await client.range(request);
    keys += page.kvs.length;
    return page;
  };
  expect((await listDirectory({ range }, '/config/dir/', '/')).names).toHaveLength(expected.length);
  expect(keys).toBeLessThan(nested.length / 4);
});

describe('Consul KV blocking queries', () => {
  beforeEach(() => client.delete('/config/', { prefix: true }));

  it('wake only when an etcd client writes or deletes a key that they read', async () => {
    const agent = await start();
    await client.put('/config/app/a', '1');
    await startWatch(agent);
    const paths = ['kv/app/a', 'kv/app/new', 'kv/app?recurse', 'kv/app?keys', 'kv/other?recurse'];
    const before = await Promise.all(paths.map((path) => read(agent, path)));
    expect(before.map(({ status }) => status)).toEqual([200, 404, 200, 200, 404]);
    const woken: string[] = [];
    const waits = paths.map(async (path, position) => {
      const after = await waitForChange(agent, path, before[position]!);
      expect(after.index).toBeGreaterThan(before[position]!.index);
      woken.push(path);
      return after;
    });
    await client.put('/config/app/new', '2');
    await expect.poll(() => woken.toSorted()).toEqual(['kv/app/new', 'kv/app?keys', 'kv/app?recurse']);
    expect((await waits[1])!.found).toMatchObject([{ Key: 'app/new', Value: 'Mg==' }]);
    await client.delete('/config/app/a');
    expect(await waits[0]).toMatchObject({ status: 404, found: [] });
    await client.put('/config/other/x', '');
    await waits[4];
  });

  it("block on a key whose last change predates the agent's history", async () => {
    await client.put('/config/old', '1');
    await client.put('/config/other', '1');
    const agent = await start();
    const before = await read(agent, 'kv/old');
    const changed = waitForChange(agent, 'kv/old', before);
    await startWatch(agent);
    await client.put('/config/other', '2');
    await client.put('/config/old', '2');
    const after = await changed;
    expect(after.found).toMatchObject([{ Value: Buffer.from('2').toString('base64') }]);
    expect(after.index).toBeGreaterThan(before.index);
  });

  it('return immediately if a key was deleted after the index, even on an agent that started later', async () => {
    await client.put('/config/a', '1');
    const before = await read(await start(), 'kv/?recurse');
    await client.delete('/config/a');
    for (const agent of [agents[0]!, await start({ hostname: 'h2' })]) {
      const after = await waitForChange(agent, 'kv/?recurse', before);
      expect(after.status).toBe(404);
      expect(after.index).toBeGreaterThan(before.index);
    }
  });

  it('keep their index on timeout, even if other keys have changed', async () => {
    const agent = await start();
    await client.put('/config/a', '');
    await startWatch(agent);
    for (const path of ['kv/none?', 'kv/none?recurse&', 'kv/none?keys&']) {
      const { index } = await read(agent, path);
      await client.put('/elsewhere', path);
      expect((await read(agent, `${path}index=${index}&wait=10ms`)).index).toBe(index);
    }
  });

  it('share a single store watch', async () => {
    const countWatchers = async (): Promise<number> => {
      const text = await (await fetch(`http://${store.endpoint}/metrics`)).text();
      return Number(/^etcd_debugging_mvcc_watcher_total (\d+)/m.exec(text)![1]);
    };
    // The watches of stopped agents must not be mistaken for this agent's.
    await expect.poll(countWatchers).toBe(0);
    const agent = await start();
    await client.put('/config/a', '0');
    // The agent opens two watches in the background: on the locks, and on its sentinel key.
    const count = 2;
    await expect.poll(countWatchers).toBe(count);
    const { index } = await read(agent, 'kv/a');
    const readers: ReturnType<typeof waitForChange>[] = [];
    while (readers.length < 1_000) {
      for (let i = 0; i < 100; i++) readers.push(waitForChange(agent, 'kv/a', { index }));
      // This request completes only after the earlier requests have reached the agent.
      await read(agent, 'kv/none');
    }
    await expect.poll(countWatchers).toBe(count + 1);
    await client.put('/config/a', '1');
    for (const { found } of await Promise.all(readers)) expect(found[0]!.Value).toBe('MQ==');
  });
});

describe('Consul KV locks', () => {
  const put = async (agent: Agent, path: string, body?: unknown) =>
    JSON.parse((await agent.ask('PUT', path, body)).text);
  const createSession = async (agent: Agent, fields: object): Promise<string> =>
    (await put(agent, '/v1/session/create', fields)).ID;

  it('are released with their session even if its agent is gone, and every agent enforces the lock delay', async () => {
    const [first, second] = [await start(), await start({ hostname: 'h2' })];
    const [holder, other] = [
      await createSession(first, { TTL: '10s', LockDelay: '3s' }),
      await createSession(second, { TTL: '10s' }),
    ];
    expect(await put(first, `/v1/kv/lock?acquire=${holder}`, 'one')).toBe(true);
    expect(await put(second, `/v1/kv/lock?acquire=${other}`, 'two')).toBe(false);
    const held = await read(second, 'kv/lock');
    expect(held.found[0]!.Session).toBe(holder);
    agents.splice(agents.indexOf(first), 1);
    await first.stop();
    const released = waitForChange(second, 'kv/lock', held);
    // Simulate TTL expiry.
    const { kvs } = await client.getPrefix(`/_roster/consul/sessions/${holder}`);
    await client.leaseRevoke(kvs[0]!.lease);
    const { found, index } = await released;
    expect(found).toMatchObject([{ Key: 'lock', Value: Buffer.from('one').toString('base64') }]);
    expect(found[0]).not.toHaveProperty('Session');
    expect(index).toBeGreaterThan(held.index);
    const third = await start({ hostname: 'h3' });
    for (const agent of [second, third]) expect(await put(agent, `/v1/kv/lock?acquire=${other}`)).toBe(false);
    await expect.poll(() => put(third, `/v1/kv/lock?acquire=${other}`)).toBe(true);
  });

  it('have exactly one owner under concurrent acquisition', async () => {
    const pair = [await start(), await start({ hostname: 'h2' })];
    const sessions = await Promise.all(
      Array.from({ length: 10 }, (_, index) => createSession(pair[index % 2]!, { LockDelay: '0s' })),
    );
    for (let round = 0; round < 5; round++) {
      const taken = await Promise.all(
        sessions.map((id, index) => put(pair[index % 2]!, `/v1/kv/race?acquire=${id}`, String(index))),
      );
      expect(taken.filter(Boolean)).toHaveLength(1);
      const owner = taken.indexOf(true);
      expect((await read(pair[0]!, 'kv/race')).found[0]!.Session).toBe(sessions[owner]);
      expect(await put(pair[0]!, `/v1/kv/race?release=${sessions[owner]}`)).toBe(true);
    }
  });

  it('leave values readable by etcd clients, and are cleared when an etcd client deletes the key', async () => {
    const agent = await start();
    const id = await createSession(agent, {});
    await put(agent, `/v1/kv/plain?acquire=${id}&flags=7`, 'value');
    expect(Buffer.from((await client.get('/config/plain'))!.value).toString()).toBe('value');
    await client.delete('/config/plain');
    await client.put('/config/plain', 'new');
    const [entry] = (await read(agent, 'kv/plain')).found;
    expect(entry).toMatchObject({ Flags: 0, LockIndex: 0 });
    expect(entry).not.toHaveProperty('Session');
  });
});

describe('Consul KV transactions', () => {
  it("enforce Consul's limit on the number of operations", async () => {
    const agent = await start();
    const txn = (count: number, fields: object) => {
      const operations = Array.from({ length: count }, (_, index) => ({ KV: { Key: `many/${index}`, ...fields } }));
      return agent.ask('PUT', '/v1/txn', operations);
    };
    const set = { Verb: 'set', Value: 'MQ==', Flags: 7 };
    expect((await txn(128, set)).status).toBe(200);
    const { found } = await read(agent, 'kv/many/?recurse');
    expect(found).toHaveLength(128);
    for (const entry of found) expect(entry).toMatchObject({ Value: 'MQ==', Flags: 7 });
    expect(await txn(129, set)).toEqual({
      status: 413,
      text: 'Transaction contains too many operations (129 > 128)',
    });
    expect((await txn(128, { Verb: 'set', Value: 'Mg==' })).status).toBe(200);
    expect((await txn(128, { Verb: 'delete' })).status).toBe(200);
    expect((await read(agent, 'kv/many/?recurse')).status).toBe(404);
  });
});

describe('Consul KV permissions', () => {
  it('are read-only unless the agent allows anonymous writes', async () => {
    const agent = await start({ allowKvWrites: false });
    const token = { 'x-consul-token': 'anything' };
    for (const headers of [{}, token]) {
      for (const path of ['kv/a', 'session/create']) {
        const { status, text } = await agent.ask('PUT', `/v1/${path}`, {}, headers);
        expect({ status, text }).toEqual({ status: 403, text: expect.stringContaining('--consul-kv-writes') });
      }
      expect((await agent.ask('PUT', '/v1/txn', [{ KV: { Verb: 'set', Key: 'a' } }], headers)).status).toBe(403);
      expect((await agent.ask('PUT', '/v1/txn', [{ KV: { Verb: 'get-tree', Key: 'a' } }], headers)).status).toBe(200);
    }
    expect((await agent.ask('DELETE', '/v1/kv/?recurse')).status).toBe(403);
    expect((await agent.ask('GET', '/v1/kv/none')).status).toBe(404);
  });

  it("come from the caller's credentials if authentication is enabled", async () => {
    const secured = await startStore();
    try {
      const commands = ['user add root:pw', 'user grant-role root root', 'user add ann:pw', 'role add app'];
      commands.push(
        'role grant-permission app readwrite /config/app/ --prefix',
        'user grant-role ann app',
        'auth enable',
      );
      for (const command of commands) {
        const flags = ['--endpoints', secured.endpoint, '--dial-timeout=60s', '--command-timeout=60s'];
        const { code, stderr } = await rosterctl([...flags, ...command.split(' ')]);
        expect(code, stderr).toBe(0);
      }
      const agent = await start({ endpoint: secured.endpoint, user: 'root:pw', allowKvWrites: false });
      const status = async (method: string, path: string, headers: Record<string, string>) =>
        (await agent.ask(method, `/v1/${path}`, method === 'PUT' ? {} : undefined, headers)).status;
      const basic = `Basic ${Buffer.from('ann:pw').toString('base64')}`;
      for (const headers of [
        { 'x-consul-token': 'ann:pw' },
        { authorization: 'Bearer ann:pw' },
        { authorization: basic },
      ]) {
        expect(await status('PUT', 'kv/app/a', headers)).toBe(200);
      }
      const ann = { 'x-consul-token': 'ann:pw' };
      expect(await status('PUT', 'session/create', ann)).toBe(200);
      expect(await status('GET', 'kv/app?recurse', ann)).toBe(403);
      expect(await status('GET', 'kv/app/?recurse', ann)).toBe(200);
      expect(await status('PUT', 'kv/other', ann)).toBe(403);
      expect(await status('DELETE', 'kv/?recurse', ann)).toBe(403);
      for (const invalidToken of ['ann:wrong', 'no-token']) {
        expect(await status('GET', 'kv/app/a', { 'x-consul-token': invalidToken })).toBe(403);
        expect(await status('PUT', 'session/create', { 'x-consul-token': invalidToken })).toBe(403);
      }
      expect(await status('PUT', 'kv/app/a', {})).toBe(403);
    } finally {
      await Promise.all(agents.splice(0).map((agent) => agent.stop()));
      await secured.stop();
    }
  });
});

it('reports the name of an unsupported transaction operation sent by the Go client', async () => {
  const response = await (await start()).ask('PUT', '/v1/txn', [{ KV: null, Node: { Verb: 'get' } }]);
  expect(response).toEqual({ status: 400, text: expect.stringContaining('Node is not supported') });
});

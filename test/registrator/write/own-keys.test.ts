import { EventEmitter } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { put } from '../../../client/kv/txn.ts';
import { FAILURES_PREFIX } from '../../../model/services/failure.ts';
import { HOLDS_PREFIX, MARKERS_PREFIX } from '../../../model/services/hold-marker.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { READS_PREFIX } from '../../../model/services/reads.ts';
import { type StopPolicy, startAgent } from '../../../registrator/agent/agent.ts';
import type { AgentOptions } from '../../../registrator/agent/agent-options.ts';
import { OVERRIDE_RANGES_MAX, OverrideWatch } from '../../../registrator/agent/overrides.ts';
import { HANDOVER_FILE } from '../../../registrator/agent/state/lease-handover.ts';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { createDefaultLayouts } from '../../../registrator/layouts/layouts.ts';
import { createServiceRoutes } from '../../../registrator/serve/api/routes.ts';
import { createMonitoringRoutes } from '../../../registrator/serve/monitoring/routes.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import type { Sink } from '../../../registrator/service/sink.ts';
import { createApiSources } from '../../../registrator/sources/api/sources.ts';
import { toBatches } from '../../../registrator/write/plan.ts';
import { SCANNED_KEYS_MAX } from '../../../registrator/write/previous-run.ts';
import { readMetric } from '../../support/metrics.ts';
import { startScopedStore } from '../scoped-store.ts';
import { createRecordingLog, type RunningStore, readContents, recordEvents, startRelay, startStore } from '../store.ts';

const DRAINED_OVERRIDE = '{"state":"draining"}';
let store: RunningStore;
let client: Client;

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint], user: 'root', password: 'pw', timeoutMs: 30_000 });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});
beforeEach(async () => {
  await client.deleteRange({ key: '/', range_end: '0' });
});

function service(name: string, port = 80): AgentService {
  return {
    id: `h1:${name}:${port}`,
    name,
    ip: '10.0.0.1',
    port,
    protocol: 'tcp',
    state: 'up',
    tags: [],
    attrs: {},
    origin: 'test',
  };
}

async function start(
  services: AgentService[],
  options: Partial<AgentOptions> = {},
  connection: Partial<ClientOptions> = {},
) {
  const agentClient = new Client({ endpoints: [store.endpoint], ...connection });
  const log = createRecordingLog();
  let sink: Sink;
  const source = {
    name: 'test',
    start(target: Sink) {
      sink = target;
      sink.set('test', services);
      sink.ready();
    },
    async close() {},
  };
  const defaults = { hostname: 'h1', layouts: createDefaultLayouts(), ttlSeconds: 600, callTimeoutMs: 30_000 };
  const agent = await startAgent({ ...defaults, sources: [source], ...options }, { client: agentClient, log });
  const overrides = new OverrideWatch(agentClient, agent, log);
  const stop = async (policy?: StopPolicy) => {
    if (agentClient.closed.aborted) return;
    await overrides.close();
    await agent.close(policy);
    agentClient.close();
  };
  onTestFinished(() => stop());
  await agent.ready;
  await agent.flush(30_000);
  return { agent, log, stop, set: (next: AgentService[]) => sink.set('test', next) };
}

async function putForeignKeys(prefix: string, count: number, value: string) {
  const puts = Array.from({ length: count }, (_, index) =>
    put(`${prefix}other/h${index + 2}:other:80`, Buffer.from(value)),
  );
  await Promise.all(toBatches(puts).map((success) => client.txn({ success })));
}

const listKeys = async (prefix = '/services/') => Object.keys((await readContents(client, prefix)).pairs);

it("never reads other hosts' keys, at startup or later", async () => {
  const sentBytes = () => readMetric(store.endpoint, 'etcd_network_client_grpc_sent_bytes_total');
  const padded = DRAINED_OVERRIDE.padEnd(20_000);
  for (const prefix of ['/services/', '/catalog/', FAILURES_PREFIX, OVERRIDES_PREFIX])
    await putForeignKeys(prefix, 3, padded);
  const before = await sentBytes();
  await (await start([service('web'), service('other')])).stop({ kind: 'keep' });
  const { agent } = await start([service('other')]);
  await putForeignKeys(OVERRIDES_PREFIX, 3, padded);
  await client.put(`${OVERRIDES_PREFIX}other/h1:other:80`, DRAINED_OVERRIDE);
  await expect.poll(() => agent.services().get('other/h1:other:80')?.state).toBe('draining');
  expect((await sentBytes()) - before).toBeLessThan(padded.length);
  expect(await listKeys('/services/web/')).toEqual([]);
});

it.each([
  ['a small store', 0, {}, false, []],
  ['a large store in which a desired key has no lease', SCANNED_KEYS_MAX, {}, true, []],
  ['a large store with --cleanup', SCANNED_KEYS_MAX, { scansAll: true }, false, []],
  ['a large store only in those cases', SCANNED_KEYS_MAX, {}, false, ['/services/stale/h1:stale:80']],
])('finds stale keys without a lease in %s', async (_, others, options, isMigrating, remaining) => {
  await putForeignKeys('/services/', others, '10.0.0.2:80');
  await client.put('/services/stale/h1:stale:80', '10.0.0.1:81');
  if (isMigrating) await client.put('/services/web/h1:web:80', '10.0.0.1:80');
  await start([service('web')], { sweepUnleased: true, ...options });
  expect(await listKeys('/services/stale/')).toEqual(remaining);
});

it.each(['this', 'the previous'])('removes a restored key attached to a lease from %s process', async (owner) => {
  let running = await start([service('web')]);
  const { key, value, lease } = (await client.getPrefix('/services/')).kvs[0]!;
  if (owner !== 'this') {
    await running.stop({ kind: 'keep' });
    running = await start([service('web')]);
  }
  await client.leaseRevoke(lease);
  await expect.poll(() => listKeys()).toEqual([key]);
  running.set([]);
  await running.agent.flush(30_000);
  await client.leaseGrant(600, { id: lease });
  await client.put(key, value, { lease });
  await client.deleteRange(prefixRange(HOLDS_PREFIX));
  await expect.poll(() => listKeys()).toEqual([]);
});

it('splits large instances across multiple transactions', async () => {
  await start(
    Array.from({ length: 12 }, (_, index) => ({ ...service('web', index + 1), tags: ['x'.repeat(200_000)] })),
  );
  expect(await listKeys('/catalog/')).toHaveLength(12);
});

describe('an address shared by two agents', () => {
  const listMarkers = async (root: Client) =>
    (await root.getPrefix(MARKERS_PREFIX)).kvs.map(({ key }) => key.slice(MARKERS_PREFIX.length));
  const onHost = (host: string, name = 'web') => [{ ...service(name), id: host }];
  const warnings = ({ log }: { log: { lines: string[] } }) => log.lines.filter((line) => line.startsWith('warn'));

  it('keeps both markers across restarts without waiting for periodic verification', async () => {
    const startHost = (hostname: string) => start(onHost(hostname), { hostname, verifyMs: 3_600_000 });
    const agents = { a: await startHost('a'), b: await startHost('b') };
    for (const host of ['a', 'b', 'a'] as const) {
      await expect.poll(() => listMarkers(client)).toEqual(['web/a', 'web/b']);
      await agents[host].stop({ kind: 'restart' });
      agents[host] = await startHost(host);
    }
    await start(onHost('once'), { hostname: 'once', isTransient: true });
    await expect.poll(() => listMarkers(client)).toEqual(['web/a', 'web/b']);
  });

  it.each([
    ['a renamed host', 'h2', 'web', [expect.stringContaining('drains and weight overrides')]],
    ['a new instance on the same host', 'h1', 'web', []],
    ['another service', 'h2', 'db', []],
  ])('is taken over by %s', async (_, hostname, name, expected) => {
    await (await start(onHost('old'))).stop({ kind: 'restart' });
    expect(warnings(await start(onHost('new', name), { hostname }))).toEqual(expected);
    expect(await listMarkers(client)).toEqual([`${name}/new`]);
  });

  it("is marked by an agent that cannot delete the other team's marker", async () => {
    const { root, connection } = await startScopedStore();
    await start(onHost('a', 'db'), { hostname: 'a' }, { ...connection, user: 'root' });
    expect(warnings(await start(onHost('b'), { hostname: 'b' }, connection))).toEqual([]);
    expect(await listMarkers(root)).toEqual(['db/a', 'web/b']);
  });
});

describe('overrides', () => {
  const ports = Array.from({ length: OVERRIDE_RANGES_MAX + 1 }, (_, index) => index + 1_000);

  it.each([
    ['no instances', []],
    ['few instances', [service('db')]],
    ['many instances', ports.map((port) => service('db', port))],
    ['many services', ports.map((port) => service(`db${port}`, port))],
  ])('apply before a new instance is registered, on an agent with %s', async (_, others) => {
    const relay = await startRelay(store.endpoint);
    onTestFinished(() => relay.close());
    const { agent, set } = await start(others, {}, { endpoints: [relay.endpoint] });
    const watching = new AbortController();
    onTestFinished(() => watching.abort());
    const events = await recordEvents(client, '/services/web/', watching.signal);
    await client.put(`${OVERRIDES_PREFIX}web/h1:web:80`, DRAINED_OVERRIDE);
    // An agent that watches the whole prefix learns of the override through that watch.
    await client.put(`${OVERRIDES_PREFIX}db1000/h1:db1000:1000`, DRAINED_OVERRIDE);
    await expect.poll(() => listKeys('/services/db1000/')).toEqual([]);
    set([...others, service('web'), service('web', 81)]);
    await agent.flush(30_000);
    await expect.poll(() => events).toEqual(['put /services/web/h1:web:81 10.0.0.1:81']);

    relay.cut();
    await client.delete(`${OVERRIDES_PREFIX}web/h1:web:80`);
    relay.restore();
    await expect.poll(() => listKeys('/services/web/')).toHaveLength(2);
    await client.put(`${OVERRIDES_PREFIX}web/h1:web:81`, DRAINED_OVERRIDE);
    await expect.poll(() => listKeys('/services/web/')).toEqual(['/services/web/h1:web:80']);
  });
});

describe('a restart with a state directory', () => {
  let stateDir: string;
  const read = async () => (await client.getPrefix('/services/')).kvs;
  beforeEach(async () => {
    stateDir = await mkdtemp(join(tmpdir(), 'roster-handover-'));
    onTestFinished(() => rm(stateDir, { recursive: true, force: true }));
  });

  it.each(['restart', 'keep'] as const)(
    'rewrites nothing after a %s stop, and takes ownership of the keys',
    async (kind) => {
      await (await start([{ ...service('web'), reads: ['/a'] }, service('db')], { stateDir })).stop({ kind });
      const before = await read();
      expect(await listKeys(READS_PREFIX)).toHaveLength(1);
      const { set, stop } = await start([service('web'), service('db')], { stateDir });
      expect(await read()).toEqual(before);
      expect(await listKeys(READS_PREFIX)).toEqual([]);
      set([service('web')]);
      await expect.poll(() => listKeys()).toHaveLength(1);
      await stop();
      expect(await listKeys()).toEqual([]);
    },
  );

  it.each([
    ['removes an explicit ID on a lease that was handed over', 'h1', true, [], 0],
    ['removes an explicit ID when the default ID is desired', 'h1', false, [service('web')], 0],
    ['keeps an explicit ID on an unknown lease', 'h1', false, [{ ...service('web'), id: 'moved' }], 1],
    ['keeps the keys of the node whose directory was copied', 'h2', true, [], 1],
    ["keeps the keys of a node that used one of this host's IDs", 'h2', false, [service('web')], 1],
  ])('%s', async (_, hostname, isHandedOver, kept, remaining) => {
    await (await start([...kept, { ...service('db'), id: 'main' }], { stateDir, hostname })).stop({ kind: 'restart' });
    await client.put(`${FAILURES_PREFIX}db/main`, '{}', { lease: (await read())[0]!.lease });
    await start(kept, isHandedOver ? { stateDir } : {});
    for (const root of ['/services/', '/catalog/', FAILURES_PREFIX])
      expect(await listKeys(`${root}db/`)).toHaveLength(remaining);
  });

  it.each<[string, Partial<AgentOptions>, (lease: bigint) => unknown]>([
    ['the TTL has changed', { ttlSeconds: 500 }, () => {}],
    ['a layout was removed', { layouts: createDefaultLayouts().slice(0, 1) }, () => {}],
    ['the lease has expired', {}, (lease) => client.leaseRevoke(lease)],
    ['an instance no longer exists', {}, (lease) => client.put('/services/db/h1:db:80', '10.0.0.1:81', { lease })],
    ['the file is corrupt', {}, () => writeFile(join(stateDir, HANDOVER_FILE), '\0\nffffffffffffffff\n0\n')],
    ['another process has resumed the old lease', {}, () => start([service('web')], { stateDir })],
  ])('acquires a new lease if %s', async (_, options, interfere) => {
    await (await start([service('web')], { stateDir })).stop({ kind: 'restart' });
    const { lease } = (await read())[0]!;
    await interfere(lease);
    await start([service('web')], { stateDir, ...options });
    expect((await read()).map((kv) => [kv.key, kv.lease === lease])).toEqual([['/services/web/h1:web:80', false]]);
  });
});

it('needs permission only for its own services', async () => {
  const { connection } = await startScopedStore();
  await (await start([service('web'), service('web', 81)], {}, connection)).stop({ kind: 'restart' });
  const { log } = await start([service('web')], { sweepUnleased: true }, connection);
  expect(log.lines).toContain('info removed keys left by a previous run');
  expect(log.reasons.filter((reason) => reason.includes('permission'))).toEqual([]);
});

describe('a service without permission', () => {
  const REASON =
    'permission denied for service db: the user needs readwrite permission on /services/db/ and /catalog/db/';
  const list = async (root: Client, prefix = '/services/') =>
    (await root.getPrefix(prefix)).kvs.map(({ key }) => key.slice(prefix.length));

  it('fails without affecting other services, until its definition is deleted', async () => {
    const { root, connection } = await startScopedStore();
    const { agent, log, set } = await start([service('web')], {}, connection);
    const http = createMonitoringRoutes(agent);
    set([service('db'), service('web', 81)].map((instance) => ({ ...instance, reads: ['/a'] })));
    expect([await agent.flush(30_000), await agent.flush(30_000, 'web')]).toEqual([false, true]);
    for (const prefix of ['/services/', '/catalog/', MARKERS_PREFIX])
      expect(await list(root, prefix)).toEqual(['web/h1:web:81']);
    expect(await list(root, READS_PREFIX)).toEqual(['web/h1']);
    expect(log.reasons.filter((reason) => reason.includes('permission'))).toEqual([REASON]);
    const response = await http.request('/ready');
    expect([response.status, await response.text()]).toEqual([503, `${REASON}\n`]);
    await root.put(`${OVERRIDES_PREFIX}web/h1:web:81`, DRAINED_OVERRIDE);
    await expect.poll(() => list(root)).toEqual([]);

    set([service('web')]);
    expect(await agent.flush(30_000)).toBe(true);
    expect((await http.request('/ready')).status).toBe(200);
    set([service('db')]);
    await expect.poll(() => list(root)).toEqual([]);
  });

  it('picks up permission grants and revocations', async () => {
    const { root, ctl, connection } = await startScopedStore();
    const { agent, set } = await start([service('web'), service('db', 5432)], { verifyMs: 200 }, connection);
    await ctl('role add db');
    await ctl('role grant-permission db readwrite / --prefix');
    await ctl('user grant-role web db');
    await expect.poll(() => agent.flush(30_000)).toBe(true);
    expect(await list(root, MARKERS_PREFIX)).toHaveLength(2);
    await ctl('user revoke-role web db');
    await expect.poll(() => agent.writes.denials.has('db')).toBe(true);
    expect(await agent.flush(30_000, 'web')).toBe(true);
    set([service('web', 81), service('db', 5432)]);
    for (const prefix of ['/services/', MARKERS_PREFIX])
      await expect.poll(() => list(root, `${prefix}web/`)).toEqual(['h1:web:81']);
  });

  it('does not block other services if it is deleted before the agent notices the revocation', async () => {
    const { root, ctl, connection } = await startScopedStore();
    await ctl('role add db');
    await ctl('role grant-permission db readwrite / --prefix');
    await ctl('user grant-role web db');
    const { agent, set } = await start([service('web'), { ...service('db', 5432), reads: ['/a'] }], {}, connection);
    await ctl('user revoke-role web db');
    set([service('web', 81)]);
    expect(await agent.flush(30_000)).toBe(true);
    for (const prefix of ['/services/', MARKERS_PREFIX])
      await expect.poll(() => list(root, `${prefix}web/`)).toContain('h1:web:81');
    expect(await list(root, '/services/web/')).toEqual(['h1:web:81']);
    expect(await list(root, `${MARKERS_PREFIX}web/`)).toEqual(['h1:web:81']);
  });

  it('is distinguished from a denied layout', async () => {
    const { root, ctl, connection } = await startScopedStore();
    await ctl('role add old');
    await ctl('role grant-permission old readwrite /services/old/ --prefix');
    await ctl('user grant-role web old');
    const { agent } = await start([service('db'), service('old')], {}, connection);
    expect([await list(root), [...agent.writes.denials.keys()]]).toEqual([['old/h1:old:80'], ['db']]);
  });

  it('causes an error in the API and with --once', async () => {
    const { connection } = await startScopedStore();
    const definitions = ['db', 'web'].map((name) => ({ name, ip: '10.0.0.1', port: 90 }));
    const api = createApiSources(undefined, false);
    const { agent } = await start([service('web')], { api }, connection);
    const http = createServiceRoutes(agent, api.registrations).onError(({ message }, context) =>
      context.text(message, 500),
    );
    const post = (index: number) =>
      http.request('/services', {
        method: 'POST',
        body: JSON.stringify(definitions[index]),
        headers: { 'content-type': 'application/json' },
      });
    expect(await (await post(0)).text()).toContain(REASON);
    expect((await post(1)).status).toBe(200);

    const files = await mkdtemp(join(tmpdir(), 'roster-denied-'));
    onTestFinished(() => rm(files, { recursive: true }));
    for (const { name, ip } of definitions)
      await writeFile(join(files, `${name}.toml`), `[[service]]\nname = "${name}"\nip = "${ip}"\nport = 91\n`);
    const log = createRecordingLog();
    const args = [
      '--once',
      '--no-docker',
      '--files',
      files,
      '--user',
      'web:pw',
      '--endpoints',
      ...connection.endpoints,
    ];
    expect(await runRegistrator(args, { env: {}, signals: new EventEmitter(), log })).toBe(1);
    expect(log.reasons).toContain(REASON);
  });
});

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../client/index.ts';
import { put } from '../../client/txn.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { READS_PREFIX } from '../../model/services/reads.ts';
import { type AgentOptions, type StopPolicy, startAgent } from '../../registrator/agent.ts';
import { OVERRIDE_RANGES_MAX, OverrideWatch } from '../../registrator/operate/overrides.ts';
import type { Service } from '../../registrator/service.ts';
import type { Sink } from '../../registrator/source.ts';
import { HANDOVER_FILE } from '../../registrator/state/lease-handover.ts';
import { defaultLayouts } from '../../registrator/write/layouts.ts';
import { batches } from '../../registrator/write/plan.ts';
import { SCANNED_KEYS_MAX } from '../../registrator/write/previous-run.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { readMetric } from '../support/metrics.ts';
import { contents, type RunningStore, recordEvents, recordingLog, startRelay, startStore } from './store.ts';

const DRAINED = '{"state":"draining"}';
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

function service(name: string, port = 80): Service {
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
  services: Service[],
  options: Partial<AgentOptions> = {},
  connection: Partial<ClientOptions> = {},
) {
  const own = new Client({ endpoints: [store.endpoint], ...connection });
  const log = recordingLog();
  let sink: Sink;
  const source = {
    name: 'test',
    start(given: Sink) {
      sink = given;
      sink.set('test', services);
      sink.ready();
    },
    async close() {},
  };
  const defaults = { hostname: 'h1', layouts: defaultLayouts(), ttlSeconds: 600, callTimeoutMs: 30_000 };
  const agent = await startAgent({ ...defaults, sources: [source], ...options }, { client: own, log });
  const overrides = new OverrideWatch(own, agent, log);
  const stop = async (policy?: StopPolicy) => {
    if (own.closed.aborted) return;
    await overrides.close();
    await agent.close(policy);
    own.close();
  };
  onTestFinished(() => stop());
  await agent.ready;
  await agent.flush(30_000);
  return { agent, log, stop, set: (next: Service[]) => sink.set('test', next) };
}

async function fill(prefix: string, count: number, value: string) {
  const puts = Array.from({ length: count }, (_, at) => put(`${prefix}other/h${at + 2}:other:80`, Buffer.from(value)));
  await Promise.all(batches(puts).map((success) => client.txn({ success })));
}

const registered = async (prefix = '/services/') => Object.keys((await contents(client, prefix)).pairs);

it('reads no keys of other hosts, at startup or later', async () => {
  const sentBytes = () => readMetric(store.endpoint, 'etcd_network_client_grpc_sent_bytes_total');
  const padded = DRAINED.padEnd(20_000);
  for (const prefix of ['/services/', '/catalog/', FAILURES_PREFIX, OVERRIDES_PREFIX]) await fill(prefix, 3, padded);
  const before = await sentBytes();
  await (await start([service('web'), service('other')])).stop({ kind: 'keep' });
  const { agent } = await start([service('other')]);
  await fill(OVERRIDES_PREFIX, 3, padded);
  await client.put(`${OVERRIDES_PREFIX}other/h1:other:80`, DRAINED);
  await expect.poll(() => agent.services().get('other/h1:other:80')?.state).toBe('draining');
  expect((await sentBytes()) - before).toBeLessThan(padded.length);
  expect(await registered('/services/web/')).toEqual([]);
});

it.each([
  ['a small store', 0, {}, false, []],
  ['a large store in which a wanted key has no lease', SCANNED_KEYS_MAX, {}, true, []],
  ['a large store with --cleanup', SCANNED_KEYS_MAX, { scansAll: true }, false, []],
  ['no other large store', SCANNED_KEYS_MAX, {}, false, ['/services/stale/h1:stale:80']],
])('finds stale keys without a lease in %s', async (_, others, options, isMigrating, left) => {
  await fill('/services/', others, '10.0.0.2:80');
  await client.put('/services/stale/h1:stale:80', '10.0.0.1:81');
  if (isMigrating) await client.put('/services/web/h1:web:80', '10.0.0.1:80');
  await start([service('web')], { sweepUnleased: true, ...options });
  expect(await registered('/services/stale/')).toEqual(left);
});

describe('overrides', () => {
  const many = Array.from({ length: OVERRIDE_RANGES_MAX + 1 }, (_, at) => at + 1_000);

  it.each([
    ['no instances', []],
    ['few instances', [service('db')]],
    ['many instances', many.map((port) => service('db', port))],
    ['many services', many.map((port) => service(`db${port}`, port))],
  ])('apply before a new instance is registered, on an agent with %s', async (_, others) => {
    const relay = await startRelay(store.endpoint);
    onTestFinished(() => relay.close());
    const { agent, set } = await start(others, {}, { endpoints: [relay.endpoint] });
    const watching = new AbortController();
    onTestFinished(() => watching.abort());
    const events = await recordEvents(client, '/services/web/', watching.signal);
    await client.put(`${OVERRIDES_PREFIX}web/h1:web:80`, DRAINED);
    // With the whole prefix, the agent learns of it through its watch.
    await client.put(`${OVERRIDES_PREFIX}db1000/h1:db1000:1000`, DRAINED);
    await expect.poll(() => registered('/services/db1000/')).toEqual([]);
    set([...others, service('web'), service('web', 81)]);
    await agent.flush(30_000);
    await expect.poll(() => events).toEqual(['put /services/web/h1:web:81 10.0.0.1:81']);

    relay.cut();
    await client.delete(`${OVERRIDES_PREFIX}web/h1:web:80`);
    relay.mend();
    await expect.poll(() => registered('/services/web/')).toHaveLength(2);
    await client.put(`${OVERRIDES_PREFIX}web/h1:web:81`, DRAINED);
    await expect.poll(() => registered('/services/web/')).toEqual(['/services/web/h1:web:80']);
  });
});

describe('a restart with a state directory', () => {
  let stateDir: string;
  const read = async () => (await client.getPrefix('/services/')).kvs;
  beforeEach(async () => {
    stateDir = await mkdtemp(join(tmpdir(), 'roster-handover-'));
    onTestFinished(() => rm(stateDir, { recursive: true, force: true }));
  });

  it.each(['restart', 'keep'] as const)('rewrites nothing after %s, and then owns the keys', async (kind) => {
    await (await start([{ ...service('web'), reads: ['/a'] }, service('db')], { stateDir })).stop({ kind });
    const before = await read();
    expect(await registered(READS_PREFIX)).toHaveLength(1);
    const { set, stop } = await start([service('web'), service('db')], { stateDir });
    expect(await read()).toEqual(before);
    expect(await registered(READS_PREFIX)).toEqual([]);
    set([service('web')]);
    await expect.poll(registered).toHaveLength(1);
    await stop();
    expect(await registered()).toEqual([]);
  });

  it.each<[string, Partial<AgentOptions>, (lease: bigint) => unknown]>([
    ['the TTL has changed', { ttlSeconds: 500 }, () => {}],
    ['a layout was removed', { layouts: defaultLayouts().slice(0, 1) }, () => {}],
    ['the lease has expired', {}, (lease) => client.leaseRevoke(lease)],
    ['an instance is gone', {}, (lease) => client.put('/services/db/h1:db:80', '10.0.0.1:81', { lease })],
    ['the file is damaged', {}, () => writeFile(join(stateDir, HANDOVER_FILE), '\0\nffffffffffffffff\n0\n')],
    ['another process has resumed the old one', {}, () => start([service('web')], { stateDir })],
  ])('takes a new lease if %s', async (_, options, interfere) => {
    await (await start([service('web')], { stateDir })).stop({ kind: 'restart' });
    const { lease } = (await read())[0]!;
    await interfere(lease);
    await start([service('web')], { stateDir, ...options });
    expect((await read()).map((kv) => [kv.key, kv.lease === lease])).toEqual([['/services/web/h1:web:80', false]]);
  });
});

it('needs permission only for its own services', async () => {
  const secured = await startStore();
  onTestFinished(() => secured.stop());
  const commands = ['user add root:pw', 'user grant-role root root', 'user add web:pw --preset agent --service web'];
  for (const command of [...commands, 'auth enable']) {
    expect(await rosterctl(['--endpoints', secured.endpoint, ...command.split(' ')])).toMatchObject({ code: 0 });
  }
  const connection = { endpoints: [secured.endpoint], user: 'web', password: 'pw' };
  await (await start([service('web'), service('web', 81)], {}, connection)).stop({ kind: 'restart' });
  const { log } = await start([service('web')], { sweepUnleased: true }, connection);
  expect(log.lines).toContain('info removed keys left by a previous run');
  expect(log.reasons.filter((reason) => reason.includes('permission'))).toEqual([]);
});

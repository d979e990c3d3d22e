import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../client/index.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../../model/services/hold-marker.ts';
import { Catalog } from '../../../registrator/catalog/catalog.ts';
import {
  DENIAL_WARNINGS_MAX,
  OnDemandCatalog,
  type OnDemandOptions,
  UNUSED_EMPTY_MS_MAX,
  WATCHED_SERVICES_MAX,
} from '../../../registrator/catalog/on-demand.ts';
import type { ServiceLookup } from '../../../registrator/catalog/service-lookup.ts';
import { createDefaultLayouts } from '../../../registrator/layouts/layouts.ts';
import { Zone } from '../../../registrator/serve/dns/zone.ts';
import { Assignments } from '../../../registrator/serve/xds/assignments.ts';
import { readMetric } from '../../support/metrics.ts';
import { startScopedStore } from '../scoped-store.ts';
import { createRecordingLog, type RunningStore, startRelay, startStore } from '../store.ts';

let store: RunningStore;
let client: Client;

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});
beforeEach(async () => {
  await client.deleteRange({ key: '/', range_end: '0' });
});

function openCatalog(options: OnDemandOptions = {}, endpoint = store.endpoint) {
  const catalogClient = new Client({ endpoints: [endpoint] });
  const catalog = new OnDemandCatalog(catalogClient, createDefaultLayouts(), createRecordingLog(), options);
  onTestFinished(() => catalog.close().then(() => catalogClient.close()));
  return catalog;
}

/** Resolves with the addresses, or with the response code if there are none. */
async function queryDns(catalog: ServiceLookup, label: string, kind = 'service') {
  const zone = new Zone({ domain: 'roster', catalog, ownAddress: () => undefined });
  const name = `${label}.${kind}.roster`;
  await zone.prepare(name);
  const { rcode, answers } = zone.answer({ name, type: 'A' });
  return rcode === 'NOERROR' ? Array.from(answers, (record) => record.subarray(-4).join('.')).sort() : rcode;
}

const countWatches = () => readMetric(store.endpoint, 'etcd_debugging_mvcc_watcher_total');

it('gives DNS and xDS clients the same answers as the full catalog', async () => {
  const hold = { maxMs: 0 };
  const full = new Catalog(client, createDefaultLayouts(), createRecordingLog(), { hold });
  onTestFinished(() => full.close());
  full.start();
  const variants = [full, openCatalog({ hold })].map((catalog) => ({ catalog, assignments: new Assignments(catalog) }));
  const step = fc.record({
    name: fc.constantFrom('web', 'web2', 'we', 'db', 'a_b'),
    id: fc.nat(2),
    host: fc.nat(3),
    isAsked: fc.boolean(),
  });
  for (const { name, id, host, isAsked } of await fc.sample(step, { seed: 1, numRuns: 80 })) {
    const key = `/services/${name}/${id}`;
    await (host === 0 ? client.delete(key) : client.put(key, `10.0.${id}.${host}:80`));
    if (!isAsked) continue;
    const stored = (await client.getPrefix(`/services/${name}/`)).kvs.map(({ value }) =>
      Buffer.from(value).toString().slice(0, -3),
    );
    for (const { catalog, assignments } of variants) {
      assignments.subscribe(name, () => {});
      await expect.poll(() => queryDns(catalog, name)).toEqual(stored.length > 0 ? stored : 'NXDOMAIN');
    }
    const encode = () =>
      variants.map(({ assignments }) => Buffer.from(assignments.get(name, '')!.value).toString('hex'));
    await expect.poll(() => new Set(encode()).size).toBe(1);
  }
});

it('never returns NXDOMAIN for a name it has not looked up, and keeps known names through an outage and a restart', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'roster-on-demand-'));
  const relay = await startRelay(store.endpoint);
  onTestFinished(() => relay.close().then(() => rm(directory, { recursive: true })));
  for (const name of ['web', 'db']) await client.put(`/services/${name}/a`, '10.0.0.1:80');
  const first = openCatalog({ directory }, relay.endpoint);
  await expect.poll(() => queryDns(first, 'web')).toEqual(['10.0.0.1']);
  await expect.poll(() => queryDns(first, 'typo')).toBe('NXDOMAIN');
  expect([await queryDns(first, 'h1', 'node'), await queryDns(first, '0a000002', 'addr')]).toEqual([
    'REFUSED',
    'REFUSED',
  ]);
  relay.cut();
  expect([await queryDns(first, 'web'), await queryDns(first, 'db')]).toEqual([['10.0.0.1'], 'SERVFAIL']);
  await first.close();
  expect(await readdir(directory)).toHaveLength(1);

  const second = openCatalog({ directory }, relay.endpoint);
  await expect.poll(() => queryDns(second, 'web')).toEqual(['10.0.0.1']);
  expect(second.freshness?.state).toBe('stale');
  relay.restore();
  await expect.poll(() => queryDns(second, 'db')).toEqual(['10.0.0.1']);
});

it('watches saved services before they are queried', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'roster-on-demand-'));
  const relay = await startRelay(store.endpoint);
  onTestFinished(() => relay.close().then(() => rm(directory, { recursive: true })));
  await client.put('/services/web/a', '10.0.0.1:80');
  const first = openCatalog({ directory });
  await expect.poll(() => queryDns(first, 'web')).toEqual(['10.0.0.1']);
  await first.close();
  const second = openCatalog({ directory }, relay.endpoint);
  await client.put('/services/web/a', '10.0.0.2:80');
  await expect.poll(() => [...second.at('0a000002')]).toHaveLength(1);
  relay.cut();
  expect(await queryDns(second, 'web')).toEqual(['10.0.0.2']);
});

it('fails only for names that its user cannot read', async () => {
  const { root, ctl, connection } = await startScopedStore();
  await root.put('/services/web/a', '10.0.0.1:80');
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const [scopedClient, log] = [new Client(connection), createRecordingLog()];
  const catalog = new OnDemandCatalog(scopedClient, createDefaultLayouts(), log);
  onTestFinished(() => catalog.close().then(() => scopedClient.close()));
  const denials = () => log.reasons.filter((reason) => reason.includes('permission'));
  expect(await queryDns(catalog, 'db')).toBe('SERVFAIL');
  await expect.poll(denials).toEqual(['permission denied: the user needs read permission on /services/db/']);
  expect(catalog.warning).toContain('no permission to read: 1;');
  await Promise.all(Array.from({ length: 2 * DENIAL_WARNINGS_MAX }, (_, index) => queryDns(catalog, `db${index}`)));
  await expect.poll(() => catalog.freshness).toBeUndefined();
  expect(denials()).toHaveLength(DENIAL_WARNINGS_MAX);
  await expect.poll(() => queryDns(catalog, 'web')).toEqual(['10.0.0.1']);
  expect(catalog.freshness?.state).toBe('current');
  await ctl('user revoke-role web roster:agent:web');
  await expect
    .poll(() => catalog.freshness)
    .toMatchObject({ cause: 'rejected', reason: expect.stringContaining('/web/') });
  expect(await queryDns(catalog, 'web')).toEqual(['10.0.0.1']);
});

it('holds the expired instances of a watched service', async () => {
  const { ID: lease } = await client.leaseGrant(600);
  await client.put('/services/web/a', '10.0.0.1:80', { lease });
  await client.put(
    `${MARKERS_PREFIX}web/a`,
    serializeMarker({ leases: { '/services/': lease.toString(16) }, writer: 'h1', writtenMs: Date.now() }),
  );
  await expect.poll(countWatches).toBe(0);
  const catalog = openCatalog({ hold: { probe: false } });
  await queryDns(catalog, 'web');
  await expect.poll(countWatches).toBe(4);
  await client.leaseRevoke(lease);
  await expect.poll(() => catalog.holds).toMatchObject([{ service: 'web' }]);
  expect(await queryDns(catalog, 'web')).toEqual(['10.0.0.1']);
});

it('keeps its services during a flood of unknown names, and evicts those names later', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  for (const name of ['web', 'db']) await client.put(`/services/${name}/a`, '10.0.0.1:80');
  const catalog = openCatalog();
  catalog.subscribe('planned', () => {});
  await expect.poll(() => queryDns(catalog, 'web')).toEqual(['10.0.0.1']);
  const flood = await Promise.all(
    Array.from({ length: WATCHED_SERVICES_MAX }, (_, index) => queryDns(catalog, `typo${index}`)),
  );
  expect(flood.slice(-2)).toEqual(['SERVFAIL', 'SERVFAIL']);
  expect(catalog.warning).toContain('cannot watch more than 500 services');
  await expect.poll(() => queryDns(catalog, 'db')).toEqual(['10.0.0.1']);
  expect(catalog.isKnown('web')).toBe(true);

  const clockSpy = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 2 * UNUSED_EMPTY_MS_MAX);
  vi.advanceTimersByTime(10_000);
  clockSpy.mockRestore();
  await expect.poll(countWatches).toBe(2 * ['web', 'db', 'planned'].length);
  expect(catalog.warning).toBeUndefined();
});

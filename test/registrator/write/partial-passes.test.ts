/** Covers the passes that compare only the keys that have changed. */
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import type { MarkerClient } from '../../../client/registration/marker-writer.ts';
import { rosterError } from '../../../core/errors.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { groupBy } from '../../../model/grouping.ts';
import { isUsable } from '../../../model/services/catalog.ts';
import {
  ADDRESSES_PREFIX,
  formatAddressKey,
  MARKERS_PREFIX,
  serializeAddressRecord,
} from '../../../model/services/hold-marker.ts';
import { DesiredState } from '../../../registrator/agent/desired/desired.ts';
import { buildEntries } from '../../../registrator/layouts/entries.ts';
import { EntryIndex } from '../../../registrator/layouts/entry-index.ts';
import { createDefaultLayouts } from '../../../registrator/layouts/layouts.ts';
import { fullName } from '../../../registrator/service/service.ts';
import { Reconciler } from '../../../registrator/write/reconcile.ts';
import { EtcdRegistry } from '../../../registrator/write/registries/etcd-registry.ts';
import type { Registry } from '../../../registrator/write/registries/registry.ts';
import { scaleRuns } from '../../support/tier.ts';
import { applyChange, buildService, change } from '../agent/random-changes.ts';
import { type RunningStore, readContents, startStore } from '../store.ts';

const layouts = createDefaultLayouts();
const web = (id: string, ip = '10.0.0.1') => [buildService({ name: 'web', id, ip })];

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

/** Has no watches and no periodic verification, so a full pass never covers for a partial one. */
async function start() {
  await client.delete('/', { prefix: true });
  const registry: Registry = Object.assign(new EtcdRegistry(client), { watch: undefined as never });
  const markerClient: MarkerClient = {
    getPrefix: client.getPrefix.bind(client),
    range: client.range.bind(client),
    txn: client.txn.bind(client),
    keepLease: client.keepLease.bind(client),
    leaseRevoke: client.leaseRevoke.bind(client),
  };
  const state = new DesiredState(silentLogger, () => {});
  const entries = new EntryIndex(state, () => {});
  const announced = new Map<string, string>();
  const timing = { ttlSeconds: 6_000, coalesceMs: 0, verifyMs: 600_000, callTimeoutMs: 60_000 };
  const reconciler = new Reconciler(
    { ...timing, layouts, hostname: 'h1', sweepUnleased: false },
    {
      registry,
      log: silentLogger,
      desired: (permitted) => entries.update(permitted),
      isComplete: () => true,
      onChange: ({ kind, key, value }) => (kind === 'down' ? announced.delete(key) : announced.set(key, value)),
      markers: { client: markerClient, writer: 'h1' },
    },
  );
  reconciler.start();
  await reconciler.written();
  return { state, entries, announced, registry, markerClient, reconciler };
}

async function listMarkers(): Promise<string[]> {
  return Object.keys((await readContents(client, MARKERS_PREFIX)).pairs).map((key) => key.slice(MARKERS_PREFIX.length));
}

it('writes the keys and hold markers that a full recomputation yields, after any changes', async () => {
  const steps = fc.array(fc.array(change, { minLength: 1, maxLength: 3 }), { minLength: 15, maxLength: 20 });
  const property = fc.property(steps, async (batches) => {
    const { state, announced, reconciler } = await start();
    try {
      for (const batch of batches) {
        for (const next of batch) applyChange(state, next);
        await reconciler.written();
        const services = [...state.services().values()];
        const entries = [...buildEntries(services, layouts).values()];
        const usable = services.filter(isUsable);
        const stored = Object.entries((await readContents(client, '/')).pairs);
        const listUnder = (...roots: string[]) =>
          new Map(stored.filter(([key]) => roots.some((root) => key.startsWith(root))));
        expect(listUnder(...layouts.map(({ root }) => root))).toEqual(
          new Map(entries.map(({ key, value }) => [key, value])),
        );
        expect(announced).toEqual(new Map(entries.filter(({ told }) => told).map(({ key, value }) => [key, value])));
        const markers = Array.from(listUnder(MARKERS_PREFIX), ([key, text]) => {
          const { leases, fixedMs } = JSON.parse(text);
          return [key, [Object.keys(leases), fixedMs]] as const;
        });
        const roots = layouts.map(({ root }) => root);
        expect(new Map(markers)).toEqual(
          new Map(usable.map((each) => [MARKERS_PREFIX + fullName(each), [roots, each.attrs.hold && 5_000]])),
        );
        const addresses = [...groupBy(usable, formatAddressKey)];
        expect(listUnder(`${ADDRESSES_PREFIX}tcp/`)).toEqual(
          new Map(addresses.map(([key, group]) => [key, serializeAddressRecord(group.map(fullName))])),
        );
      }
    } finally {
      await reconciler.close();
    }
  });
  await fc.assert(property, { numRuns: Math.max(3, scaleRuns(8)) });
});

it('does not look at unchanged entries', async () => {
  const { state, entries, reconciler } = await start();
  onTestFinished(async () => {
    await reconciler.close();
  });
  state.set('a', web('a'));
  await reconciler.written();
  const reads = vi.fn();
  for (const entry of entries.update(layouts).values()) {
    const { service } = entry;
    Object.defineProperty(entry, 'service', { get: reads.mockReturnValue(service) });
  }
  state.set('b', web('b', '10.0.0.2'));
  await reconciler.written();
  expect(await listMarkers()).toEqual(['web/a', 'web/b']);
  expect(reads).not.toHaveBeenCalled();
});

it('repeats the changes of a pass that failed before it wrote them', async () => {
  const { state, markerClient, reconciler } = await start();
  onTestFinished(async () => {
    await reconciler.close();
  });
  state.set('a', web('a'));
  await reconciler.written();
  vi.spyOn(markerClient, 'txn').mockRejectedValueOnce(rosterError('NoLeader'));
  state.set('a', []);
  await reconciler.written();
  expect([await listMarkers(), await client.get('/services/web/a')]).toEqual([[], undefined]);
});

it('retries a rejected marker retraction in the next pass', async () => {
  const { state, markerClient, reconciler } = await start();
  onTestFinished(async () => {
    await reconciler.close();
  });
  state.set('a', web('a'));
  await reconciler.written();
  const txn = vi.spyOn(markerClient, 'txn').mockRejectedValue(rosterError('PermissionDenied'));
  state.set('a', []);
  await reconciler.written();
  expect(await listMarkers()).toEqual(['web/a']);
  txn.mockRestore();
  await reconciler.written();
  expect(await listMarkers()).toEqual([]);
});

it('repairs unchanged keys when a conflicting write reveals that they differ', async () => {
  const { state, reconciler } = await start();
  onTestFinished(async () => {
    await reconciler.close();
  });
  for (const id of ['a', 'b', 'c']) state.set(id, web(id));
  await reconciler.written();
  const rival = await client.keepLease(6_000);
  onTestFinished(() => rival.revoke());
  for (const key of ['/services/web/a', '/services/web/b']) await client.delete(key);
  for (const { root } of layouts) await client.put(`${root}web/c`, '10.0.0.9:80', { lease: rival.id });
  state.set('b', web('b', '10.0.0.2'));
  await reconciler.written();
  expect((await readContents(client, '/services/')).pairs).toEqual({
    '/services/web/a': '10.0.0.1:80',
    '/services/web/b': '10.0.0.2:80',
    '/services/web/c': '10.0.0.9:80',
  });
  await reconciler.written();
  expect(await listMarkers()).toEqual(['web/a', 'web/b']);
});

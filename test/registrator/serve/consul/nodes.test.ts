import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createCatalogFileStorage } from '../../../../client/catalog/catalog-storage.ts';
import { MARKERS_PREFIX } from '../../../../model/services/hold-marker.ts';
import { agentRecord, type FleetOptions, LEASE, livenessRecord, startFakeFleet, type Write } from './fake-fleet.ts';

const WEB: Write = ['/catalog/web/h2:web:80', { ip: '172.17.0.2', port: 80 }];
const H2 = [agentRecord('h2', { address: '10.0.0.2', meta: { rack: 'b' } }), livenessRecord('h2', true)];
const serfCheck = (Status: string) => ({ CheckID: 'serfHealth', Status });

async function start(options?: FleetOptions) {
  const fleet = await startFakeFleet(options);
  onTestFinished(fleet.close);
  return { ...fleet, read: async (path: string) => (await fleet.get(path)).body };
}

it('lists a node without services, and fails its serfHealth check when its agent disappears', async () => {
  const { read, write } = await start();
  await write(...H2);
  expect(await read('catalog/nodes?node-meta=rack:b')).toMatchObject([{ Node: 'h2', Address: '10.0.0.2' }]);
  expect(await read('health/node/H2')).toMatchObject([serfCheck('passing')]);
  await write(livenessRecord('h2', false));
  expect(await read('health/state/critical')).toMatchObject([serfCheck('critical')]);
  // The agent has been replaced by an agent that writes no node record.
  await write(WEB);
  expect(await read('health/service/WEB?passing')).toMatchObject([{ Node: { Address: '10.0.0.2' } }]);
});

it('keeps a lost node passing while its instances are held', async () => {
  const { read, write } = await start();
  const marker = `${MARKERS_PREFIX}web/h2:web:80`;
  await write(...H2, WEB);
  await write([marker, { leases: { '/catalog/': LEASE.toString(16) }, writer: 'h2', writtenMs: 1 }]);
  await write([WEB[0]], livenessRecord('h2', false));
  expect(await read('health/service/web?passing')).toMatchObject([{ Checks: [serfCheck('passing'), {}] }]);
  expect(await read('health/state/critical')).toEqual([]);
  await write([marker]);
  expect(await read('health/service/web')).toEqual([]);
  expect(await read('health/node/h2')).toMatchObject([serfCheck('critical')]);
});

it("lists its own node and its instances' nodes without permission to read node records", async () => {
  const { read, write, catalog } = await start({ canReadNodes: false });
  await write(...H2, WEB);
  expect(await read('catalog/nodes')).toMatchObject([{ Address: '172.17.0.2' }, { Meta: { rack: 'a' } }]);
  expect(await read('catalog/services')).toEqual({ consul: [], web: [] });
  expect(catalog.freshness?.state).toBe('current');
});

it('serves the saved catalog while the store is unreachable', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'roster-nodes-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const storage = createCatalogFileStorage(join(directory, 'catalog.json'));
  const first = await startFakeFleet({ storage });
  await first.write(...H2, WEB);
  await first.close();
  const { read } = await start({ storage, isReachable: false });
  expect(await read('health/service/web?passing')).toMatchObject([{ Node: { Node: 'h2' } }]);
});

it('applies node checks to the consul service, and excludes warnings from ?passing', async () => {
  const { read, local } = await start();
  expect(await read('health/service/consul?passing')).toHaveLength(1);
  local.setChecks([{ id: 'disk', name: '', status: 'warning', notes: '', output: '', type: 'ttl' }]);
  expect(await read('health/service/consul?passing')).toEqual([]);
  expect(await read('health/state/warning')).toMatchObject([{ Node: 'self', CheckID: 'disk' }]);
});

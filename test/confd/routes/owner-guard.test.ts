import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { moveOwner } from '../../../client/kv/route-owners.ts';
import type { RouteCatalogOptions } from '../../../confd/routes/route-catalog.ts';
import { rosterError } from '../../../core/errors.ts';
import { OWNERS_PREFIX } from '../../../model/routes/owner-record.ts';
import { DECISIONS_PREFIX } from '../../../model/traffic/prefix.ts';
import { startEtcd } from '../../support/etcd.ts';
import { requirePeers } from '../../support/peers.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();
const TEMPLATE = '{{range routes}}{{.Host}}={{range .Routes}}{{range .Servers}}{{.Port}}{{end}}{{end}} {{end}}';
const POLL = { timeout: 20_000 };

const register = (client: Client, key: string, port: number, routes = ['a.com']) =>
  client.put(`/catalog/${key}`, JSON.stringify({ ip: '10.0.0.1', port, routes }));
const readOutput = () => fixture.read('routes');
const listOwners = async (client = fixture.client) => (await client.getPrefix(OWNERS_PREFIX)).kvs.map(({ key }) => key);

async function prepare(client: Client, routing: RouteCatalogOptions = {}) {
  await fixture.writeTemplate('routes', TEMPLATE);
  await fixture.writeResource('routes', '[template]\nsrc = "routes"\ndest = "OUT/routes"\n');
  await register(client, 'shop/1', 1);
  await register(client, 'staging/1', 2);
  return { services: { client, routing: { decisionClient: client, ...routing } } };
}

/** Runs `intercept` before each read of the decisions. */
function interceptReads(intercept: () => Promise<unknown>): void {
  const { client } = fixture;
  const range = client.range.bind(client);
  const spy = vi.spyOn(client, 'range').mockImplementation(async (request, options) => {
    if (request.key === DECISIONS_PREFIX) await intercept();
    return range(request, options);
  });
  onTestFinished(() => spy.mockRestore());
}

it('keeps and moves a route on etcd, and records more routes than fit in one transaction', async (context) => {
  const etcd = await startEtcd(requirePeers(context, 'etcd').etcd);
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(async () => {
    await fixture.stop();
    client.close();
    await etcd.stop();
  });
  for (const id of [1, 2, 3]) {
    const routes = Array.from({ length: 60 }, (_, at) => `z${id}-${at}.com`);
    await register(client, `many/${id}`, 10 + id, routes);
  }
  fixture.start(await prepare(client));
  await expect.poll(() => listOwners(client), POLL).toHaveLength(181);
  await client.delete('/catalog/shop/1');
  await expect.poll(readOutput, POLL).toMatch(/^a.com= /);
  await moveOwner(client, 'a.com', 'staging');
  await expect.poll(readOutput, POLL).toMatch(/^a.com=2 /);
});

it.each([
  [false, [`${OWNERS_PREFIX}a.com,shop`]],
  [true, []],
])('a one-time run records the owners unless it is a preview: %s', async (isPreview, owners) => {
  await fixture.createRenderer(await prepare(fixture.client, { isPreview })).once(new AbortController().signal);
  expect([readOutput(), await listOwners()]).toEqual(['a.com=1 ', owners]);
});

it('renders no route until it has read the owners', async () => {
  const options = await prepare(fixture.client);
  await moveOwner(fixture.client, 'a.com', 'staging');
  const failRead = vi.fn(async () => {});
  for (let count = 0; count < 3; count++) failRead.mockRejectedValueOnce(rosterError('NoLeader'));
  interceptReads(failRead);
  fixture.start(options);
  await expect.poll(() => fixture.renders, POLL).not.toEqual([]);
  expect([readOutput(), fixture.renders.length]).toEqual(['a.com=2 ', 1]);
});

it('a one-time run fails if it cannot read the owners', async () => {
  const options = await prepare(fixture.client);
  interceptReads(() => Promise.reject(rosterError('NoLeader')));
  await expect(fixture.createRenderer(options).once(new AbortController().signal)).rejects.toThrow('no leader');
  expect(fixture.renders).toEqual([]);
});

it('without the permission, the oldest healthy instance decides', async () => {
  interceptReads(() => Promise.reject(rosterError('PermissionDenied')));
  fixture.start(await prepare(fixture.client, { stateDir: join(fixture.directory, 'state') }));
  await expect.poll(readOutput, POLL).toBe('a.com=1 ');
  await fixture.client.delete('/catalog/shop/1');
  await expect.poll(readOutput, POLL).toBe('a.com=2 ');
  expect(await listOwners()).toEqual([]);
});

import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createCatalogFileStorage } from '../../../client/catalog/catalog-storage.ts';
import { Client } from '../../../client/etcd/client.ts';
import type { MirrorClient } from '../../../client/mirror/mirror.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { NODES_PREFIX } from '../../../model/fleet/node-record.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();
const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 30_000 });

const NODE_FIELDS = '{{range service "web"}}{{.Node}} {{.NodeAddress}} {{.NodeMeta}};{{end}}';
const INSTANCE = JSON.stringify({ ip: '10.0.5.1', port: 80, node: 'h1' });

const formatRecord = (details: object = {}, instances = 1): string =>
  JSON.stringify({
    role: 'agent',
    version: '0.5.0',
    instances,
    details: { address: '10.0.0.1', meta: { rack: 'r1' }, datacenter: 'eu', ...details },
  });

async function define(templates: Readonly<Record<string, string>>): Promise<void> {
  for (const [name, text] of Object.entries(templates)) {
    await fixture.writeTemplate(name, text);
    await fixture.writeResource(name, `[template]\nsrc = "${name}"\ndest = "OUT/${name}"\nengine = "go"`);
  }
}

it('reads the node records only for a template that needs them', async () => {
  await fixture.put({ '/catalog/web/a': INSTANCE });
  const keys: string[] = [];
  const client: MirrorClient = {
    range(request, options) {
      keys.push(Buffer.from(request.key ?? '').toString());
      return fixture.client.range(request, options);
    },
    watch: (...args) => fixture.client.watch(...args),
  };
  const readsNodes = async (text: string): Promise<boolean> => {
    await define({ 'a.ctmpl': text });
    expect(await fixture.createRenderer({ services: { client } }).once(new AbortController().signal)).toBe(0);
    return keys.includes(NODES_PREFIX);
  };
  expect(await readsNodes('{{range service "web@dc1"}}{{.Node}} {{.Address}} {{.Status}} {{.Tags}}{{end}}')).toBe(
    false,
  );
  expect(await readsNodes(NODE_FIELDS)).toBe(true);
});

it('renders again only if a field that the template can see has changed', async () => {
  await fixture.put({ '/catalog/web/a': INSTANCE, [`${NODES_PREFIX}h1/agent`]: formatRecord() });
  await define({ fields: NODE_FIELDS, list: '{{range nodes}}{{.Node}}={{.Address}};{{end}}' });
  const runs: string[] = [];
  fixture.start({ services: { client: fixture.client }, hooks: { onRun: (dest) => void runs.push(dest) } });
  await eventually(() => [fixture.read('fields'), fixture.read('list')]).toEqual([
    'h1 10.0.0.1 map[rack:r1];',
    'h1=10.0.0.1;',
  ]);
  runs.length = 0;
  await fixture.put({
    [`${NODES_PREFIX}h1/agent`]: formatRecord({ checks: [{ id: 'disk', status: 'warning' }] }, 2),
    [`${NODES_PREFIX}h1/agent/alive`]: '1',
    [`${NODES_PREFIX}h2/agent`]: formatRecord({ address: '10.0.0.2' }),
  });
  await eventually(() => fixture.read('list')).toBe('h1=10.0.0.1;h2=10.0.0.2;');
  expect(runs).toEqual([fixture.outPath('list')]);
  await fixture.put({ [`${NODES_PREFIX}h1/agent`]: formatRecord({ meta: { rack: 'r2' } }) });
  await eventually(() => fixture.read('fields')).toBe('h1 10.0.0.1 map[rack:r2];');
  await fixture.put({ '/catalog/db/a': JSON.stringify({ ip: '10.0.5.3', port: 80, node: 'h3' }) });
  await eventually(() => fixture.read('list')).toBe('h1=10.0.0.1;h2=10.0.0.2;h3=10.0.5.3;');
});

it('learns the datacenter, and keeps it and the nodes when the records vanish, also across a restart', async () => {
  await fixture.put({
    '/catalog/web/a': INSTANCE,
    [`${NODES_PREFIX}h1/agent`]: formatRecord({ datacenter: undefined }),
  });
  await define({ eu: '{{datacenters}}{{range service "web@eu"}} {{.NodeAddress}}:{{.Port}}{{end}}' });
  await define({ dc1: '{{len (service "web@dc1")}} {{len nodes}}' });
  const storage = createCatalogFileStorage(join(fixture.directory, 'services.json'));
  const start = () => fixture.start({ services: { client: fixture.client, hold: { storage } } });
  const renderer = start();
  await eventually(() => renderer.status().map(({ error, state }) => error?.message ?? state)).toEqual([
    'in sync',
    expect.stringContaining('no agent reports --datacenter eu'),
  ]);
  await fixture.put({ [`${NODES_PREFIX}h1/agent`]: formatRecord(), [`${NODES_PREFIX}h2/agent`]: formatRecord() });
  await eventually(() => [fixture.read('eu'), fixture.read('dc1')]).toEqual(['[eu] 10.0.0.1:80', '1 2']);
  await fixture.client.delete(NODES_PREFIX, { prefix: true });
  await eventually(() => fixture.read('dc1')).toBe('1 1');
  await fixture.put({ '/catalog/web/a': INSTANCE.replace('80', '81') });
  await eventually(() => fixture.read('eu')).toBe('[eu] 10.0.0.1:81');
  await fixture.stop();
  await fixture.put({ '/catalog/web/a': INSTANCE.replace('80', '82') });
  start();
  await eventually(() => fixture.read('eu')).toBe('[eu] 10.0.0.1:82');
});

it('infers nodes and warns once without permission, and fails only for what cannot be inferred', async () => {
  const store = await startEmbedded();
  onTestFinished(() => store.stop());
  for (const command of [
    `put /catalog/web/a ${INSTANCE}`,
    `put ${NODES_PREFIX}h1/agent ${formatRecord()}`,
    'user add root:pw',
    'user grant-role root root',
    'user add lb:pw',
    'role add lb',
    'user grant-role lb lb',
    ...['/services/', '/catalog/', `${NODES_PREFIX}lb/`].map(
      (path) => `role grant-permission lb read ${path} --prefix`,
    ),
    'auth enable',
  ]) {
    expect(await rosterctl(['--endpoints', store.endpoint, ...command.split(' ')])).toMatchObject({ code: 0 });
  }
  const client = new Client({ endpoints: [store.endpoint], user: 'lb', password: 'pw' });
  onTestFinished(() => client.close());
  await define({ a: NODE_FIELDS, b: '{{nodes}}', c: '{{node "h1"}}', d: '{{datacenters}}', e: '{{service "web@eu"}}' });
  const warnings: object[] = [];
  const log = { ...silentLogger, warn: (fields: object) => void warnings.push(fields) };
  const renderer = fixture.start({ services: { client }, log });
  await eventually(() =>
    renderer.status().map(({ error, state }) => /permission on (\S+)/.exec(error?.message ?? '')?.[1] ?? state),
  ).toEqual(['in sync', NODES_PREFIX, NODES_PREFIX, NODES_PREFIX, NODES_PREFIX]);
  expect(fixture.read('a')).toBe('h1 10.0.5.1 map[];');
  expect(warnings).toEqual([{ reason: `permission denied: the user needs read permission on ${NODES_PREFIX}` }]);
  expect(renderer.freshness?.state).toBe('current');
});

it.each([
  ['{{range (node "h1").Services}}{{.Port}}{{end}}', undefined, ['guard']],
  ['{{(node "h1").Node.Node}} {{len nodes}}', 'h1 1', []],
])('with max_parallel, writes %s only if it lists no instances', async (text, output, stages) => {
  await fixture.put({ '/catalog/web/a': INSTANCE });
  await fixture.writeTemplate('a', text);
  const fields = 'keys = ["/app"]\nreload_cmd = "true"\nmax_parallel = 1';
  await fixture.writeResource('a', `[template]\nsrc = "a"\ndest = "OUT/a"\n${fields}`);
  await fixture.createRenderer({ services: { client: fixture.client } }).once(new AbortController().signal);
  expect([fixture.read('a'), fixture.failures.map(({ stage }) => stage)]).toEqual([output, stages]);
});

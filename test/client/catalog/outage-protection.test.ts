/** Uses real agents, readers, probes and clusters. Only the agents' connections are cut. */
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createCatalogFileStorage } from '../../../client/catalog/catalog-storage.ts';
import { Client, connect } from '../../../client/index.ts';
import { forgetInstances } from '../../../client/registration/forget.ts';
import { runWriterRound } from '../../../client/registration/prune-writers.ts';
import { Mirror } from '../../../confd/keys/mirror.ts';
import { TrackingReader } from '../../../confd/keys/reader.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { formatWriterPrefix, HOLDS_PREFIX, MARKERS_PREFIX } from '../../../model/services/hold-marker.ts';
import { startAgent } from '../../../registrator/agent/agent.ts';
import { Catalog } from '../../../registrator/catalog/catalog.ts';
import { createDefaultLayouts } from '../../../registrator/layouts/layouts.ts';
import type { Source } from '../../../registrator/sources/source.ts';
import { startRelay } from '../../registrator/store.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';

const etcd = findPeer('etcd');
const poll = <T>(read: () => T | Promise<T>) => expect.poll(read, { timeout: 30_000, interval: 20 });
const formatIds = (list: readonly { id: string; held?: true }[]) =>
  list
    .map(({ id, held }) => (held ? `${id}*` : id))
    .sort()
    .join(' ');

describe.each([
  ['Roster', startEmbedded],
  ...(etcd === undefined ? [] : [['etcd', () => startEtcd(etcd)] as const]),
] as const)('outage protection on %s', (_, startStore) => {
  let store: { endpoint: string; stop(): Promise<void> };
  let client: Client;
  let name = '';
  let count = 0;
  const cleanups: (() => unknown)[] = [];

  beforeAll(async () => {
    store = await startStore();
    client = new Client({ endpoints: [store.endpoint] });
  });
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });
  afterAll(async () => {
    client.close();
    await store.stop();
  });

  async function listen() {
    const server = createServer((socket) => socket.on('error', () => {}).end()).listen(0, '127.0.0.1');
    await once(server, 'listening');
    cleanups.push(() => server.close());
    return { port: (server.address() as AddressInfo).port, close: () => server.close() };
  }

  async function addHost(id: string, port: number, attrs = {}, service = name, tags: string[] = []) {
    const relay = await startRelay(store.endpoint);
    const agentClient = new Client({ endpoints: [relay.endpoint] });
    const instance = {
      name: service,
      id,
      ip: '127.0.0.1',
      port,
      protocol: 'tcp',
      state: 'up',
      tags,
      attrs,
      origin: 'test',
    } as const;
    const source: Source = {
      name: 'test',
      start(sink) {
        sink.set('test', [instance]);
        sink.ready();
      },
      async close() {},
    };
    const options = { hostname: `${name}-${id}`, layouts: createDefaultLayouts(), ttlSeconds: 2, sources: [source] };
    const agent = await startAgent(options, { client: agentClient });
    cleanups.push(async () => {
      await agent.close({ kind: 'restart' });
      agentClient.close();
      await relay.close();
    });
    await agent.ready;
    return { agent, relay };
  }

  /** `lists` returns the instances as seen by a template, the catalog and `resolve`. */
  async function startReaders(directory: string) {
    const catalog = new Catalog(client, createDefaultLayouts(), silentLogger, {
      hold: { storage: createCatalogFileStorage(join(directory, 'agent')) },
    });
    const mirror = new Mirror(client, silentLogger, {
      watch: true,
      hold: { storage: createCatalogFileStorage(join(directory, 'renderer')) },
    });
    const app = connect([store.endpoint]);
    const scope = `/services/${name}`;
    catalog.start();
    mirror.setScopes([scope]);
    const service = await app.resolve(name, { snapshot: join(directory, 'app') });
    await Promise.all([catalog.waitForInitialSync(), mirror.snapshot([scope], new AbortController().signal, () => {})]);
    await catalog.ensureLoaded(name);
    const close = async () => {
      app.close();
      await Promise.all([catalog.close(), mirror.close()]);
    };
    cleanups.push(close);
    const listKeys = (includeHeld: boolean) =>
      new TrackingReader(mirror.tree, '', [scope]).withHeld(includeHeld).list(scope);
    const listFromTemplate = () =>
      listKeys(true)
        .map((id) => (listKeys(false).includes(id) ? id : `${id}*`))
        .join(' ');
    const lists = () => [listFromTemplate(), formatIds(catalog.listByName(name)), formatIds(service.value)];
    return { close, lists, mirror, reach: (list: string) => poll(lists).toEqual([list, list, list]) };
  }

  async function startDeployment(ids: string, attrs = {}) {
    name = `web${++count}`;
    const directory = await mkdtemp(join(tmpdir(), 'holds-'));
    cleanups.push(() => rm(directory, { recursive: true, force: true, maxRetries: 5 }));
    const servers = await Promise.all([...ids].map(listen));
    const hosts = await Promise.all(servers.map(({ port }, index) => addHost(ids[index]!, port, attrs)));
    const readers = await startReaders(directory);
    await readers.reach([...ids].join(' '));
    const cut = () => {
      for (const { relay } of hosts) relay.cut();
    };
    return { folder: directory, servers, hosts, readers, cut };
  }

  it('holds partitioned instances until they return, stop or are drained', async () => {
    const { servers, hosts, readers, cut } = await startDeployment('abc');
    cut();
    await readers.reach('a* b* c*');
    expect(readers.mirror.holds).toMatchObject([{ service: name, instances: ['a', 'b', 'c'] }]);
    hosts[0]!.relay.restore();
    servers[1]!.close();
    await readers.reach('a c*');
    await client.put(`/_roster/overrides/${name}/c`, '{"state":"draining"}');
    await readers.reach('a');
  });

  it('resumes a hold after a restart, excluding an instance that was forgotten in the meantime', async () => {
    const { folder, readers, cut } = await startDeployment('ab');
    expect(await forgetInstances(client, name, 'a')).toEqual({ forgotten: [], registered: ['a'] });
    cut();
    await readers.reach('a* b*');
    await readers.close();
    expect(await forgetInstances(client, name, 'a')).toEqual({ forgotten: ['a'], registered: [] });
    await (await startReaders(folder)).reach('b*');
  });

  async function pruneAllWriters() {
    await runWriterRound(client, 0);
    await runWriterRound(client, 0);
  }

  it('does not hold an instance that stopped while the readers were offline, even if its writer was pruned', async () => {
    const { folder, hosts, readers, cut } = await startDeployment('ab');
    cut();
    await readers.reach('a* b*');
    await readers.close();
    hosts[0]!.relay.restore();
    await poll(() => client.get(`/services/${name}/a`)).toBeDefined();
    await hosts[0]!.agent.close();
    await pruneAllWriters();
    expect((await client.getPrefix(formatWriterPrefix(`${name}-a`))).kvs).toEqual([]);
    await (await startReaders(folder)).reach('b*');
  });

  it('keeps holding an instance whose records were lost, however many writers are pruned afterward', async () => {
    const { folder, readers, cut } = await startDeployment('a');
    const stopAndPrune = async (id: string) => {
      await (await addHost(id, (await listen()).port, {}, `${name}-other`)).agent.close();
      await pruneAllWriters();
    };
    cut();
    await readers.reach('a*');
    await readers.close();
    await client.delete(HOLDS_PREFIX, { prefix: true });
    const restarted = await startReaders(folder);
    await restarted.reach('a*');
    await restarted.close();
    await stopAndPrune('x');
    const { lists } = await startReaders(folder);
    // A later change shows that the readers have caught up.
    await addHost('z', (await listen()).port, { weight: '0' });
    await poll(() => lists()[1]).toContain('z');
    expect(lists()[1]).toBe('a* z');
  });

  it('releases an instance when an agent registers its address for another service', async () => {
    const { servers, readers, cut } = await startDeployment('a');
    cut();
    await readers.reach('a*');
    await addHost('x', servers[0]!.port, {}, `${name}-other`);
    await readers.reach('');
  });

  it('releases an instance when an application registers its address, and releases the application when its client closes', async () => {
    const { servers, readers, cut } = await startDeployment('a');
    cut();
    await readers.reach('a*');
    const app = connect([store.endpoint]);
    cleanups.push(() => app.close());
    await app.register(`${name}-other`, { address: '127.0.0.1', port: servers[0]!.port });
    await readers.reach('');
    await app.register(name, { id: 'p', hold: true, address: '127.0.0.1', port: (await listen()).port });
    await readers.reach('p');
    app.close();
    await poll(() => readers.lists().slice(0, 2)).toEqual(['', '']);
  });

  it('releases an old primary when another instance takes its tag', async () => {
    const { readers } = await startDeployment('');
    const primary = await addHost('a', (await listen()).port, {}, name, ['primary']);
    await readers.reach('a');
    await primary.agent.flush(30_000);
    primary.relay.cut();
    await readers.reach('a*');
    await addHost('b', (await listen()).port, {}, name, ['primary']);
    await readers.reach('b');
  });

  it('holds the last instance of an agent that has stopped, as it does after a crash', async () => {
    const { hosts, readers } = await startDeployment('a');
    await hosts[0]!.agent.flush(30_000);
    await hosts[0]!.agent.close({ kind: 'keep' });
    await readers.reach('a*');
  });

  it('holds nothing after its agent has released it, even though the port is open', async () => {
    const { folder, hosts, readers } = await startDeployment('a');
    // Otherwise a reader could still be loading the marker, and `resolve` would apply its guard.
    hosts[0]!.relay.cut();
    await readers.reach('a*');
    hosts[0]!.relay.restore();
    await readers.reach('a');
    await hosts[0]!.agent.flush(30_000);
    await hosts[0]!.agent.close({ kind: 'release' });
    await readers.reach('');
    await poll(async () => JSON.parse(await readFile(join(folder, 'app'), 'utf8')).catalog.lists).toEqual([]);
    expect((await client.getPrefix(`${MARKERS_PREFIX}${name}/`)).kvs).toEqual([]);
  });

  it('holds nothing with hold=false', async () => {
    const { readers, cut } = await startDeployment('a', { hold: 'false' });
    cut();
    await readers.reach('');
  });

  it('expires lock, election and leader keys in a template while an adjacent instance is held', async () => {
    const { readers, cut } = await startDeployment('a');
    const { port } = await listen();
    const keys = ['/locks/deploy/1', '/election/db/1', `/services/${name}/leader`];
    const scopes = ['/locks', '/election', `/services/${name}`];
    const lease = await client.keepLease(2);
    for (const key of keys) await client.put(key, `127.0.0.1:${port}`, { lease: lease.id });
    readers.mirror.setScopes(scopes);
    const visible = () => keys.filter((key) => new TrackingReader(readers.mirror.tree, '', scopes).exists(key));
    await poll(visible).toEqual(keys);
    cut();
    await poll(async () => (await client.getPrefix(`/catalog/${name}/`)).kvs).toEqual([]);
    lease.close();
    await poll(visible).toEqual([]);
    await poll(() => readers.lists().slice(0, 2)).toEqual(['a*', 'a*']);
  });

  it('holds a registered application only if it opts in, and not after it closes', async () => {
    const { hosts, readers } = await startDeployment('a');
    const relay = await startRelay(store.endpoint);
    const app = connect([relay.endpoint]);
    cleanups.push(
      () => relay.close(),
      () => app.close(),
    );
    const register = async (id: string, hold: boolean) =>
      app.register(name, { id, hold, address: '127.0.0.1', port: (await listen()).port, ttlSeconds: 2 });
    const registrations = [await register('p', true), await register('q', false)];
    for (const registration of registrations) registration.on('problem', () => {});
    await hosts[0]!.agent.close();
    await poll(() => readers.lists().slice(0, 2)).toEqual(['p q', 'p q']);
    relay.cut();
    await poll(() => readers.lists().slice(0, 2)).toEqual(['p*', 'p*']);
    relay.restore();
    await readers.reach('p q');
    await Promise.all(registrations.map((registration) => registration.close()));
    await readers.reach('');
  });
});

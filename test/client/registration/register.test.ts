import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type ClientOptions, connect, type RegisterOptions, type RosterClient } from '../../../client/index.ts';
import { type InstanceRecord, parseInstanceRecord } from '../../../model/services/layout.ts';
import { parseLayout } from '../../../registrator/layouts/layouts.ts';
import { type EmbeddedNode, startNode } from '../../../server/programs/embedded/embedded.ts';
import { type FaultProxy, startFaultProxy } from '../../support/fault-proxy.ts';
import { freePort } from '../../support/ports.ts';

let store: EmbeddedNode;
const clients: RosterClient[] = [];
const closers: (() => Promise<unknown>)[] = [];
const openClient = (endpoint = store.endpoint, options: Partial<ClientOptions> = {}) => {
  const client = connect({ endpoints: [endpoint], timeoutMs: 30_000, dialTimeoutMs: 20_000, ...options });
  clients.push(client);
  return client;
};
const startSlowProxy = async (): Promise<FaultProxy> => {
  const proxy = await startFaultProxy(store.endpoint);
  closers.push(() => proxy.close());
  return proxy;
};
const listServiceKeys = async (client: RosterClient, service: string) => {
  const all = [...(await client.list(`/services/${service}/`).toArray())];
  all.push(...(await client.list(`/catalog/${service}/`).toArray()));
  return all.map(({ key }) => key);
};
const optionsWithPort = (port: number, overrides: Partial<RegisterOptions> = {}): RegisterOptions => ({
  port,
  address: '10.0.0.7',
  id: 'one',
  ttlSeconds: 2,
  ...overrides,
});

beforeAll(async () => {
  store = await startNode();
});
afterEach(async () => {
  for (const client of clients.splice(0)) client.close();
  for (const close of closers.splice(0)) await close();
});
afterAll(() => store?.stop());

describe('a self-registering application', () => {
  it('is resolved with its details, can update them, and deregisters immediately', async () => {
    const client = openClient();
    const registration = await client.register(
      'web',
      optionsWithPort(8080, { tags: ['blue'], attrs: { zone: 'a' }, weight: 3 }),
    );
    const web = await openClient().resolve('web');
    expect(web.pick()).toMatchObject({ id: 'one', address: '10.0.0.7:8080', weight: 3, tags: ['blue'] });
    expect(web.pick().attrs).toEqual({ zone: 'a', weight: '3' });
    await registration.update({ attrs: { zone: 'b', shard: 7 } });
    await expect.poll(() => web.value[0]?.attrs).toEqual({ zone: 'b', shard: '7', weight: '3' });
    await registration.update({ weight: 0, tags: [] });
    await expect.poll(() => [web.value[0]?.weight, web.value[0]?.tags]).toEqual([0, []]);
    await registration.close();
    expect(await listServiceKeys(client, 'web')).toEqual([]);
    // If the last instance had disappeared without deregistering, it would be kept for a minute.
    await expect.poll(() => web.value).toEqual([]);
  });

  it('writes the same keys as the agent for the same service', async () => {
    const client = openClient();
    const registration = await client.register('same', optionsWithPort(8080, { tags: ['blue'], attrs: { zone: 'a' } }));
    for (const layout of [parseLayout('address'), parseLayout('json')]) {
      const [entry] = await client.list(`${layout.root}same/`).toArray();
      const { instance } = parseInstanceRecord(entry!.key.slice(layout.root.length), entry!.value) as InstanceRecord;
      const origin = layout.root === '/services/' ? '' : JSON.parse(entry!.value).origin;
      const { weight: _, addresses: __, ...service } = instance;
      expect({ key: entry!.key, value: entry!.value }).toEqual(layout.toKeyValue({ ...service, origin }));
    }
    await registration.close();
  });

  it('re-registers after an outage longer than its lease TTL', async () => {
    const directClient = openClient();
    const relay = await startSlowProxy();
    const relayedClient = openClient(relay.endpoint, { dialTimeoutMs: 200 });
    const registration = await relayedClient.register('outage', optionsWithPort(1));
    const problems: string[] = [];
    registration.on('problem', ({ message }) => problems.push(message));
    const presence = await relayedClient.keep('alive/worker-1', 'up', { ttlSeconds: 2 });
    presence.on('problem', () => {});
    const both = ['/services/outage/one', '/catalog/outage/one'];
    await expect.poll(() => listServiceKeys(directClient, 'outage')).toEqual(both);
    relay.refuses = true;
    relay.cut();
    await expect.poll(() => listServiceKeys(directClient, 'outage')).toEqual([]);
    await expect.poll(() => directClient.get('alive/worker-1')).toBeUndefined();
    await expect.poll(() => registration.problem?.message).toContain('cannot register service outage (one)');
    relay.refuses = false;
    await expect.poll(() => listServiceKeys(directClient, 'outage')).toEqual(both);
    await expect.poll(() => directClient.get('alive/worker-1')).toBe('up');
    await expect.poll(() => registration.problem).toBeUndefined();
    expect(problems.length).toBeGreaterThan(0);
  });

  it('registers with a cluster that was unreachable at startup, and again after total data loss', async () => {
    const port = await freePort();
    const client = openClient(`127.0.0.1:${port}`, { dialTimeoutMs: 200 });
    const registration = await client.register('restored', optionsWithPort(1));
    registration.on('problem', () => {});
    expect(registration.problem).toMatchObject({ kind: 'unreachable' });
    for (let start = 0; start < 2; start++) {
      const node = await startNode({ port });
      await expect.poll(() => listServiceKeys(client, 'restored').catch(() => [])).toHaveLength(2);
      await node.stop();
    }
    await registration.close();
  });

  it('re-registers when its keys are deleted or its lease is revoked', async () => {
    const [client, other] = [openClient(), openClient()];
    await client.register('deleted', optionsWithPort(1));
    await other.delete('/services/deleted/one');
    await expect.poll(() => listServiceKeys(other, 'deleted')).toHaveLength(2);
    const { lease } = (await other.getEntry('/catalog/deleted/one'))!;
    await other.etcd.leaseRevoke(lease!);
    await expect.poll(() => listServiceKeys(other, 'deleted')).toHaveLength(2);
  });

  it('yields its ID to a newer registration until that registration closes', async () => {
    const [client, other] = [openClient(), openClient()];
    const first = await client.register('twice', optionsWithPort(1));
    first.on('problem', () => {});
    const second = await other.register('twice', optionsWithPort(2));
    const value = () => openClient().get('/services/twice/one');
    await expect.poll(() => first.problem?.message).toContain('is held by another client');
    expect([await value(), second.problem]).toEqual(['10.0.0.7:2', undefined]);
    await second.close();
    await expect.poll(value).toBe('10.0.0.7:1');
    await expect.poll(() => first.problem).toBeUndefined();
  });

  it('deregisters when its signal aborts or its client closes', async () => {
    const [client, other] = [openClient(), openClient()];
    const stop = new AbortController();
    await client.register('signal', optionsWithPort(1, { signal: stop.signal, ttlSeconds: 600 }));
    stop.abort();
    await expect.poll(() => listServiceKeys(other, 'signal')).toEqual([]);
    await client.register('closed', optionsWithPort(1, { ttlSeconds: 600 }));
    client.close();
    await expect.poll(() => listServiceKeys(other, 'closed')).toEqual([]);
  });

  it('uses the same address and ID format as the agent, and writes the requested layouts', async () => {
    const registration = await openClient().register('own', { port: 80, address: '::1', layouts: ['address:/prod'] });
    expect([registration.address, registration.id]).toEqual(['[::1]:80', expect.stringMatching(/^[^:]+:own:80$/)]);
    expect(await openClient().get(`/prod/own/${registration.id}`)).toBe('[::1]:80');
    expect(await listServiceKeys(openClient(), 'own')).toEqual([]);
  });

  it('fails if an argument is invalid or the server rejects the keys', async () => {
    const client = openClient();
    const expectRegister = (name: string, options: object) =>
      expect(client.register(name, options as RegisterOptions)).rejects;
    await expectRegister('a/b', optionsWithPort(1)).toThrow('name must be a non-empty string without "/"');
    await expectRegister('a', {}).toThrow('port must be an integer from 1 to 65535, not undefined');
    await expectRegister('a', optionsWithPort(1, { address: 'localhost' })).toThrow(
      'address must be an IP address without a zone, not "localhost"',
    );
    await expectRegister('a', optionsWithPort(1, { weight: -1 })).toThrow('weight must be a non-negative integer');
    await expectRegister('a', optionsWithPort(1, { layouts: ['consul'] })).toThrow('layouts must be');
    await expectRegister('a', optionsWithPort(1, { attrs: { text: 'x'.repeat(2_000_000) } })).toMatchObject({
      kind: 'refused',
    });
    expect(await listServiceKeys(client, 'a')).toEqual([]);
  });
});

/** `resolve`, the agent and the renderer must handle lagging watches and denied layouts identically. */
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { CatalogStorage } from '../../../client/catalog/catalog-storage.ts';
import { Service } from '../../../client/catalog/service.ts';
import { Client } from '../../../client/index.ts';
import type { WatchItem } from '../../../client/kv/api.ts';
import type { KeyCalls } from '../../../client/kv/key-calls.ts';
import type { Freshness } from '../../../client/mirror/freshness.ts';
import { KeyTree } from '../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../confd/keys/reader.ts';
import { ServiceCatalog } from '../../../confd/services/service-catalog.ts';
import { ServiceReader } from '../../../confd/services/service-reader.ts';
import { compileTemplate } from '../../../confd/templates/template-engine.ts';
import { waitForAbort } from '../../../lib/async/wait.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { ALL_SERVICES } from '../../../model/holds/hold-records.ts';
import { collectCatalog, type StreamedCatalog } from '../../../model/holds/saved-catalog.ts';
import { isUsable } from '../../../model/services/catalog.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../../model/services/hold-marker.ts';
import type { Instance } from '../../../model/services/instance.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { Catalog } from '../../../registrator/catalog/catalog.ts';
import { NodeDirectory } from '../../../registrator/catalog/nodes.ts';
import { createDefaultLayouts } from '../../../registrator/layouts/layouts.ts';
import { createCatalogRoutes } from '../../../registrator/serve/consul/catalog/routes.ts';
import { BlockingQueryLimiter } from '../../../registrator/serve/consul/protocol/blocking-query-limiter.ts';
import { Zone } from '../../../registrator/serve/dns/zone.ts';
import { createPrometheusRoutes } from '../../../registrator/serve/prometheus/targets.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { startEmbedded } from '../../support/embedded.ts';

const [ADDRESS, JSON_LAYOUT] = ['/services/', '/catalog/'];
const FILTERED_BY_ACLS = 'x-consul-results-filtered-by-acls';
const REJECTED = { cause: 'rejected' };
const poll = <T>(read: () => T) => expect.poll(read, { timeout: 30_000, interval: 10 });

let store: Awaited<ReturnType<typeof startEmbedded>>;
let rootClient: Client;
let name = '';
let lease = 0n;
let count = 0;

async function ctl(command: string): Promise<void> {
  const args = ['--endpoints', store.endpoint, '--user', 'root:pw', ...command.split(' ')];
  expect(await rosterctl(args)).toMatchObject({ code: 0 });
}

beforeAll(async () => {
  store = await startEmbedded();
  for (const command of ['user add root:pw', 'user grant-role root root', 'auth enable'])
    await rosterctl(['--endpoints', store.endpoint, ...command.split(' ')]);
  rootClient = new Client({ endpoints: [store.endpoint], user: 'root', password: 'pw' });
});
beforeEach(async () => {
  name = `web${++count}`;
  lease = (await rootClient.leaseGrant(600)).ID;
});
afterAll(async () => {
  rootClient.close();
  await store.stop();
});

const makeAddress = (id: string) => ({ ip: `10.0.${count}.1`, port: id.charCodeAt(0) });
const putAddress = (id: string) =>
  rootClient.put(`${ADDRESS}${name}/${id}`, Object.values(makeAddress(id)).join(':'), { lease });
const putDocument = (id: string, state = 'up') =>
  rootClient.put(`${JSON_LAYOUT}${name}/${id}`, JSON.stringify({ ...makeAddress(id), state, tags: ['blue'] }), {
    lease,
  });
const remove = (prefix: string, id: string) => rootClient.delete(`${prefix}${name}/${id}`);

async function register(...ids: string[]): Promise<void> {
  const leases = { [ADDRESS]: lease.toString(16), [JSON_LAYOUT]: lease.toString(16) };
  for (const id of ids) {
    await putDocument(id);
    await putAddress(id);
    await rootClient.put(`${MARKERS_PREFIX}${name}/${id}`, serializeMarker({ leases, writer: 'h1', writtenMs: 1 }));
  }
}

async function takeOutOfService(id: string, state = 'draining'): Promise<void> {
  await remove(MARKERS_PREFIX, id);
  await remove(ADDRESS, id);
  await putDocument(id, state);
}

/** Creates a client whose watches can be paused per prefix or forced to lose events. */
function createLaggingClient() {
  const paused = new Map<string, Promise<unknown>>();
  const compacted = new Set<string>();
  const calls: string[] = [];
  const findPrefix = (key: unknown) =>
    [ADDRESS, JSON_LAYOUT, MARKERS_PREFIX, OVERRIDES_PREFIX].find((prefix) => String(key).startsWith(prefix)) ?? '';
  async function* watch(...[key, options]: Parameters<Client['watch']>): AsyncGenerator<WatchItem> {
    calls.push(`watch ${findPrefix(key)}`);
    for await (const item of rootClient.watch(key, options)) {
      await Promise.race([paused.get(findPrefix(key)), waitForAbort(options!.signal!)]);
      if (compacted.delete(findPrefix(key))) return yield { kind: 'compacted', compactRevision: 1 };
      yield item;
    }
  }
  const range: Client['range'] = async (request, options) => {
    calls.push(`range ${findPrefix(request.key)}`);
    await paused.get(`list ${findPrefix(request.key)}`);
    return rootClient.range(request, options);
  };
  const pause = (target: string): (() => void) => {
    let resume = () => {};
    paused.set(target, new Promise<void>((resolve) => (resume = resolve)));
    onTestFinished(resume);
    return resume;
  };
  return { client: { range, watch, closed: rootClient.closed } as unknown as KeyCalls, pause, compacted, calls };
}

async function connectWith(...prefixes: string[]): Promise<Client> {
  for (const command of [`user add ${name}:pw`, `role add ${name}`, `user grant-role ${name} ${name}`])
    await ctl(command);
  for (const prefix of ['/_roster/', ...prefixes]) await grant(prefix);
  const client = new Client({ endpoints: [store.endpoint], user: name, password: 'pw' });
  onTestFinished(() => client.close());
  return client;
}
const grant = (prefix: string) => ctl(`role grant-permission ${name} read ${prefix} --prefix`);
const revoke = (prefix: string) => ctl(`role revoke-permission ${name} ${prefix} --prefix`);

/** `show` receives every instance list. It is not called while the reader does not know the service. */
type CatalogOutput = (
  client: KeyCalls,
  show: (list: readonly Instance[]) => void,
) => Promise<() => Freshness | undefined>;

const OUTPUTS: Record<string, CatalogOutput> = {
  async resolve(client, show) {
    const service = new Service(client, name, { probe: false });
    onTestFinished(() => service.close());
    service.on('change', show).on('problem', () => {});
    show((await service.start()).value);
    return () => service.freshness;
  },
  async agent(client, show) {
    const catalog = new Catalog(client, createDefaultLayouts(), silentLogger, { hold: { probe: false } });
    onTestFinished(() => catalog.close());
    catalog.subscribe(name, () => show(catalog.instancesOf(name)));
    catalog.start();
    return () => catalog.freshness;
  },
  async renderer(client, show) {
    const onTouch = (): void => {
      if (catalog.isReady(name)) show(catalog.select(name));
    };
    const catalog = new ServiceCatalog({ client, hold: { probe: false } }, silentLogger, {
      onImmediateChange: onTouch,
      onChange() {},
    });
    onTestFinished(() => catalog.close());
    catalog.request(name);
    await catalog.load(new AbortController().signal);
    return () => catalog.freshness;
  },
};

describe.each(Object.entries(OUTPUTS))('%s', (output, open) => {
  /** Records each distinct list of usable instances. Instances with tags appear in uppercase. */
  function startReader(client: KeyCalls) {
    const lists: string[] = [];
    const opening = open(client, (instances) => {
      const ids = instances.filter(isUsable).map(({ id, tags }) => (tags.length > 0 ? id.toUpperCase() : id));
      const list = ids.sort().join('');
      if (list !== lists.at(-1)) lists.push(list);
    });
    const shows = (list: string) => poll(() => lists.at(-1)).toBe(list);
    const isRejected = async () => {
      const freshness = await opening;
      await poll(freshness).toMatchObject(REJECTED);
    };
    return { lists, shows, opening, isRejected };
  }

  it.each([
    [ADDRESS, 'draining'],
    [ADDRESS, 'failing'],
    [MARKERS_PREFIX, 'draining'],
    [OVERRIDES_PREFIX, 'draining'],
  ])('does not relist an instance while the %s watch lags (%s)', async (prefix, state) => {
    const { client, pause } = createLaggingClient();
    await register('a', 'b');
    const { lists, shows } = startReader(client);
    await shows('AB');
    const resume = pause(prefix);
    await rootClient.put(`${OVERRIDES_PREFIX}${name}/a`, '{"state":"draining"}');
    await takeOutOfService('a', state);
    await shows('B');
    await remove(JSON_LAYOUT, 'a');
    await putDocument('c');
    await shows('BC');
    resume();
    await putAddress('d');
    await shows('BCd');
    expect(lists).toEqual(['AB', 'B', 'BC', 'BCd']);
  });

  it('does not relist an instance whose document arrives after the drain', async () => {
    const { client, pause } = createLaggingClient();
    await register('b');
    const { lists, shows } = startReader(client);
    await shows('B');
    const resume = pause(JSON_LAYOUT);
    await register('a');
    await shows('Ba');
    await takeOutOfService('a');
    await shows('B');
    resume();
    await putDocument('c');
    await shows('BC');
    expect(lists).toEqual(['B', 'Ba', 'B', 'BC']);
  });

  it('does not relist an instance whose document is missing after a resync', async () => {
    const { client, pause, compacted } = createLaggingClient();
    await register('a', 'b');
    const { lists, shows } = startReader(client);
    await shows('AB');
    pause(ADDRESS);
    await takeOutOfService('a');
    await shows('B');
    compacted.add(JSON_LAYOUT);
    await remove(JSON_LAYOUT, 'a');
    await putDocument('c');
    await shows('BC');
    expect(lists).toEqual(['AB', 'B', 'BC']);
  });

  it('omits an instance that was drained between the two initial range reads', async () => {
    const { client, pause, calls } = createLaggingClient();
    await register('a', 'b');
    pause(ADDRESS);
    const resume = pause(`list ${JSON_LAYOUT}`);
    const { lists, shows } = startReader(client);
    await poll(() => calls).toContain(`range ${JSON_LAYOUT}`);
    await takeOutOfService('a');
    await remove(JSON_LAYOUT, 'a');
    resume();
    await shows('B');
    expect(lists).toEqual(['B']);
  });

  it('lists an address that outlives its document even if the address watch is idle', async () => {
    await register('b');
    await putAddress('a');
    await putDocument('a', 'failing');
    const { shows } = startReader(rootClient);
    await shows('B');
    await remove(JSON_LAYOUT, 'a');
    await shows('Ba');
  });

  it('holds an instance that expired twice while the address watch lagged', async () => {
    const { client, pause } = createLaggingClient();
    await register('a');
    const { shows, lists } = startReader(client);
    await shows('A');
    const resume = pause(ADDRESS);
    for (const _round of [1, 2]) {
      lease = (await rootClient.leaseGrant(600)).ID;
      await register('a');
      await rootClient.leaseRevoke(lease);
    }
    lease = (await rootClient.leaseGrant(600)).ID;
    await rootClient.put(`${JSON_LAYOUT}${name}/b`, JSON.stringify({ ...makeAddress('b'), weight: 0, tags: ['blue'] }));
    await poll(() => lists.at(-1)).toContain('B');
    resume();
    await rootClient.put(`${ADDRESS}${name}/c`, Object.values(makeAddress('c')).join(':'));
    await poll(() => lists.at(-1)).toContain('c');
    await remove(ADDRESS, 'c');
    await poll(() => lists.at(-1)?.toUpperCase()).toBe('AB');
  });

  it('handles a drain with one range read and one watch per layout', async () => {
    const { client, calls } = createLaggingClient();
    await register('a', 'b');
    const { shows } = startReader(client);
    await shows('AB');
    await takeOutOfService('a');
    await putAddress('c');
    await shows('Bc');
    await remove(JSON_LAYOUT, 'a');
    await putDocument('c');
    await shows('BC');
    for (const prefix of [ADDRESS, JSON_LAYOUT])
      expect(calls.filter((call) => call.endsWith(prefix))).toEqual([`range ${prefix}`, `watch ${prefix}`]);
  });

  it('keeps its list and still watches addresses when document access is revoked', async () => {
    await register('a', 'b', 'c');
    await takeOutOfService('c');
    await putDocument('d');
    const { lists, shows, isRejected } = startReader(await connectWith(ADDRESS, JSON_LAYOUT));
    await shows('ABD');
    await revoke(JSON_LAYOUT);
    await isRejected();
    await takeOutOfService('a');
    await shows('BD');
    await register('c');
    await shows('BDc');
    await grant(JSON_LAYOUT);
    await shows('BCD');
    expect(lists).toEqual(['ABD', 'BD', 'BDc', 'BCD']);
  });

  it('keeps the details of an instance whose address was deleted and restored before access was revoked', async () => {
    // No marker here: with one, the instance would keep its details for a grace period anyway.
    await putDocument('a');
    await putAddress('a');
    const { lists, shows, isRejected } = startReader(await connectWith(ADDRESS, JSON_LAYOUT));
    await shows('A');
    await remove(ADDRESS, 'a');
    await putAddress('a');
    await putAddress('b');
    await shows('Ab');
    await revoke(JSON_LAYOUT);
    await isRejected();
    await putAddress('c');
    await shows('Abc');
    expect(lists).toEqual(['A', 'Ab', 'Abc']);
  });

  it('resumes watching documents when access is restored, even if none has changed', async () => {
    await putDocument('a');
    await putAddress('a');
    const { shows, isRejected, opening } = startReader(await connectWith(ADDRESS, JSON_LAYOUT));
    await shows('A');
    await revoke(JSON_LAYOUT);
    await isRejected();
    await grant(JSON_LAYOUT);
    await poll(await opening).toMatchObject({ state: 'current' });
    await remove(ADDRESS, 'a');
    await putAddress('b');
    await shows('Ab');
  });

  it('keeps its list when access to both layouts is revoked', async () => {
    await register('a');
    const { lists, shows, isRejected } = startReader(await connectWith(ADDRESS, JSON_LAYOUT));
    await shows('A');
    for (const prefix of [ADDRESS, JSON_LAYOUT]) await revoke(prefix);
    await isRejected();
    await putDocument('b');
    for (const prefix of [ADDRESS, JSON_LAYOUT]) await grant(prefix);
    await shows('AB');
    expect(lists).toEqual(['A', 'AB']);
  });

  if (output === 'resolve') return;
  it('lists addresses without permission to read documents', async () => {
    await register('a');
    const { shows, opening } = startReader(await connectWith(ADDRESS));
    await shows('a');
    expect((await opening)()).toMatchObject({ state: 'current' });
  });

  if (output !== 'agent') return;
  it('loads details soon after addresses if both were denied at startup', async () => {
    await register('a');
    const { shows, isRejected } = startReader(await connectWith());
    await isRejected();
    for (const prefix of [JSON_LAYOUT, ADDRESS]) await grant(prefix);
    await shows('A');
  });
});

function startCatalog(client: KeyCalls, storage?: CatalogStorage): Catalog {
  const catalog = new Catalog(client, createDefaultLayouts(), silentLogger, { hold: { probe: false, storage } });
  onTestFinished(() => catalog.close());
  catalog.start();
  return catalog;
}

function serveConsul(catalog: Catalog, client: Client) {
  const nodes = new NodeDirectory(catalog, { client, log: silentLogger });
  onTestFinished(() => nodes.close());
  return createCatalogRoutes({ catalog, nodes, waits: new BlockingQueryLimiter(), callers: { async checkLocal() {} } });
}

describe('an agent that restarts with a saved catalog', () => {
  const saved = new Map<string, unknown>();
  const storage = {
    load: async () => saved.get(name),
    save: async (catalog: StreamedCatalog) => void saved.set(name, collectCatalog(catalog)),
  };

  it('keeps its documents when it has no permissions', async () => {
    // Without a marker, an instance has no grace period for its details.
    await putDocument('a');
    await putAddress('a');
    await putAddress('z');
    const first = startCatalog(rootClient, storage);
    await first.waitForInitialSync();
    await first.close();
    const second = startCatalog(await connectWith(), storage);
    await poll(() => [second.freshness, second.instancesOf(name).length]).toMatchObject([REJECTED, 2]);
    expect(second.instancesOf(name)).toMatchObject([{ id: 'a', tags: ['blue'] }, { id: 'z' }]);
    expect(second.hidesDetails(name)).toBe(false);
  });

  it('treats tags as unknown if it has never been allowed to read them', async () => {
    await register('a');
    const client = await connectWith(ADDRESS);
    const first = startCatalog(client, storage);
    await first.waitForInitialSync();
    const consul = serveConsul(first, client);
    const filters = ['Service.Meta.zone==a', 'blue in Service.Tags', 'Node.Node==h1', 'Service["Weights"].Passing==5'];
    const statuses = ['', '?tag=blue', '?node-meta=a:b', ...filters.map((filter) => `?filter=${filter}`)].map(
      async (query) => (await consul.request(`/v1/health/service/${name}${query}`)).status,
    );
    expect(await Promise.all(statuses)).toEqual([200, 500, 500, 500, 500, 500, 500]);
    expect((await consul.request('/v1/catalog/services')).headers.get(FILTERED_BY_ACLS)).toBe('true');
    await first.close();
    await revoke(ADDRESS);
    const second = startCatalog(client, storage);
    await second.waitForInitialSync();
    expect(second.hidesDetails(name)).toBe(true);
  });

  const startOffline = async () => {
    const client = new Client({ endpoints: ['127.0.0.1:1'] });
    onTestFinished(() => client.close());
    const catalog = startCatalog(client, storage);
    await catalog.waitForInitialSync();
    return catalog;
  };

  it('does not mistake missing documents for denied access while the cluster is unreachable', async () => {
    await putAddress('z');
    const first = startCatalog(rootClient, storage);
    await first.waitForInitialSync();
    await first.close();
    const second = await startOffline();
    expect(second.instancesOf(name)).toHaveLength(1);
    expect(second.hidesDetails(name)).toBe(false);
  });

  it('remembers that tags are unknown for an instance registered after access was revoked', async () => {
    await register('a');
    const client = await connectWith(ADDRESS, JSON_LAYOUT);
    const first = startCatalog(client, storage);
    await first.waitForInitialSync();
    await revoke(JSON_LAYOUT);
    await poll(() => first.freshness).toMatchObject(REJECTED);
    await register('b');
    await poll(() => first.instancesOf(name)).toHaveLength(2);
    await first.close();
    const offline = await startOffline();
    expect(offline.hidesDetails(name)).toBe(true);
    const denied = startCatalog(client, storage);
    await denied.waitForInitialSync();
    expect(denied.hidesDetails(name)).toBe(true);
  });

  it("ignores a revocation's revision if the store has since been restored", async () => {
    await register('a');
    const client = await connectWith(ADDRESS, JSON_LAYOUT);
    let isRestored = false;
    // Makes the reader see its next list as that of an older store.
    const range: Client['range'] = async (request, options) => {
      const response = await client.range(request, options);
      return isRestored ? { ...response, kvs: response.kvs.map((kv) => ({ ...kv, mod_revision: 1 })) } : response;
    };
    let restore = () => {};
    const restored = new Promise<void>((resolve) => (restore = resolve));
    async function* watch(...[key, options]: Parameters<Client['watch']>): AsyncGenerator<WatchItem> {
      if (isRestored || !String(key).startsWith(ADDRESS)) return yield* client.watch(key, options);
      await restored;
      yield { kind: 'compacted', compactRevision: 1, reset: true };
    }
    const catalog = startCatalog({ range, watch, closed: client.closed } as unknown as KeyCalls, storage);
    await catalog.waitForInitialSync();
    await revoke(JSON_LAYOUT);
    await poll(() => catalog.freshness).toMatchObject(REJECTED);
    await register('b');
    isRestored = true;
    restore();
    await poll(() => catalog.instancesOf(name)).toHaveLength(2);
    expect(catalog.hidesDetails(name)).toBe(true);
  });

  it('holds nothing if it cannot read the hold markers, which may have been deleted', async () => {
    await register('a');
    const first = startCatalog(rootClient, storage);
    await first.waitForInitialSync();
    await rootClient.leaseRevoke(lease);
    await poll(() => first.instancesOf(name)).toMatchObject([{ held: true }]);
    await first.close();
    const client = await connectWith(ADDRESS, JSON_LAYOUT);
    await revoke('/_roster/');
    const second = startCatalog(client, storage);
    await second.waitForInitialSync();
    await poll(() => second.instancesOf(name)).toEqual([]);
  });
});

const ADDRESS_TEMPLATES = [
  ['a.tmpl', '{{range service "NAME"}}{{.Endpoint}} {{.Weight}};{{end}}'],
  ['a.ctmpl', '{{range services}}{{if eq .Name "NAME"}}{{range service .Name}}{{.Address}};{{end}}{{end}}{{end}}'],
  ['a.hbs', '{{#service "NAME"}}{{endpoint}};{{/service}}'],
] as const;
const DETAIL_TEMPLATES = [
  ['a.tmpl', '{{range service "blue.NAME"}};{{end}}'],
  ['a.tmpl', '{{range service "NAME"}}{{if eq .Zone "a"}};{{end}}{{end}}'],
  ['a.tmpl', '{{range service "NAME"}}{{.Attrs.version}}{{end}}'],
  ['a.tmpl', '{{service "NAME"}}'],
  ['a.tmpl', '{{range service "NAME"}}{{if eq .Protocol "udp"}};{{end}}{{end}}'],
  ['a.ctmpl', '{{range service "NAME"}}{{if in .Tags "blue"}};{{end}}{{end}}'],
  ['a.ctmpl', '{{range service "NAME" | byTag}};{{end}}'],
  ['a.ctmpl', '{{range service "NAME" | byMeta "version"}};{{end}}'],
  ['a.ctmpl', '{{service "NAME" | toJSON}}'],
  ['a.ctmpl', '{{range services}}{{.Tags}}{{end}}'],
  ['a.hbs', '{{#service "NAME"}}{{#each tags}};{{/each}}{{/service}}'],
  ['a.hbs', '{{#service "NAME"}}{{zone}}{{/service}}'],
  ['a.hbs', '{{#service "NAME"}}{{#each attrs}};{{/each}}{{/service}}'],
] as const;

async function startRenderer(client: Client) {
  const catalog = new ServiceCatalog({ client }, silentLogger, { onImmediateChange() {}, onChange() {} });
  onTestFinished(() => catalog.close());
  for (const service of [name, ALL_SERVICES]) catalog.request(service);
  await catalog.load(new AbortController().signal);
  const render = ([file, text]: readonly [string, string]) => {
    const keys = new TrackingReader(new KeyTree(), '', []);
    const services = new ServiceReader(catalog, keys, true);
    const moment = { names: { addresses: () => [], services: () => [] }, now: new Date(), services };
    return compileTemplate(file, Buffer.from(text.replaceAll('NAME', name)))
      .render(keys, moment)
      .toString();
  };
  const expectOnlyAddresses = (count: number) => {
    for (const template of ADDRESS_TEMPLATES) expect(render(template).match(/;/g), template[1]).toHaveLength(count);
    for (const template of DETAIL_TEMPLATES) expect(() => render(template), template[1]).toThrow(/permission denied/);
  };
  return { catalog, render, expectOnlyAddresses };
}

it('a renderer that starts without document access fails only the templates that need documents', async () => {
  await register('a');
  const { expectOnlyAddresses } = await startRenderer(await connectWith(ADDRESS));
  expectOnlyAddresses(1);
});

it('outputs include an instance registered after access was revoked, but tag filters never match it', async () => {
  await putAddress('z');
  await register('a');
  const client = await connectWith(ADDRESS, JSON_LAYOUT);
  const catalog = startCatalog(client);
  const { catalog: renderer, render, expectOnlyAddresses } = await startRenderer(client);
  await catalog.waitForInitialSync();
  const zone = new Zone({ domain: 'roster', catalog, ownAddress: () => undefined });
  const consul = serveConsul(catalog, client);
  const queryOutputs = async (tag?: string) => {
    const query = tag === undefined ? '' : `&tag=${tag}`;
    return [
      zone.answer({ name: [tag, name, 'service.roster'].filter(Boolean).join('.'), type: 'A' }).rcode,
      (await consul.request(`/v1/health/service/${name}?passing${query}`)).status,
      (await createPrometheusRoutes(catalog).request(`/sd/prometheus?service=${name}${query}`)).status,
    ];
  };
  const renderAll = () => [...ADDRESS_TEMPLATES, ...DETAIL_TEMPLATES].map(render);
  const readPartialFlag = async (path: string) => (await consul.request(path)).headers.get(FILTERED_BY_ACLS);

  await revoke(JSON_LAYOUT);
  await poll(() => [catalog.freshness, renderer.freshness]).toMatchObject([REJECTED, REJECTED]);
  expect(await queryOutputs('blue')).toEqual(['NOERROR', 200, 200]);
  expect(renderAll).not.toThrow();
  expect(await readPartialFlag(`/v1/health/service/${name}`)).toBeNull();

  await register('b');
  await poll(() => [catalog.instancesOf(name).length, renderer.select(name).length]).toEqual([3, 3]);
  expect([await queryOutputs('blue'), await queryOutputs()]).toEqual([
    ['SERVFAIL', 500, 503],
    ['NOERROR', 200, 200],
  ]);
  for (const path of ['/v1/catalog/services', `/v1/health/service/${name}`])
    expect(await readPartialFlag(path)).toBe('true');
  expect(zone.answer({ name: `_${name}._udp.service.roster`, type: 'SRV' }).rcode).toBe('SERVFAIL');
  expectOnlyAddresses(3);

  await grant(JSON_LAYOUT);
  await poll(() => queryOutputs('blue')).toEqual(['NOERROR', 200, 200]);
  await poll(renderAll).toBeDefined();
});

it('resolve requires permission on each of its prefixes', async () => {
  await register('a');
  const client = await connectWith(ADDRESS);
  await expect(new Service(client, name, {}).start()).rejects.toMatchObject({ code: 'PermissionDenied' });
  using service = await new Service(client, name, { prefix: ADDRESS }).start();
  expect(service.value).toMatchObject([{ id: 'a' }]);
});

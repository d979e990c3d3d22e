/** Tables of stored service records and overrides, with the result that every reader must derive from them. */
import { Resolver } from 'node:dns/promises';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { Client, connect } from '../../client/index.ts';
import { DRAIN_EDIT } from '../../model/services/override-plan.ts';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { AdsClient, ENDPOINTS_TYPE_URL, formatEndpointsByService } from '../registrator/serve/xds/ads.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { freePort } from '../support/ports.ts';
import { rosterMain } from '../support/roster.ts';

const ADDRESS_A = '127.0.0.1:80';
const ADDRESS_B = '127.0.0.2:80';
const DOCUMENT = { ip: '127.0.0.1', port: 80 };

type Reader = 'resolve' | 'dns' | 'consul' | 'prometheus' | 'xds';

interface InstanceCase {
  readonly title: string;
  /** The instance's stored value in each layout. */
  readonly address?: string;
  readonly json?: object | string;
  /** Defaults to `i`. */
  readonly id?: string;
  /** The endpoints that every reader returns. */
  readonly endpoints: readonly string[];
  /** Readers that intentionally return different endpoints. */
  readonly except?: Partial<Record<Reader, readonly string[]>>;
  /** The state shown in the console. */
  readonly state: string;
  /** A substring of the error that the console shows for an invalid record. */
  readonly error?: string;
}

const invalidCase = (title: string, records: Partial<InstanceCase>, error: string): InstanceCase => ({
  title,
  ...records,
  endpoints: [],
  state: 'invalid',
  error,
});

const INSTANCES: readonly InstanceCase[] = [
  { title: 'an address', address: ADDRESS_A, endpoints: [ADDRESS_A], state: 'up' },
  { title: 'an IPv6 address', address: '[::1]:80', endpoints: ['[::1]:80'], state: 'up' },
  { title: 'a minimal document', json: DOCUMENT, endpoints: [ADDRESS_A], state: 'up' },
  { title: 'unknown fields', json: { ...DOCUMENT, rack: 7, host: 'web-1' }, endpoints: [ADDRESS_A], state: 'up' },
  ...[['shop.example.com/api:strip'], ['shop.example.com; return 200', ''], 'shop.example.com', [{ path: '/' }]].map(
    (routes) => ({
      title: `the routes ${JSON.stringify(routes)}`,
      json: { ...DOCUMENT, routes },
      endpoints: [ADDRESS_A],
      state: 'up',
    }),
  ),
  ...['4c01db0b339c', { image: 'web' }].map((container) => ({
    title: `the container ${JSON.stringify(container)}`,
    json: { ...DOCUMENT, container },
    endpoints: [ADDRESS_A],
    state: 'up',
  })),
  { title: 'both layouts', address: ADDRESS_B, json: DOCUMENT, endpoints: [ADDRESS_A], state: 'up' },
  ...['starting', 'failing', 'draining', 'maintenance'].map((state) => ({
    title: `the state ${state}, and a leftover address`,
    address: ADDRESS_A,
    json: { ...DOCUMENT, state },
    endpoints: [],
    // Prometheus scrapes every instance and receives the state as a label.
    except: { prometheus: [ADDRESS_A] },
    state,
  })),
  // xDS does not allow a weight of 0.
  { title: 'weight 0', json: { ...DOCUMENT, weight: 0 }, endpoints: [ADDRESS_A], except: { xds: [] }, state: 'up' },
  {
    title: 'UDP',
    json: { ...DOCUMENT, protocol: 'udp' },
    endpoints: [ADDRESS_A],
    except: { prometheus: [], xds: [] },
    state: 'up',
  },
  {
    title: 'no port',
    json: { ...DOCUMENT, port: 0 },
    endpoints: [],
    // Consul also lists instances without a port.
    except: { consul: ['127.0.0.1:0'] },
    state: 'up',
  },
  {
    title: 'a valid address and an invalid document',
    address: ADDRESS_A,
    json: '{',
    endpoints: [ADDRESS_A],
    // An agent reads only one layout, here `json`.
    except: { dns: [], consul: [], prometheus: [], xds: [] },
    state: 'up',
    error: 'JSON',
  },
  invalidCase('a host name as ip', { json: { ...DOCUMENT, ip: 'db.example.com' } }, 'ip must be'),
  invalidCase('a host name as address', { address: 'db.example.com:80' }, 'ip:port'),
  invalidCase('an IPv6 zone', { json: { ...DOCUMENT, ip: 'fd00::1%eth0' } }, 'ip must be'),
  invalidCase('an address without a port', { address: '127.0.0.1' }, 'ip:port'),
  invalidCase('a port out of range', { address: '127.0.0.1:65536' }, 'ip:port'),
  invalidCase('a port as a string', { json: { ...DOCUMENT, port: '80' } }, 'port must be'),
  invalidCase('an unknown state', { json: { ...DOCUMENT, state: 'paused' } }, 'state must be'),
  invalidCase('a negative weight', { json: { ...DOCUMENT, weight: -1 } }, 'weight must be'),
  invalidCase('a number as an attribute', { json: { ...DOCUMENT, attrs: { rack: 7 } } }, 'attrs must be'),
  invalidCase('truncated JSON', { json: '{"ip":' }, 'JSON'),
  invalidCase('a slash in the ID', { id: 'a/b', json: DOCUMENT }, 'the key must'),
];

interface OverrideCase {
  readonly value: string;
  /** The state that the agent publishes and the console shows. */
  readonly state: string;
  readonly weight: number;
  readonly error?: string;
}

const OVERRIDES: readonly OverrideCase[] = [
  { value: '{"state":"draining"}', state: 'draining', weight: 1 },
  { value: '{"state":"maintenance","weight":5}', state: 'maintenance', weight: 5 },
  { value: '{"weight":0}', state: 'up', weight: 0 },
  { value: '{}', state: 'up', weight: 1 },
  { value: '{"state":"draining","reason":"disk swap"}', state: 'up', weight: 1, error: 'unknown field "reason"' },
  { value: '{"state":"draining","weight":65536}', state: 'up', weight: 1, error: 'weight must be' },
  { value: '{"state":"draining","weight":null}', state: 'up', weight: 1, error: 'weight must be' },
  { value: '{"state":"up","weight":5}', state: 'up', weight: 1, error: 'state must be' },
  { value: 'draining', state: 'up', weight: 1, error: 'JSON' },
];

/** Loads a console module. Types for browser modules are not available to the tests. */
const importModule = (directory: string, name: string) => import(`../../console/${directory}/${name}.ts`);
const [fleet, records, overrides, drains] = await Promise.all([
  importModule('fleet', 'services'),
  importModule('fleet', 'records'),
  importModule('store', 'overrides'),
  importModule('fleet', 'drain-review'),
]);
/** The console shows no services until all of these are ready. */
const mirrors = [fleet.mirror, overrides.mirror, records.failures, records.markers, records.nodeRecords];

interface Agent {
  readonly process: TestProcess;
  readonly api: string;
  readonly dns: Resolver;
  readonly xdsPort: number;
}

let store: EmbeddedStore;
let client: Client;
let agents: Record<'address' | 'json', Agent>;

async function startAgent(layout: string): Promise<Agent> {
  const [apiPort, dnsPort, xdsPort] = [await freePort(), await freePort(), await freePort()];
  const listeners = `--api 127.0.0.1:${apiPort} --dns-listen 127.0.0.1:${dnsPort} --xds-listen 127.0.0.1:${xdsPort}`;
  const flags = `--no-docker --layout ${layout} --hostname ${layout} --ip 127.0.0.1 --allow-loopback ${listeners}`;
  const dns = new Resolver({ timeout: 30_000 });
  dns.setServers([`127.0.0.1:${dnsPort}`]);
  const args = [rosterMain, 'registrator', '--endpoints', store.endpoint, ...flags.split(' ')];
  return { process: new TestProcess(process.execPath, args), api: `http://127.0.0.1:${apiPort}`, dns, xdsPort };
}

/** `expect.poll` does not work in hooks. */
const waitFor = (check: () => unknown) => vi.waitFor(check, { timeout: 60_000 });
const getJson = async <T>(url: string): Promise<T> => (await fetch(url)).json() as Promise<T>;
const joinHostPort = (ip: string, port: number): string => (ip.includes(':') ? `[${ip}]:${port}` : `${ip}:${port}`);

function ignoreNotFound(error: NodeJS.ErrnoException): never[] {
  if (error.code !== 'ENOTFOUND' && error.code !== 'ENODATA') throw error;
  return [];
}

const READERS: Record<Reader, (name: string, agent: Agent) => Promise<string[]>> = {
  async resolve(name) {
    const library = connect(store.endpoint);
    try {
      return (await library.resolve(name)).value.map(({ address }) => address);
    } finally {
      library.close();
    }
  },
  async dns(name, { dns }) {
    const records = await dns.resolveSrv(`${name}.service.roster`).catch(ignoreNotFound);
    const lookUp = (host: string) => dns.resolve4(host).catch(() => dns.resolve6(host));
    return Promise.all(records.map(async ({ name: host, port }) => joinHostPort((await lookUp(host))[0]!, port)));
  },
  async consul(name, { api }) {
    type Entry = { Service: { Address: string; Port: number } };
    const entries = await getJson<Entry[]>(`${api}/v1/health/service/${name}?passing`);
    return entries.map(({ Service }) => joinHostPort(Service.Address, Service.Port));
  },
  async prometheus(name, { api }) {
    const groups = await getJson<{ targets: string[] }[]>(`${api}/sd/prometheus?service=${name}`);
    return groups.flatMap(({ targets }) => targets);
  },
  async xds(name, { xdsPort }) {
    const ads = new AdsClient(xdsPort);
    try {
      ads.send({ type_url: ENDPOINTS_TYPE_URL, resource_names: [name] });
      const localities = formatEndpointsByService(await ads.waitForResponse(1))[name] ?? [];
      return [...localities.join(' ').matchAll(/(127[\d.]+|::1):(\d+)/g)].map(([, ip, port]) =>
        joinHostPort(ip!, Number(port)),
      );
    } finally {
      ads.close();
    }
  },
};

/** Populates the console's mirrors from the store and returns the instance that the UI shows for `<name>/<id>`. */
async function readConsole(fullName: string) {
  const read = async (...prefixes: string[]) => {
    const ranges = await Promise.all(prefixes.map((prefix) => client.getPrefix(prefix)));
    const pairs = ranges.flatMap(({ kvs }) => kvs);
    return new Map(
      pairs.map(({ key, value, mod_revision, lease }) => [
        key,
        { key, value: Buffer.from(value).toString('latin1'), modRevision: mod_revision, lease: String(lease) },
      ]),
    );
  };
  fleet.mirror.pairs.value = await read('/services/', '/catalog/');
  overrides.mirror.pairs.value = await read(OVERRIDES_PREFIX);
  for (const { state } of mirrors) state.value = 'ready';
  type Service = { name: string; instances: { id: string }[] };
  return fleet.services.value.flatMap(({ name, instances }: Service) =>
    instances.filter(({ id }) => `${name}/${id}` === fullName),
  )[0];
}

const errorsMatching = (error: string | undefined) =>
  error === undefined ? [] : [expect.objectContaining({ reason: expect.stringContaining(error) })];

beforeAll(async () => {
  vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint] });
  for (const [i, { id = 'i', address, json }] of INSTANCES.entries()) {
    if (address !== undefined) await client.put(`/services/s${i}/${id}`, address);
    if (json !== undefined)
      await client.put(`/catalog/s${i}/${id}`, typeof json === 'string' ? json : JSON.stringify(json));
  }
  for (const [i, { value }] of OVERRIDES.entries()) await client.put(`${OVERRIDES_PREFIX}o${i}/json:o${i}:80`, value);
  await client.put(`${OVERRIDES_PREFIX}ready/json:ready:80`, '{"weight":7}');
  agents = { address: await startAgent('address'), json: await startAgent('json') };
  await waitFor(async () => expect(await READERS.dns('s0', agents.address)).toEqual([ADDRESS_A]));
  await waitFor(async () => expect(await READERS.dns('s2', agents.json)).toEqual([ADDRESS_A]));
  for (const agent of Object.values(agents))
    await waitFor(() => expect(agent.process.stderr).toContain('--xds-listen'));
});
afterAll(async () => {
  vi.restoreAllMocks();
  for (const { pairs, state } of mirrors) {
    pairs.value = new Map();
    state.value = 'reading';
  }
  await Promise.all(Object.values(agents ?? {}).map((agent) => agent.process.kill('SIGKILL')));
  client?.close();
  await store?.stop();
});

describe('instances', () => {
  it.for(INSTANCES.map((row, i) => [row.title, row, `s${i}`] as const))('%s', async ([, row, name]) => {
    const agent = row.json === undefined ? agents.address : agents.json;
    for (const [reader, read] of Object.entries(READERS)) {
      expect.soft(await read(name, agent), reader).toEqual(row.except?.[reader as Reader] ?? row.endpoints);
    }
    expect(await readConsole(`${name}/${row.id ?? 'i'}`)).toMatchObject({
      state: row.state,
      errors: errorsMatching(row.error),
      ...(row.endpoints.length > 0 && { address: row.endpoints[0] }),
    });
  });
});

describe('overrides', () => {
  const register = (name: string) =>
    fetch(`${agents.json.api}/services`, { method: 'POST', body: JSON.stringify({ name, port: 80 }) });

  async function readPublished(name: string): Promise<{ state: string; weight: number }> {
    const pair = await client.get(`/catalog/${name}/json:${name}:80`);
    const { state, attrs } = JSON.parse(Buffer.from(pair!.value).toString());
    return { state, weight: Number(attrs.weight ?? 1) };
  }

  beforeAll(async () => {
    // Once one override applies, the agent has read them all.
    await register('ready');
    await waitFor(async () => expect(await readPublished('ready')).toMatchObject({ weight: 7 }));
  });

  it.for(OVERRIDES.map((row, i) => [row.value, row, `o${i}`] as const))('%s', async ([, row, name]) => {
    const { state, weight, error } = row;
    await register(name);
    await expect.poll(() => readPublished(name)).toEqual({ state, weight });
    await expect.poll(() => READERS.dns(name, agents.json)).toEqual(state === 'up' ? [ADDRESS_A] : []);
    expect(await readConsole(`${name}/json:${name}:80`)).toMatchObject({
      state,
      weight,
      errors: errorsMatching(error),
    });
  });

  it.for([
    ['drain', DRAIN_EDIT, { state: 'draining', weight: 1 }],
    ['weigh', { weight: 3 }, { state: 'up', weight: 3 }],
  ] as const)(
    'can be replaced from the console when the stored override is invalid (%s)',
    async ([name, change, result]) => {
      const fullName = `${name}/json:${name}:80`;
      await client.put(OVERRIDES_PREFIX + fullName, '{"state":"maintenance","reason":"disk swap"}');
      await register(name);
      const target = await vi.waitUntil(() => readConsole(fullName), { timeout: 60_000 });
      const snapshot = { entries: overrides.mirror.pairs.value, revision: 0 };
      for (const { key, value } of drains.planDrain(snapshot, [target], change, false).writes)
        await client.put(key, value);
      await expect.poll(() => readPublished(name)).toEqual(result);
    },
  );

  it('are not shown as drained in the console until an agent has applied them', async () => {
    await client.put('/services/static/i', ADDRESS_A);
    await client.put(`${OVERRIDES_PREFIX}static/i`, '{"state":"draining"}');
    expect(await READERS.resolve('static', agents.address)).toEqual([ADDRESS_A]);
    expect(await readConsole('static/i')).toMatchObject({ state: 'up', isOverridePending: true });
  });
});

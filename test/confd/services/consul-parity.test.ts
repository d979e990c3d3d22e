/** Templates must see what the agent's Consul API serves, and print it as consul-template does. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { Renderer } from '../../../confd/render/renderer.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { parseLayout } from '../../../registrator/layouts/layouts.ts';
import { startApiAgent } from '../../registrator/serve/api/agent.ts';
import { type RunningStore, startStore } from '../../registrator/store.ts';
import { requirePeers } from '../../support/peers.ts';

type Agent = Awaited<ReturnType<typeof startApiAgent>>;

const NODES = ['h1', 'h2', 'H3', 'rds', 'bare'];
const INSTANCE_COUNT = 11;
/** Ten `serfHealth` checks, one for each native instance, two for maintenance and three that are registered. */
const CHECK_COUNT = 19;
const INSTANCE_FIELDS = [
  'Node',
  'NodeID',
  'NodeAddress',
  'NodeTaggedAddresses',
  'NodeMeta',
  'ServiceMeta',
  'Address',
  'ServiceTaggedAddresses',
  'ID',
  'Name',
  'Tags',
  'Status',
  'Port',
  'Weights',
];

let store: RunningStore;
let client: Client;
let directory: string;
const agents: Agent[] = [];

async function put(agent: Agent, path: string, body?: unknown): Promise<void> {
  expect(await agent.ask('PUT', `/v1/${path}`, body)).toMatchObject({ status: 200 });
}

const get = async (path: string) => JSON.parse((await agents[0]!.ask('GET', `/v1/${path}`)).text);

async function startAgent(hostname: string, ip: string, nodeMeta: Record<string, string>): Promise<Agent> {
  const agent = await startApiAgent({
    endpoint: store.endpoint,
    layouts: [parseLayout('address'), parseLayout('json')],
    enableDiscovery: true,
    hostname,
    address: [{ kind: 'ip', ip }],
    nodeMeta,
    datacenter: 'eu',
    isConsulServer: hostname === 'h2',
    allowLoopback: true,
  });
  agents.push(agent);
  await agent.agent.ready;
  return agent;
}

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint] });
  directory = await mkdtemp(join(tmpdir(), 'roster-consul-parity-'));
  for (const name of ['conf.d', 'templates']) await mkdir(join(directory, name));
  const h1 = await startAgent('h1', '127.0.1.1', { rack: 'r1', note: '<é>' });
  const h2 = await startAgent('h2', 'fd00::2', {});
  const h3 = await startAgent('H3', '127.0.1.3', { rack: 'r3' });
  const register = (agent: Agent, ID: string, Port: number, fields: object = {}) =>
    put(agent, 'agent/service/register', { Name: 'web', ID, Port, Address: '127.0.2.1', ...fields });
  await register(h1, 'full', 80, {
    Tags: ['v2', 'blue'],
    Meta: { apiVersion: '2' },
    Weights: { Passing: 7, Warning: 3 },
    EnableTagOverride: true,
    TaggedAddresses: { lan: { Address: '127.0.3.1', Port: 8080 }, wan: { Address: 'fd00::7', Port: 443 } },
  });
  await register(h1, 'named', 81, { Address: 'localhost' });
  await register(h1, 'warning', 82, { Check: { TTL: '1h', Status: 'warning', Notes: 'slow' } });
  await register(h2, 'critical', 83, { Check: { TTL: '1h' }, Weights: { Passing: 4, Warning: 1 } });
  await register(h2, 'paused', 84);
  await put(h2, 'agent/service/maintenance/paused?enable=true&reason=upgrade');
  await register(h3, 'on-paused-node', 85);
  await put(h3, 'agent/maintenance?enable=true');
  await put(h1, 'catalog/register', {
    Node: 'rds',
    Address: 'db.example.com',
    NodeMeta: { external: 'true' },
    TaggedAddresses: { wan: '127.0.4.1' },
    Service: { Service: 'web', ID: 'external', Address: '127.0.4.2', Port: 86 },
    Check: {
      CheckID: 'ping',
      Name: 'Ping',
      Status: 'passing',
      ServiceID: 'external',
      Definition: { http: 'http://127.0.4.2/', Interval: '10s', Header: { Accept: ['a', 'b'] }, TLSSkipVerify: true },
    },
  });
  const { ID: lease } = await client.leaseGrant(600);
  const native = [
    { node: 'h1', ip: '127.0.5.1', state: 'up', weight: 5, tags: ['b', 'a'], attrs: { weight: '5', zone: 'a' } },
    { node: 'h1', ip: '127.0.5.2', state: 'maintenance', weight: 0, addresses: { lan: '127.0.5.9:99' } },
    { node: 'bare', ip: '127.0.5.3', state: 'up' },
    { node: 'bare', ip: '127.0.5.4', state: 'draining', weight: 0 },
  ];
  for (const [i, fields] of native.entries())
    await client.put(`/catalog/web/native-${i}`, JSON.stringify({ port: 90, ...fields }), { lease });
  const countChecks = async () =>
    (await get('health/service/web')).flatMap(({ Checks }: { Checks: [] }) => Checks).length;
  const addresses = ['127.0.5.3', '127.0.1.1', 'fd00::2', '127.0.1.3', 'db.example.com'];
  const assertSettled = async (): Promise<void> => {
    expect(await countChecks()).toBe(CHECK_COUNT);
    expect(await get('catalog/nodes')).toMatchObject(addresses.map((Address) => ({ Address })));
  };
  await vi.waitFor(assertSettled, { timeout: 20_000 });
});

afterAll(async () => {
  await Promise.all(agents.map((agent) => agent.stop()));
  client?.close();
  await store?.stop();
  await rm(directory, { recursive: true, force: true });
});

const getTemplatePath = (): string => join(directory, 'templates', 'a.ctmpl');

async function render(text: string): Promise<string> {
  const dest = join(directory, 'roster.out');
  await writeFile(getTemplatePath(), text);
  await writeFile(join(directory, 'conf.d', 'a.toml'), `[template]\nsrc = "a.ctmpl"\ndest = "${dest}"`);
  const renderer = new Renderer(client, {
    confDir: directory,
    log: silentLogger,
    services: { client, nodeName: 'h1' },
  });
  expect(await renderer.once(new AbortController().signal)).toBe(0);
  return readFile(dest, 'utf8');
}

it('shows the instances, nodes and datacenter of the Consul API', async () => {
  const rendered = await render(
    '[{{service "web@eu|any" | toJSON}}, {{nodes | toJSON}}, {{datacenters | toJSON}}, {{node | toJSON}}]',
  );
  const [instances, nodes, datacenters, local] = JSON.parse(rendered);
  const entries = await get('health/service/web');
  expect(instances).toHaveLength(INSTANCE_COUNT);
  for (const { Node, Service, Checks } of entries) {
    expect(instances.find(({ ID }: { ID: string }) => ID === Service.ID)).toEqual({
      Node: Node.Node,
      NodeID: Node.ID,
      NodeAddress: Node.Address,
      NodeMeta: Node.Meta,
      NodeTaggedAddresses: Node.TaggedAddresses,
      ServiceTaggedAddresses: Service.TaggedAddresses,
      ID: Service.ID,
      Name: Service.Service,
      Address: Service.Address,
      Port: Service.Port,
      Tags: Service.Tags.toSorted(),
      ServiceMeta: Service.Meta,
      Weights: Service.Weights,
      Checks: Checks.map((check: object) => ({ ...check, ExposedPort: 0, Definition: expect.any(Object) })),
      Status: expect.any(String),
      IP: expect.any(String),
      Protocol: 'tcp',
      Endpoint: expect.stringContaining(`:${Service.Port}`),
      Weight: Service.Weights.Passing,
      Zone: expect.any(String),
      Attrs: expect.any(Object),
      State: expect.any(String),
      Held: false,
    });
  }
  expect(Object.fromEntries(instances.map(({ ID, Status }: Record<string, string>) => [ID, Status]))).toEqual({
    full: 'passing',
    named: 'passing',
    warning: 'warning',
    critical: 'critical',
    external: 'passing',
    paused: 'maintenance',
    'on-paused-node': 'maintenance',
    'native-0': 'passing',
    'native-1': 'critical',
    'native-2': 'passing',
    'native-3': 'critical',
  });
  const served = await get('catalog/nodes');
  expect(served).toMatchObject(NODES.toSorted((a, b) => a.localeCompare(b)).map((Node) => ({ Node })));
  for (const { CreateIndex: _created, ModifyIndex: _modified, ...node } of served) expect(nodes).toContainEqual(node);
  expect([nodes.length, datacenters]).toEqual([NODES.length, await get('catalog/datacenters')]);
  expect(local.Node).toMatchObject({ Node: 'h1', Datacenter: 'eu', Meta: { rack: 'r1' } });
  expect(local.Services.map(({ ID }: { ID: string }) => ID)).toEqual(
    Object.keys((await get('catalog/node/h1')).Services).sort(),
  );
});

it('prints every instance and node field as consul-template does', async (context) => {
  const { 'consul-template': program } = requirePeers(context, 'consul-template');
  const text = [
    `{{range service "web@eu|any"}}${INSTANCE_FIELDS.map((field) => `{{.${field}}}`).join('|')}`,
    '{{range .Checks}}{{.CheckID}}={{.Status}} {{.ServiceTags}} {{.Definition.HTTP}};{{end}}',
    '[{{.NodeMeta.rack}}] [{{.ServiceTaggedAddresses.lan.Address}}] {{(index .ServiceTaggedAddresses "wan").Port}}',
    '{{. | toJSON}}\n{{end}}',
    ...['web', 'blue.web', 'web|warning'].map((query) => `{{range service "${query}"}}{{.ID}} {{end}}`),
    '{{range nodes "@eu"}}{{.}} {{print .}}\n{{end}}{{nodes | toJSONPretty}}',
    ...[...NODES, 'h3', 'h2@eu', 'missing'].map((name) => `{{node "${name}" | toJSON}}`),
    '{{with node}}{{.Node.Node}} {{.Node.Meta.rack}}{{range .Services}} {{.}}{{end}}{{end}}',
    '{{with node "missing"}}{{if .Node}}found{{else}}none{{end}} {{len .Services}}{{end}}',
    '{{datacenters}} {{datacenters true}}',
    '{{define "item"}}<{{.}}>{{end}}{{define "list"}}a{{executeTemplate "item" . | toUpper}}b{{end}}',
    '{{$text := executeTemplate "list" "x"}}{{len $text}} {{$text}} {{executeTemplate "item"}}',
  ].join('\n');
  const rendered = await render(text);
  const dest = join(directory, 'consul-template.out');
  const address = new URL(agents[0]!.url).host;
  const args = ['-once', '-consul-addr', address, '-template', `${getTemplatePath()}:${dest}`];
  await promisify(execFile)(program, args, { timeout: 30_000 });
  // Roster's own fields follow Consul's.
  expect(rendered.replace(/,"IP":.*,"Held":false\}$/gm, '}')).toBe(await readFile(dest, 'utf8'));
});

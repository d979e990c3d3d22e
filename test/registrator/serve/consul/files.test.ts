/** Tests Consul definition files and API registrations against running agents. */
import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { StateDirectory } from '../../../../registrator/sources/api/state-directory.ts';
import { type RunningStore, readContents, startStore } from '../../store.ts';
import { eventually } from '../../wait.ts';
import { startApiAgent } from '../api/agent.ts';

type Agent = Awaited<ReturnType<typeof startApiAgent>>;
let store: RunningStore;
let client: Client;
let root: string;
const agents = new Set<Agent>();

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'roster-consul-files-'));
  await mkdir(join(root, 'consul.d'));
});
afterEach(async () => {
  await Promise.all([...agents].map((agent) => agent.stop()));
  agents.clear();
  await rm(root, { recursive: true });
});

async function start(hostname = 'h1') {
  const agent = await startApiAgent({
    endpoint: store.endpoint,
    hostname,
    layouts: ['json', 'address'].map(parseLayout),
    files: join(root, 'consul.d'),
    stateDir: join(root, hostname),
  });
  agents.add(agent);
  await agent.agent.ready;
  return agent;
}
async function restart(agent: Agent) {
  agents.delete(agent);
  await agent.stop({ kind: 'restart' });
  return start();
}
const writeDefinition = (name: string, content: string) => writeFile(join(root, 'consul.d', name), content);
const readUpstreams = async () => (await readContents(client, '/services')).pairs;
async function put(agent: Agent, path: string, body?: unknown) {
  expect(await agent.ask('PUT', `/v1/agent/${path}`, body)).toEqual({ status: 200, text: '' });
}
async function readCheckStatuses(agent: Agent) {
  const checks: Record<string, { Status: string }> = JSON.parse((await agent.ask('GET', '/v1/agent/checks')).text);
  return Object.fromEntries(Object.entries(checks).map(([id, { Status }]) => [id, Status]));
}

it('registers a copied file once per host, and applies an override set under its former ID', async () => {
  await writeDefinition('web.json', '{"service": {"id": "web1", "name": "web", "port": 80}}');
  const [first] = await Promise.all([start(), start('h2')]);
  expect(Object.keys(await readUpstreams())).toEqual(['/services/web/h1:web1:80', '/services/web/h2:web1:80']);
  first.agent.setOverrides(new Map([['web/web1', { state: 'draining' }]]));
  await expect.poll(async () => Object.keys(await readUpstreams())).toEqual(['/services/web/h2:web1:80']);
});

it("never overwrites another node's instance through either API", async () => {
  const [first, second] = await Promise.all([start(), start('h2')]);
  await second.ask('POST', '/services', { name: 'pay', port: 80, ip: '10.0.0.2' });
  await put(first, 'service/register', { Name: 'pay', ID: 'h2:pay:80', Port: 80 });
  await first.ask('POST', '/services', { name: 'pay', id: 'h2:pay:80', port: 80 });
  await expect
    .poll(readUpstreams)
    .toEqual({ '/services/pay/h2:pay:80': '10.0.0.2:80', '/services/pay/h1:h2:pay:80:80': '10.0.0.7:80' });
  expect(first.log.lines.join()).toContain('key is owned by another agent');
  await first.ask('DELETE', '/services/pay/h2:pay:80');
  expect(await readUpstreams()).toHaveProperty(['/services/pay/h2:pay:80'], '10.0.0.2:80');
});

it('keeps statuses, added checks and maintenance mode across an edit and a restart', async () => {
  const service = (port: number) =>
    `service { name = "web"\n port = ${port}\n check { ttl = "1h"\n status = "passing" } }`;
  await writeDefinition('web.hcl', service(80));
  await writeDefinition(
    'checks.hcl',
    'check { name = "disk"\n ttl = "1h" }\ncheck { name = "run"\n service_id = "web"\n args = ["true"] }',
  );
  let agent = await start();
  await put(agent, 'check/register', { Name: 'added', ServiceID: 'web', TTL: '1h' });
  const script = { Name: 'run', ServiceID: 'web', Args: ['false'] };
  expect((await agent.ask('PUT', '/v1/agent/check/register', script)).status).toBe(403);
  for (const path of [
    'check/warn/added',
    'check/pass/disk',
    'check/fail/service:web',
    'service/maintenance/web?enable=true',
  ])
    await put(agent, path);
  const expected = {
    'service:web': 'critical',
    added: 'warning',
    disk: 'passing',
    run: 'passing',
    '_service_maintenance:web': 'critical',
  };
  await writeDefinition('web.hcl', service(81));
  await put(agent, 'reload');
  expect([...agent.agent.services().keys()]).toEqual(['web/h1:web:81']);
  expect(await readCheckStatuses(agent)).toEqual(expected);
  agent = await restart(agent);
  expect(await readCheckStatuses(agent)).toEqual(expected);
  await Promise.all(['web.hcl', 'checks.hcl'].map((name) => rm(join(root, 'consul.d', name))));
  agent = await restart(agent);
  expect(await readCheckStatuses(agent)).toEqual({});
});

it('restores a deregistered definition on reload, and reports an invalid one without removing it', async () => {
  await writeDefinition('web.hcl', 'service { name = "web"\n port = 80 }');
  const agent = await start();
  expect((await agent.ask('DELETE', '/services/web/h1:web:80')).status).toBe(409);
  await put(agent, 'service/deregister/web');
  expect(agent.agent.services().size).toBe(0);
  await put(agent, 'reload');
  for (const broken of ['service {', 'service { name = "web"\n prot = 80 }']) {
    await writeDefinition('web.hcl', broken);
    expect(await agent.ask('PUT', '/v1/agent/reload')).toEqual({
      status: 500,
      text: expect.stringContaining('web.hcl'),
    });
    expect((await agent.ask('GET', '/ready')).text).toContain('warning: invalid service definitions: 1');
    expect(agent.agent.services().size).toBe(1);
  }
  await writeDefinition('web.hcl', 'service { name = "web"\n port = 81\n address = "localhost" }');
  await expect.poll(readUpstreams).toEqual({ '/services/web/h1:web:81': '10.0.0.7:81' });
});

it('keeps an instance draining when its port changes', async () => {
  const agent = await start();
  agent.agent.setOverrides(new Map([['web/h1:web:80', { state: 'draining' }]]));
  for (const Port of [80, 81]) await put(agent, 'service/register', { Name: 'web', Port });
  await put(agent, 'service/register', { Name: 'web', ID: 'other', Port: 80 });
  expect(await readCheckStatuses(agent)).toEqual({ '_service_draining:web': 'critical' });
});

it('does not treat an invalid check file as passing checks', async () => {
  const checks = 'check { name = "node"\n ttl = "1h" }\ncheck { name = "own"\n service_id = "web"\n ttl = "1h" }';
  await writeDefinition('web.hcl', 'service { name = "web"\n port = 80 }');
  await writeDefinition('checks.hcl', checks);
  const agent = await start();
  await writeDefinition('checks.hcl', checks.slice(0, -1));
  const [restarted, fresh] = await Promise.all([restart(agent), start('h2')]);
  expect(await readCheckStatuses(restarted)).toEqual({ node: 'critical', own: 'critical' });
  expect(fresh.agent.services().size).toBe(0);
});

it("does not carry a deregistered service's heartbeat over to its replacement", async () => {
  const agent = await start();
  const service = { Name: 'job', Port: 80, Check: { TTL: '1h' } };
  await put(agent, 'service/register', service);
  await put(agent, 'check/pass/service:job');
  await put(agent, 'service/deregister/job');
  await put(agent, 'service/register', service);
  expect(await readCheckStatuses(agent)).toEqual({ 'service:job': 'critical' });
});

it('sends the HTTP check body, and reports warning before critical', async () => {
  const probes: { body: string; response: ServerResponse }[] = [];
  const server = createServer(
    (request, response) => void text(request).then((body) => probes.push({ body, response })),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const HTTP = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const agent = await start();
  const Check = {
    HTTP,
    Body: 'ping',
    Interval: '100ms',
    Timeout: '1m',
    FailuresBeforeWarning: 2,
    FailuresBeforeCritical: 3,
  };
  await put(agent, 'service/register', { Name: 'web', Check });
  const seen = [];
  for (const code of [200, 500, 500, 500, 200]) {
    const { body, response } = await eventually('a probe', () => probes.shift());
    seen.push((await readCheckStatuses(agent))['service:web']);
    expect(body).toBe('ping');
    response.writeHead(code).end();
  }
  expect(seen).toEqual(['critical', 'passing', 'passing', 'warning', 'critical']);
});

it('removes a registration that version 0.2.0 saved under a different ID', async () => {
  const state = new StateDirectory(join(root, 'h1'));
  await state.load();
  await state.save('web/box:c:80', { form: 'consul', body: { ID: 'box:c:80', Name: 'web', Port: 80 }, passing: [] });
  await put(await start(), 'service/deregister/box:c:80');
  expect((await readdir(join(root, 'h1'))).filter((name) => name.endsWith('.json'))).toEqual([]);
});

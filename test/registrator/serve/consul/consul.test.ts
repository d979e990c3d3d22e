import { createServer } from 'node:http';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { type RunningStore, readContents, startStore } from '../../store.ts';
import { eventually } from '../../wait.ts';
import { startApiAgent } from '../api/agent.ts';

/**
 * Requests recorded from gliderlabs/registrator 7.4.0 for a container with an HTTP check and a UDP port. Only the ports
 * have been changed.
 */
const buildRecordedRequests = (port: number) => ({
  web: `{"ID":"h1:web-1:80","Name":"shop-80","Tags":["blue","v1"],"Port":${port},"Address":"127.0.0.1","Meta":{"check_http":"/up","check_interval":"1s","zone":"a"},"Check":{"Interval":"1s","HTTP":"http://127.0.0.1:${port}/up"},"Checks":null}`,
  dns: `{"ID":"h1:web-1:53:udp","Name":"dns","Tags":["blue","v1","udp"],"Port":${port},"Address":"127.0.0.1","Check":null,"Checks":null}`,
});

describe("Consul's agent API", () => {
  let store: RunningStore;
  let client: Client;
  let agent: Awaited<ReturnType<typeof startApiAgent>>;
  let prefix: string;
  let round = 0;

  beforeAll(async () => {
    store = await startStore();
    client = new Client({ endpoints: [store.endpoint] });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });
  beforeEach(async () => {
    prefix = `/test-${round++}`;
    agent = await startApiAgent({ endpoint: store.endpoint, layouts: [parseLayout(`address:${prefix}`)] });
    await agent.agent.ready;
  });
  afterEach(() => agent.stop());

  const readPairs = async () => (await readContents(client, prefix)).pairs;
  const put = (path: string, body?: unknown) => agent.ask('PUT', `/v1/agent/${path}`, body);
  const get = async (path: string) => JSON.parse((await agent.ask('GET', `/v1/agent/${path}`)).text);

  it("serves registrator's requests, using IDs as keys if they include this node's name", async () => {
    expect(await agent.ask('GET', '/v1/status/leader')).toEqual({ status: 200, text: '"127.0.0.1:8300"\n' });
    let status = 500;
    const server = createServer((request, response) => response.writeHead(request.url === '/up' ? status : 404).end());
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as { port: number };
    const { web, dns } = buildRecordedRequests(port);
    expect(await put('service/register', web)).toEqual({ status: 200, text: '' });
    expect(await put('service/register', dns)).toEqual({ status: 200, text: '' });
    await eventually('one is registered', async () => Object.keys(await readPairs()).length === 1);
    expect(await readPairs()).toEqual({ [`${prefix}/dns/h1:web-1:53:udp`]: `127.0.0.1:${port}` });
    expect(await get('checks')).toMatchObject({
      'service:h1:web-1:80': { Status: 'critical', ServiceID: 'h1:web-1:80', ServiceName: 'shop-80', Type: 'http' },
    });
    status = 200;
    await eventually('both are registered', async () => Object.keys(await readPairs()).length === 2);
    server.close();
    expect(await get('services')).toMatchObject({
      'h1:web-1:80': { Service: 'shop-80', Tags: ['blue', 'v1'], Meta: { zone: 'a' }, Port: port },
      'h1:web-1:53:udp': { Service: 'dns', Tags: ['blue', 'v1', 'udp'], Address: '127.0.0.1' },
    });
    for (const id of Object.keys(await get('services')))
      expect((await put(`service/deregister/${id}`)).status).toBe(200);
    await eventually('deregistered', async () => Object.keys(await readPairs()).length === 0);
    expect(await get('services')).toEqual({});
  });

  it('gives a service a key that is unique across agents, and replaces the key when the port changes', async () => {
    await put('service/register', { Name: 'web', Port: 80 });
    await eventually('registered', async () => (await readPairs())[`${prefix}/web/h1:web:80`] === '10.0.0.7:80');
    await put('service/register', { name: 'web', port: 81, weights: { passing: 5 }, enable_tag_override: true });
    await eventually('replaced', async () => (await readPairs())[`${prefix}/web/h1:web:81`] === '10.0.0.7:81');
    expect(Object.keys(await readPairs())).toHaveLength(1);
    expect(await get('service/web')).toMatchObject({
      ID: 'web',
      Port: 81,
      Weights: { Passing: 5 },
      EnableTagOverride: true,
    });
  });

  it('tracks TTL checks, including checks registered later', async () => {
    await put('service/register', { ID: 'job', Name: 'job', Port: 9, Check: { TTL: '1m' } });
    const health = () => agent.ask('GET', '/v1/agent/health/service/id/job?format=text');
    expect(await health()).toEqual({ status: 503, text: 'critical' });
    const accept = { accept: 'text/plain' };
    expect((await agent.ask('GET', '/v1/agent/health/service/id/job', undefined, accept)).text).toBe('critical');
    expect((await put('check/pass/service:job?note=fine')).status).toBe(200);
    await eventually('passing', async () => (await health()).text === 'passing');
    expect((await put('check/register', { Name: 'disk', ServiceID: 'job', TTL: '1m', Status: 'passing' })).status).toBe(
      200,
    );
    await put('check/update/disk', { Status: 'warning', Output: 'nearly full' });
    await eventually('warning', async () => (await health()).status === 429);
    expect(await get('checks')).toMatchObject({
      'service:job': { Status: 'passing' },
      disk: { Status: 'warning', Output: 'nearly full', Type: 'ttl' },
    });
    await expect.poll(readPairs).toEqual({ [`${prefix}/job/h1:job:9`]: '10.0.0.7:9' });
    await put('check/fail/disk');
    await eventually('critical', async () => (await health()).status === 503);
    await put('check/deregister/disk');
    await eventually('passing again', async () => (await health()).status === 200);
    await put('service/maintenance/job?enable=true&reason=upgrade');
    expect(await health()).toEqual({ status: 503, text: 'maintenance' });
    expect(await get('checks')).toHaveProperty('_service_maintenance:job');
    await put('service/maintenance/job?enable=false');
    expect((await health()).status).toBe(200);
  });

  it('keeps individually added checks when the service re-registers', async () => {
    const job = { ID: 'job', Name: 'job', Port: 9, Check: { TTL: '1m', Status: 'passing' } };
    const buildCheck = (name: string) => ({ Name: name, ServiceID: 'job', TTL: '1m', Status: 'passing' });
    await put('service/register', job);
    // Concurrent requests must not overwrite each other's checks.
    await Promise.all(['disk', 'load', 'net'].map((name) => put('check/register', buildCheck(name))));
    await put('check/warn/disk');
    await put('service/register', { ...job, Port: 10, Check: { TTL: '2m', Status: 'passing' } });
    const readCheckStatuses = async () => {
      const found = Object.entries((await get('checks')) as Record<string, { Status: string }>);
      return Object.fromEntries(found.map(([id, { Status }]) => [id, Status]));
    };
    const rest = { load: 'passing', net: 'passing' };
    expect(await readCheckStatuses()).toEqual({ 'service:job': 'passing', disk: 'warning', ...rest });
    await put('check/deregister/net');
    await put('service/register?replace-existing-checks', job);
    expect(await readCheckStatuses()).toEqual({ 'service:job': 'passing' });
  });

  it('keeps a service registered while a check is in the warning state', async () => {
    const server = createServer((_request, response) => response.writeHead(429).end());
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as { port: number };
    const check = { HTTP: `http://127.0.0.1:${port}/`, Interval: '1s' };
    await put('service/register', { Name: 'busy', Port: port, Address: '127.0.0.1', Check: check });
    await expect.poll(readPairs).toEqual({ [`${prefix}/busy/h1:busy:${port}`]: `127.0.0.1:${port}` });
    expect(await get('checks')).toMatchObject({ 'service:busy': { Status: 'warning', Output: 'status 429' } });
    server.close();
  });

  it("rejects invalid requests with Consul's status codes", async () => {
    const cases: [string, unknown, number, string][] = [
      ['service/register', { Port: 1 }, 400, 'Missing service name'],
      ['service/register', { Name: 'a', Prot: 1 }, 400, 'Request decode failed: Unrecognized key: "prot"'],
      ['service/register', { Name: 'a', Port: -1 }, 400, 'port: expected an integer from 0 to 65535'],
      ['service/register', { Name: 'a', Port: 1, Address: 'db example' }, 400, 'Invalid service address'],
      [
        'service/register',
        { Name: 'a', Port: 1, Kind: 'connect-proxy' },
        400,
        'Roster does not provide a service mesh',
      ],
      [
        'service/register',
        { Name: 'a', Port: 1, Check: { Args: ['true'] } },
        403,
        'start the agent with --api-commands',
      ],
      ['service/register', { Name: 'a', Port: 1, Check: { TTL: '1m', Status: 'good' } }, 400, "must be 'passing'"],
      ['service/register', { Name: 'a', Port: 1, Check: { Name: 'x' } }, 400, 'expected exactly one of'],
      ['service/deregister/gone', undefined, 404, 'Unknown service ID "gone". Ensure that the service ID is passed'],
      ['check/pass/service:gone', undefined, 404, 'CheckID "service:gone" does not have associated TTL'],
      ['check/register', { TTL: '1m' }, 400, 'Missing check name'],
      ['check/register', { Name: 'x', ServiceID: 'gone', TTL: '1m' }, 400, 'ServiceID "gone" does not exist'],
      ['check/register', { Name: 'x', Args: ['true'] }, 403, 'start the agent with --api-commands'],
      ['service/maintenance/gone?enable=1', undefined, 404, 'Unknown service ID'],
    ];
    for (const [path, body, status, message] of cases) {
      const response = await put(path, body);
      expect(response.text).toContain(message);
      expect(response.status).toBe(status);
    }
  });

  it('honors the initial status of a TTL check until the TTL expires', async () => {
    const health = async (id: string) => (await agent.ask('GET', `/v1/agent/health/service/id/${id}?format=text`)).text;
    for (const status of ['passing', 'warning', 'critical']) {
      const check = { TTL: '1s', Status: status };
      await put('service/register', { ID: status, Name: 'job', Port: 9, Check: check });
      expect(await health(status)).toBe(status);
    }
    await eventually('the others are registered', async () => Object.keys(await readPairs()).length === 2);
    await eventually('the TTL has passed', async () => (await health('passing')) === 'critical');
  });

  it('never returns 404 for unsupported endpoints', async () => {
    const status = async (method: string, path: string) => (await agent.ask(method, `/v1/${path}`)).status;
    expect(await status('GET', 'kv/config/app?recurse')).toBe(501);
    expect(await status('PUT', 'kv/config/app')).toBe(501);
    expect(await status('PUT', 'session/create')).toBe(501);
    expect(await status('GET', 'health/service/web')).toBe(501);
    expect(await status('GET', 'acl/tokens')).toBe(401);
  });

  it('registers a service without a port if its checks specify their own target', async () => {
    await put('service/register', { Name: 'cron', Check: { TTL: '1m', Status: 'passing' } });
    expect(await get('service/cron')).toMatchObject({ ID: 'cron', Port: 0 });
    const check = { TCP: '127.0.0.1:9', Interval: '1s' };
    expect((await put('service/register', { Name: 'cron', Check: check })).status).toBe(200);
    const nativeResponse = await agent.ask('POST', '/services', { name: 'job', port: 'none', check: { http: '/up' } });
    expect(nativeResponse).toMatchObject({ status: 400, text: expect.stringContaining('the service has no port') });
  });

  it('filters services and checks', async () => {
    await put('service/register', { Name: 'web', Port: 80, Tags: ['blue'], Check: { TTL: '1m', Status: 'passing' } });
    await put('service/register', { Name: 'db', Port: 81, Check: { TTL: '1m' } });
    expect(Object.keys(await get('services?filter=blue+in+Tags'))).toEqual(['web']);
    expect(Object.keys(await get('checks?filter=Status+==+critical'))).toEqual(['service:db']);
    expect((await agent.ask('GET', '/v1/agent/services?filter=Foo+==+1')).status).toBe(500);
  });

  it('accepts only PUT for changes', async () => {
    expect((await agent.ask('GET', '/v1/agent/service/register')).status).toBe(405);
    expect((await agent.ask('POST', '/v1/agent/service/deregister/a')).status).toBe(405);
  });
});

import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { CHECKS_MAX } from '../../../../registrator/definitions/native/registration.ts';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { BODY_BYTES_MAX } from '../../../../registrator/serve/http/body.ts';
import { type RunningStore, readContents, startStore } from '../../store.ts';
import { eventually } from '../../wait.ts';
import { type ApiAgentOptions, startApiAgent } from './agent.ts';

describe('self-registration API', () => {
  let store: RunningStore;
  let client: Client;
  let directory: string;
  let prefix: string;
  let round = 0;
  let running: Awaited<ReturnType<typeof startApiAgent>>[] = [];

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
    directory = await mkdtemp(join(tmpdir(), 'roster-api-'));
  });
  afterEach(async () => {
    for (const agent of running.splice(0)) await agent.stop();
    await rm(directory, { recursive: true, force: true });
  });

  async function start(options: Partial<ApiAgentOptions> = {}) {
    const agent = await startApiAgent({
      endpoint: store.endpoint,
      layouts: [parseLayout(`address:${prefix}`)],
      ...options,
    });
    running.push(agent);
    return agent;
  }
  const readPairs = async () => (await readContents(client, prefix)).pairs;

  it('registers and deregisters a service, responding once the change is stored', async () => {
    const { ask } = await start();
    const response = await ask('POST', '/services', { name: 'shop', port: 8080, tags: ['blue'], attrs: { Zone: 'a' } });
    expect(response.status).toBe(200);
    expect(JSON.parse(response.text)).toEqual({
      name: 'shop',
      ip: '10.0.0.7',
      port: 8080,
      protocol: 'tcp',
      state: 'up',
      origin: 'api',
      node: 'h1',
      id: 'h1:shop:8080',
      tags: ['blue'],
      attrs: { zone: 'a' },
      checks: [],
      unchecked: true,
    });
    expect(await readPairs()).toEqual({ [`${prefix}/shop/h1:shop:8080`]: '10.0.0.7:8080' });
    expect(JSON.parse((await ask('GET', '/services')).text)).toMatchObject([{ id: 'h1:shop:8080' }]);
    // Registering the same name and ID again replaces the registration.
    await ask('POST', '/services', { name: 'shop', id: 'h1:shop:8080', port: 8081 });
    expect(await readPairs()).toEqual({ [`${prefix}/shop/h1:shop:8080`]: '10.0.0.7:8081' });
    expect(await ask('DELETE', '/services/shop/h1:shop:8080')).toEqual({ status: 200, text: 'ok\n' });
    expect(await readPairs()).toEqual({});
    expect((await ask('DELETE', '/services/shop/h1:shop:8080')).status).toBe(404);
    expect((await ask('PUT', '/services', { name: 'shop', port: 8080 })).status).toBe(200);
    expect(await ask('PUT', '/services/shop/h1:shop:8080/pass')).toEqual({
      status: 409,
      text: 'shop/h1:shop:8080 has no TTL check, so it does not accept heartbeats\n',
    });
    expect((await ask('GET', '/')).text).toContain('/services/NAME/ID');
    expect((await ask('GET', '/none')).text).toBe('unknown endpoint: GET /none; GET / lists the available endpoints\n');
  });

  it('accepts a single-service definition file as the body, with any content type', async () => {
    const { ask } = await start();
    const file = { service: { Name: 'red', ID: 'red0', Address: '10.1.2.3', Port: 6000, Meta: { v: 1 } } };
    const response = await ask('POST', '/services', file, { 'content-type': 'application/x-www-form-urlencoded' });
    expect(JSON.parse(response.text)).toMatchObject({ name: 'red', id: 'red0', ip: '10.1.2.3', attrs: { v: '1' } });
  });

  it('rejects invalid requests with the reason', async () => {
    const { ask } = await start();
    const cases: [unknown, number, string][] = [
      ['', 400, 'the request has no body; expected JSON'],
      ['{', 400, 'the request body is not valid JSON: '],
      ['[]', 400, 'expected one service as a JSON object'],
      [{ name: 'a' }, 400, 'service.port: expected a single port from 1 to 65535'],
      [{ name: 'a/b', port: 1 }, 400, 'service.name: "a/b" is not allowed: it contains "/"'],
      [{ name: 'a', port: 1, chek: {} }, 400, 'service: Unrecognized key: "chek"'],
      [{ name: 'a', port: 1, keep: 'yes' }, 400, 'keep: expected true or false'],
      [
        { name: 'a', port: 1, keep: true },
        400,
        'keep: this agent cannot persist registrations without a state directory',
      ],
      [
        { name: 'a', port: 1, deregister_after: '1ms' },
        400,
        'deregister_after: expected a duration between one second and one day',
      ],
      [{ name: 'a', port: 1, deregister_after: '5s' }, 400, 'deregister_after: requires a health check'],
      [{ name: 'a', port: 1, check: { command: ['true'] } }, 403, 'command checks are disabled for API clients'],
      [{ name: 'a', port: 1, check: Array(CHECKS_MAX + 1).fill({ tcp: true }) }, 400, 'limited to 20 checks'],
      [
        { name: 'a'.repeat(BODY_BYTES_MAX), port: 1 },
        413,
        `the request body exceeds the limit of ${BODY_BYTES_MAX} bytes`,
      ],
    ];
    for (const [body, status, message] of cases) {
      const response = await ask('POST', '/services', body);
      expect(response.text).toContain(message);
      expect(response.status).toBe(status);
    }
    expect(await readPairs()).toEqual({});
  });

  it('does not modify services defined in files', async () => {
    await writeFile(join(directory, 'db.toml'), '[[service]]\nname = "db"\nport = 5432\n');
    const { ask, agent } = await start({ files: directory });
    await agent.ready;
    const file = join(directory, 'db.toml');
    expect(await ask('POST', '/services', { name: 'db', port: 5432 })).toEqual({
      status: 409,
      text: `db/h1:db:5432 is already defined by file:${file}; choose a different ID\n`,
    });
    expect(await ask('DELETE', '/services/db/h1:db:5432')).toEqual({
      status: 409,
      text: `db/h1:db:5432 is defined by file:${file} and cannot be removed through the API\n`,
    });
    expect(JSON.parse((await ask('GET', '/services/db/h1:db:5432')).text)).toMatchObject({ port: 5432, state: 'up' });
    expect((await ask('GET', '/services/db/other')).status).toBe(404);
  });

  it('tracks the status that a service reports, and shows why it is unhealthy', async () => {
    const { ask } = await start();
    await ask('POST', '/services', { name: 'job', id: 'a', port: 9, check: { ttl: '60s' } });
    const readState = async () => JSON.parse((await ask('GET', '/services/job/a')).text);
    expect(await readState()).toMatchObject({ state: 'starting', checks: [{ status: 'critical' }] });
    expect((await ask('PUT', '/services/job/a/pass')).status).toBe(200);
    await eventually('registered', async () => Object.keys(await readPairs()).length === 1);
    await ask('PUT', '/services/job/a/warn?reason=slow');
    expect((await readState()).checks).toMatchObject([{ status: 'warning', output: 'slow' }]);
    expect(await readPairs()).toEqual({ [`${prefix}/job/a`]: '10.0.0.7:9' });
    await ask('PUT', '/services/job/a/fail?reason=disk%20full');
    await eventually('withdrawn', async () => Object.keys(await readPairs()).length === 0);
    expect(await readState()).toMatchObject({
      state: 'failing',
      checks: [{ status: 'critical', output: 'disk full' }],
    });
    await ask('PUT', '/services/job/a/pass');
    await eventually('back', async () => Object.keys(await readPairs()).length === 1);
    await ask('PUT', '/services/job/a/maintenance');
    await eventually('in maintenance', async () => Object.keys(await readPairs()).length === 0);
    // Re-registering a deregistered service clears its maintenance mode.
    await ask('DELETE', '/services/job/a');
    await ask('POST', '/services', { name: 'job', id: 'a', port: 9 });
    expect(await readPairs()).toEqual({ [`${prefix}/job/a`]: '10.0.0.7:9' });
  });

  it('deregisters a service whose check keeps failing', async () => {
    const { ask, log } = await start();
    await ask('POST', '/services', { name: 'job', id: 'a', port: 9, check: { ttl: '1s' }, deregister_after: '1s' });
    await ask('PUT', '/services/job/a/pass');
    await eventually('deregistered', async () => (await ask('GET', '/services/job/a')).status === 404);
    expect(log.lines).toContain('warn service deregistered because its health check kept failing');
  });

  it('restores registrations after a restart, unless they have opted out', async () => {
    const stateDir = join(directory, 'state');
    const before = await start({ stateDir });
    const withCheck = { name: 'b', id: 'b', port: 2, check: { ttl: '60s' } };
    for (const body of [{ name: 'a', port: 1, keep: false }, withCheck, { name: 'c', port: 3 }]) {
      expect((await before.ask('POST', '/services', body)).status).toBe(200);
    }
    await before.ask('PUT', '/services/b/b/pass');
    await eventually('all are up', async () => Object.keys(await readPairs()).length === 3);
    await before.ask('DELETE', '/services/c/h1:c:3');
    await eventually('the status is saved', async () => {
      const [name] = await readdir(stateDir);
      return name?.endsWith('.json');
    });
    running = [];
    await before.stop({ kind: 'keep' });
    await writeFile(join(stateDir, 'broken.json'), '{');
    const after = await start({ stateDir });
    await after.agent.ready;
    expect([...after.agent.services().keys()]).toEqual(['b/b']);
    expect(after.agent.services().get('b/b')!.state).toBe('up');
    expect(after.log.reasons).toContain('the file is corrupt');
  });

  it('restores no instance as usable after a reboot without evidence, unless it has asked for keep', async () => {
    const stateDir = join(directory, 'state');
    const before = await start({ stateDir });
    const bodies = { unchecked: {}, kept: { keep: true }, beating: { check: { ttl: '1h' } } };
    for (const [at, [name, fields]] of Object.entries(bodies).entries())
      await before.ask('POST', '/services', { name, id: 'x', port: 1 + at, ...fields });
    await before.ask('PUT', '/services/beating/x/pass');
    await eventually('all are up', async () => Object.keys(await readPairs()).length === 3);
    running = [];
    await before.stop({ kind: 'keep' });
    for (const file of (await readdir(stateDir)).flatMap((name) => (name === 'host' ? [] : join(stateDir, name))))
      await writeFile(file, (await readFile(file, 'utf8')).replace(/("boot(?:Id)?":)"[^"]*"/, '$1"earlier"'));
    const after = await start({ stateDir });
    await after.agent.ready;
    expect([...after.agent.services().keys()].sort()).toEqual(['beating/x', 'kept/x']);
    expect(Object.keys(await readPairs())).toEqual([expect.stringContaining('kept/x')]);
  });

  it('registers a service that it cannot save, unless it has asked for keep', async () => {
    const stateDir = join(directory, 'file');
    await writeFile(stateDir, '');
    const { ask, log } = await start({ stateDir });
    expect((await ask('POST', '/services', { name: 'a', id: 'x', port: 1, keep: true })).status).toBe(500);
    expect((await ask('POST', '/services', { name: 'a', id: 'x', port: 1 })).status).toBe(200);
    expect(log.lines).toContain('warn the registration will not survive a restart');
    expect((await ask('DELETE', '/services/a/x')).status).toBe(200);
  });

  it('rejects cross-origin browser requests', async () => {
    const { ask, url } = await start();
    const body = { name: 'a', port: 1 };
    expect(await ask('POST', '/services', body, { origin: 'https://evil.example' })).toEqual({
      status: 403,
      text: 'cross-origin requests are not allowed (Origin: https://evil.example)\n',
    });
    expect((await ask('POST', '/services', body, { origin: url })).status).toBe(200);
    const fetchStatus = (host: string) =>
      new Promise((resolve, reject) => {
        request(`${url}/services`, { headers: { host } }, (response) => {
          response.resume();
          resolve(response.statusCode);
        })
          .on('error', reject)
          .end();
      });
    expect(await fetchStatus('rebound.example:80')).toBe(403);
    for (const host of ['localhost:1', '[::1]:1', 'agent', 'agent.internal:80'])
      expect(await fetchStatus(host)).toBe(200);
  });

  it('serves a Unix socket regardless of the Host header', async () => {
    const path = join(directory, 'api.sock');
    await start({ api: { path } });
    const status = await new Promise((resolve, reject) => {
      request({ socketPath: path, path: '/services', headers: { host: path } }, (response) => {
        response.resume();
        resolve(response.statusCode);
      })
        .on('error', reject)
        .end();
    });
    expect(status).toBe(200);
    await expect(start({ api: { path } })).rejects.toThrow('another process is already listening');
  });
});

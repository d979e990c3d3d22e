import { EventEmitter } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { pem } from '../../server/member/peer/certificates.ts';
import { freePort } from '../../support/ports.ts';
import { FakeEngine } from '../sources/docker/fake-engine.ts';
import { createRecordingLog, type RunningStore, readContents, startStore } from '../store.ts';
import { eventually } from '../wait.ts';

const EXPOSED_PORT_CONFIG = { Image: 'web:1', ExposedPorts: { '80/tcp': {} } };

describe('operating the agent', () => {
  let store: RunningStore;
  let client: Client;
  let engine: FakeEngine;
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
    engine = new FakeEngine();
    await engine.open();
  });
  afterEach(() => engine.close());

  const flags = (): string[] => [
    '--endpoints',
    store.endpoint,
    '--docker',
    engine.socketPath,
    '--prefix',
    prefix,
    '--hostname',
    'h1',
    '--ip',
    '10.0.0.7',
  ];
  async function run(args: readonly string[], signals = new EventEmitter(), env: Record<string, string> = {}) {
    let output = '';
    const write = (text: string): void => {
      output += text;
    };
    const status = await runRegistrator(args, { env, signals, log: createRecordingLog(), write, writeError: write });
    return { status, output };
  }
  const readPairs = async (): Promise<Record<string, string>> => (await readContents(client, prefix)).pairs;

  it('--dry-run prints the diff and writes nothing', async () => {
    const a = engine.start('a');
    await client.put(`${prefix}/web/h1:b:80`, '10.0.0.7:1');
    const b = engine.start('b');
    await client.put(`${prefix}/web/h1:gone:80`, '10.0.0.7:2');
    const before = await readContents(client, prefix);
    expect(await run([...flags(), '--dry-run'])).toEqual({
      status: 0,
      output: [
        `+ ${prefix}/web/h1:a:80 = 10.0.0.7:${a}`,
        `~ ${prefix}/web/h1:b:80 = 10.0.0.7:${b} (currently 10.0.0.7:1)`,
        `- ${prefix}/web/h1:gone:80\n`,
      ].join('\n'),
    });
    expect(await readContents(client, prefix)).toEqual(before);
  });

  it('--dry-run reports why the store cannot be read', async () => {
    const args = ['--no-docker', '--endpoints', `127.0.0.1:${await freePort()}`, '--dry-run'];
    expect(await run(args)).toMatchObject({ status: 1, output: expect.stringMatching(/^error: 127\.0\.0\.1:/) });
  });

  it('--once registers running containers and exits, after which a dry run finds no changes', async () => {
    const a = engine.start('a');
    expect(await run([...flags(), '--once', '--ttl', '600'])).toEqual({ status: 0, output: '' });
    expect(await readPairs()).toEqual({ [`${prefix}/web/h1:a:80`]: `10.0.0.7:${a}` });
    expect(await run([...flags(), '--dry-run'])).toEqual({ status: 0, output: 'no changes\n' });
  });

  it('--once fails with an explanation if the address rules match no container', async () => {
    const ip = (IPAddress: string) => ({
      Config: EXPOSED_PORT_CONFIG,
      NetworkSettings: { Networks: { shop_db: { IPAddress } } },
    });
    engine.start('a', ip('172.20.0.5'));
    const args = flags().slice(0, -2);
    expect((await run([...args, '--address', 'network:proxy', '--once'])).status).toBe(1);
    engine.start('b', {
      Config: EXPOSED_PORT_CONFIG,
      NetworkSettings: { Networks: { proxy: { IPAddress: '172.21.0.5' } } },
    });
    expect((await run([...args, '--address', 'network:proxy', '--once'])).status).toBe(0);
    expect(Object.values(await readPairs())).toEqual(['172.21.0.5:80']);
  });

  it('explain shows the source of each value and why a port is skipped', async () => {
    const port = engine.start('a', {
      Config: { Image: 'web:1', Env: ['SERVICE_NAME=shop', 'SERVICE_ZONE=eu'], ExposedPorts: { '443/tcp': {} } },
    });
    expect(await run(['explain', ...flags(), 'a'])).toEqual({
      status: 0,
      output: `a (up)
  80/tcp is registered as shop at 10.0.0.7:${port}
    name from environment variable SERVICE_NAME
    address selected by rule 10.0.0.7 from the agent's flags
    zone from environment variable SERVICE_ZONE
    ${prefix}/shop/h1:a:80 = 10.0.0.7:${port}
  443/tcp is not registered: the port is not published on the host (docker run -p) and no address rule applies
`,
    });
    expect(await run([...flags(), '--exclude', 'name:a', 'explain', 'a'])).toEqual({
      status: 1,
      output: 'a is not registered: it matches --exclude name:a\n',
    });
    engine.die('a');
    expect(await run(['explain', ...flags(), 'a'])).toEqual({
      status: 1,
      output: 'a is not registered: it is not running\n',
    });
    expect(await run(['explain', ...flags(), 'b'])).toMatchObject({
      status: 2,
      output: expect.stringContaining('container "b" not found'),
    });
  });

  it('connects to a Docker engine that requires client certificates', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'roster-docker-certificates-'));
    const files = { ca: pem.ca, cert: pem.member.cert, key: pem.member.key };
    for (const [name, text] of Object.entries(files)) await writeFile(join(directory, `${name}.pem`), text);
    const proxy = createServer({ ...files, requestCert: true, rejectUnauthorized: true }, (downstream) => {
      const upstream = connect(engine.socketPath);
      downstream.on('error', () => {}).on('close', () => upstream.destroy());
      upstream.on('error', () => {}).on('close', () => downstream.destroy());
      downstream.pipe(upstream).pipe(downstream);
    });
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    try {
      const a = engine.start('a');
      const docker = `tcp://127.0.0.1:${(proxy.address() as { port: number }).port}`;
      const env = { DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: directory };
      expect(await run([...flags(), '--docker', docker, '--dry-run'], undefined, env)).toEqual({
        status: 0,
        output: `+ ${prefix}/web/h1:a:80 = 10.0.0.7:${a}\n`,
      });
    } finally {
      proxy.close();
      await rm(directory, { recursive: true, force: true });
    }
  });

  it('--listen serves health, readiness, metrics and services', async () => {
    const container = engine.start('a', { Config: { Image: 'web:1', Env: ['SERVICE_CHECK_TTL=60s'] } });
    const port = await freePort();
    const signals = new EventEmitter();
    const exited = run([...flags(), '--listen', String(port)], signals);
    const callApi = async (path: string, method = 'GET') => {
      const response = await fetch(`http://127.0.0.1:${port}${path}`, { method });
      return { status: response.status, text: await response.text() };
    };
    await eventually('health', () =>
      callApi('/health').then(
        ({ status }) => status === 200,
        () => false,
      ),
    );
    await eventually('readiness', async () => (await callApi('/ready')).status === 200);
    expect(await readPairs()).toEqual({});
    expect((await callApi('/services/web/h1:a:80/pass', 'PUT')).status).toBe(200);
    const value = `10.0.0.7:${container}`;
    await eventually('registered', async () => (await readPairs())[`${prefix}/web/h1:a:80`] === value);
    expect(JSON.parse((await callApi('/services')).text)).toMatchObject([{ name: 'web', id: 'h1:a:80', state: 'up' }]);
    const metrics = (await callApi('/metrics')).text;
    expect(metrics).toContain('roster_registrator_services{state="up"} 1');
    expect(metrics).toContain('roster_registrator_store_up 1');
    expect((await callApi('/services/web/h1:a:80/maintenance', 'PUT')).status).toBe(200);
    await eventually('out of use', async () => Object.keys(await readPairs()).length === 0);
    expect((await callApi('/services/web/h1:a:80/maintenance', 'DELETE')).status).toBe(200);
    await eventually('back', async () => Object.keys(await readPairs()).length === 1);
    expect((await callApi('/services/web/h1:a:80/fail?reason=full', 'PUT')).status).toBe(200);
    await eventually('failing', async () => Object.keys(await readPairs()).length === 0);
    expect((await callApi('/services/web/other/pass', 'PUT')).status).toBe(404);
    signals.emit('SIGTERM');
    expect(await exited).toEqual({ status: 0, output: '' });
  });
});

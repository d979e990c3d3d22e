import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import * as grpc from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { rosterctl } from '../ctl/run-ctl.ts';
import { startStore } from '../registrator/store.ts';
import { freePort } from '../support/ports.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const DESCRIPTORS_MAX = 128;
const MAIN = fileURLToPath(new URL('../../dist/server/main.js', import.meta.url));
/**
 * Preload script. The first SIGWINCH starts continuously consuming all free file descriptors, and the second releases
 * them.
 */
const LEAK_SCRIPT = `
  import { closeSync, openSync } from 'node:fs';
  let timer;
  const taken = [];
  const take = () => { try { while (taken.length < ${DESCRIPTORS_MAX}) taken.push(openSync('/dev/null')); } catch {} };
  process.on('SIGWINCH', () => {
    if (timer === undefined) return void (timer = setInterval(take, 1));
    clearInterval(timer);
    for (const each of taken.splice(0)) closeSync(each);
  });`;

async function startLimitedAgent(checks: Record<string, object>) {
  const store = await startStore();
  const directory = await mkdtemp(join(tmpdir(), 'roster-descriptors-'));
  onTestFinished(() => store.stop().then(() => rm(directory, { recursive: true, force: true })));
  const services = Object.entries(checks).map(([name, service]) => ({ name, port: 80, ...service }));
  await writeFile(join(directory, 'a.yaml'), `${JSON.stringify(services)}\n`);
  const api = await freePort();
  const node = [process.execPath, '--import', `data:text/javascript,${encodeURIComponent(LEAK_SCRIPT)}`, MAIN];
  const flags = `--no-docker --endpoints ${store.endpoint} --hostname h1 --ip 127.0.0.1 --api ${api}`.split(' ');
  const command = [...node, 'registrator', '--files', directory, ...flags];
  const agent = spawn('sh', ['-c', `ulimit -n ${DESCRIPTORS_MAX}; exec "$@"`, 'sh', ...command], { stdio: 'ignore' });
  const exited = once(agent, 'exit');
  onTestFinished(async () => {
    agent.kill('SIGKILL');
    await exited;
  });
  const run = async (...args: string[]) => (await rosterctl(['--endpoints', store.endpoint, ...args])).stdout;
  const listServiceKeys = async () =>
    (await run('get', '--prefix', '/services/', '--keys-only')).split('\n').filter(Boolean);
  await expect.poll(listServiceKeys, POLL_OPTIONS).toHaveLength(services.length);
  return { agent, api, run, listed: listServiceKeys };
}

it('preserves the results of every check type while the agent is out of file descriptors', async () => {
  const web = createServer((_request, response) => response.end()).listen(0, '127.0.0.1');
  await once(web, 'listening');
  const { port } = web.address() as AddressInfo;
  const health = new grpc.Server();
  const identity = (bytes: Buffer): Buffer => bytes;
  const serve: grpc.handleUnaryCall<Buffer, Buffer> = (_call, respond) => respond(null, Buffer.from([8, 1]));
  health.register('/grpc.health.v1.Health/Check', serve, identity, identity, 'unary');
  const grpcPort = await new Promise<number>((resolve) =>
    health.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (_error, bound) => resolve(bound)),
  );
  onTestFinished(() => {
    web.close();
    health.forceShutdown();
  });
  const timing = { interval: '100ms' };
  const checks = {
    http: { port, check: { http: '/', ...timing } },
    tcp: { port, check: { tcp: true, ...timing } },
    name: { check: { tcp: `localhost:${port}`, ...timing } },
    grpc: { port: grpcPort, check: { grpc: true, ...timing } },
    command: { check: { command: ['true'], ...timing } },
  };
  const { agent, api, run, listed } = await startLimitedAgent(checks);
  const body = JSON.stringify({
    Name: 'consul-api',
    Port: port,
    Check: { TCP: `127.0.0.1:${port}`, Interval: '100ms' },
  });
  await fetch(`http://127.0.0.1:${api}/v1/agent/service/register`, { method: 'PUT', body });
  await expect.poll(listed, POLL_OPTIONS).toHaveLength(6);
  const readCatalog = async () => JSON.parse(await run('get', '--prefix', '/catalog/', '-w', 'json')).kvs;
  const before = await readCatalog();
  agent.kill('SIGWINCH');
  for (const name of [...Object.keys(checks), 'consul-api']) {
    await expect
      .poll(() => run('failing', name), POLL_OPTIONS)
      .toMatch(/^health checks on h1\n.*file descriptors \(EMFILE\)/m);
  }
  agent.kill('SIGWINCH');
  await expect.poll(() => run('failing'), POLL_OPTIONS).not.toContain('health checks');
  expect(await readCatalog()).toEqual(before);
});

it('rejects blocking queries and connections before they exhaust the file descriptors', async () => {
  const { api, run } = await startLimitedAgent({ web: {} });
  const open = () => {
    const socket = connect(api, '127.0.0.1').on('error', () => {});
    onTestFinished(() => void socket.destroy());
    return socket;
  };
  const path = '/v1/health/service/other';
  const index = (await fetch(`http://127.0.0.1:${api}${path}`)).headers.get('x-consul-index');
  const responses: string[] = [];
  // The limit of 76 is 60% of the descriptors.
  for (let count = 0; count < 76 + 5; count++) {
    const socket = open();
    let text = '';
    socket.on('data', (chunk) => (text += chunk)).on('close', () => responses.push(text));
    socket.write(`GET ${path}?index=${index} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
  }
  await expect
    .poll(() => responses, POLL_OPTIONS)
    .toEqual(Array(5).fill(expect.stringMatching(/^HTTP\/1.1 429 .*limit of 76 /s)));
  let closed = 0;
  for (let count = 0; count < 25; count++) open().on('close', () => closed++);
  await expect.poll(() => closed, POLL_OPTIONS).toBeGreaterThanOrEqual(5);
  expect(await run('failing')).toBe('No failing services reported.\n');
});

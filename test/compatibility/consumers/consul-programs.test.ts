/** Runs unmodified Consul clients that watch services and keys or share a lock. Debian packages none of them. */

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { parseLayout } from '../../../registrator/layouts/layouts.ts';
import { startApiAgent } from '../../registrator/serve/api/agent.ts';
import { type RunningStore, startStore } from '../../registrator/store.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';

const LONG_TIMEOUT = { timeout: WAIT_TIMEOUT_MS };

let store: RunningStore;
let agent: Awaited<ReturnType<typeof startApiAgent>>;
let address: string;
let directory: string;
const cleanups: (() => unknown)[] = [];

beforeAll(async () => {
  store = await startStore();
  const layouts = [parseLayout('json')];
  agent = await startApiAgent({ endpoint: store.endpoint, layouts, enableDiscovery: true, kv: '/config' });
  await agent.agent.ready;
  address = new URL(agent.url).host;
  directory = await mkdtemp(join(tmpdir(), 'roster-consul-programs-'));
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
});
afterAll(async () => {
  await agent?.stop();
  await store?.stop();
  await rm(directory, { recursive: true, force: true });
});

const put = async (path: string, body: unknown): Promise<void> => {
  expect((await agent.ask('PUT', `/v1/${path}`, body)).status).toBe(200);
};
const register = (fields: object) => put('agent/service/register', { Address: '127.0.0.1', ...fields });

/** Runs a process until the test ends. */
function run(program: string, args: readonly string[]): void {
  const child = spawn(program, args, { stdio: 'ignore', cwd: directory });
  cleanups.push(async () => {
    if (child.exitCode !== null || child.signalCode !== null) return;
    const exited = once(child, 'exit');
    child.kill('SIGKILL');
    await exited;
  });
}

async function serve(text: string): Promise<number> {
  const server: Server = createServer((_request, response) => response.end(text));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => {
    server.closeAllConnections();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

it('consul-template renders services and keys, and watches both', async (context) => {
  const { 'consul-template': program } = requirePeers(context, 'consul-template');
  const [template, file] = [join(directory, 'web.tmpl'), join(directory, 'web.conf')];
  const line = '{{ range service "web" }}{{ .Address }}:{{ .Port }} {{ end }}{{ key "app/name" }}';
  await writeFile(template, `${line}{{ range ls "app/list" }} {{ .Key }}={{ .Value }}{{ end }}`);
  await register({ Name: 'web', Port: 80 });
  await put('kv/app/name', 'one');
  await put('kv/app/list/a', '1');
  run(program, ['-consul-addr', address, '-template', `${template}:${file}`]);
  const readRendered = () => readFile(file, 'utf8').catch(() => '');
  await expect.poll(readRendered, LONG_TIMEOUT).toBe('127.0.0.1:80 one a=1');
  await register({ Name: 'web', Port: 81 });
  await put('kv/app/list/b', '2');
  await expect.poll(readRendered, LONG_TIMEOUT).toBe('127.0.0.1:81 one a=1 b=2');
});

it('Traefik routes using both the catalog and KV providers', async (context) => {
  const { traefik } = requirePeers(context, 'traefik');
  const [first, second, third] = [await serve('first'), await serve('second'), await serve('third')];
  const port = await freePort();
  const settings = {
    global: { checkNewVersion: false, sendAnonymousUsage: false },
    entryPoints: { web: { address: `127.0.0.1:${port}` } },
    providers: {
      consulCatalog: { endpoint: { address }, watch: true, exposedByDefault: false },
      consul: { endpoints: [address], rootKey: 'traefik' },
    },
  };
  // JSON is valid YAML.
  await writeFile(join(directory, 'traefik.yml'), JSON.stringify(settings));
  const Tags = ['traefik.enable=true', 'traefik.http.routers.shop.rule=PathPrefix(`/shop`)'];
  await register({ Name: 'shop', Port: first, Tags });
  await put('kv/traefik/http/routers/news/rule', 'PathPrefix(`/news`)');
  await put('kv/traefik/http/routers/news/service', 'news');
  await put('kv/traefik/http/services/news/loadBalancer/servers/0/url', `http://127.0.0.1:${second}`);
  run(traefik, ['--configFile', join(directory, 'traefik.yml')]);
  const visit = async (path: string): Promise<string> =>
    fetch(`http://127.0.0.1:${port}/${path}`).then(
      (response) => response.text(),
      () => '',
    );
  await expect.poll(() => visit('shop'), LONG_TIMEOUT).toBe('first');
  await expect.poll(() => visit('news'), LONG_TIMEOUT).toBe('second');
  await register({ Name: 'shop', Port: third, Tags });
  await put('kv/traefik/http/services/news/loadBalancer/servers/0/url', `http://127.0.0.1:${first}`);
  await expect.poll(() => visit('shop'), LONG_TIMEOUT).toBe('third');
  await expect.poll(() => visit('news'), LONG_TIMEOUT).toBe('first');
});

it('OpenTofu stores its state and respects a lock held by another run', async (context) => {
  const { tofu } = requirePeers(context, 'tofu');
  const wait = `touch ${directory}/started; while [ ! -e ${directory}/go ]; do sleep 0.1; done`;
  await writeFile(
    join(directory, 'main.tf'),
    `terraform {
  backend "consul" {
    address = "${address}"
    scheme  = "http"
    path    = "tofu/state"
  }
}
variable "value" {}
resource "terraform_data" "one" {
  input = var.value
  provisioner "local-exec" { command = "${wait}" }
}
output "value" { value = terraform_data.one.output }
`,
  );
  const env = { ...process.env, CHECKPOINT_DISABLE: '1', TF_IN_AUTOMATION: '1' };
  const runTofu = (...args: string[]) => promisify(execFile)(tofu, args, { cwd: directory, env });
  const apply = (value: string) => runTofu('apply', '-auto-approve', '-no-color', `-var=value=${value}`);
  await runTofu('init', '-no-color');
  const first = apply('first');
  await expect.poll(() => readFile(join(directory, 'started')).catch(() => undefined), LONG_TIMEOUT).toBeDefined();
  await expect(apply('second')).rejects.toThrow('Error acquiring the state lock');
  await writeFile(join(directory, 'go'), '');
  await first;
  expect((await runTofu('output', '-raw', 'value')).stdout).toBe('first');
  await apply('second');
  expect((await runTofu('output', '-raw', 'value')).stdout).toBe('second');
});

/** Prints one line for each step. */
const SCRIPT = `
const Consul = require('consul');
const consul = new Consul({ host: '127.0.0.1', port: Number(process.argv[1]) });
const changed = (method, options, isDone) => new Promise((resolve, reject) => {
  const watch = consul.watch({ method, options });
  watch.on('error', reject);
  watch.on('change', (data) => { if (isDone(data)) { watch.end(); resolve(data); } });
});
(async () => {
  const service = { name: 'npm', port: 80, address: '127.0.0.1', check: { ttl: '1h', status: 'passing' } };
  const appears = changed(consul.health.service, { service: 'npm', passing: true }, (found) => found.length > 0);
  await consul.agent.service.register(service);
  console.log((await appears)[0].Service.Port);
  console.log(await consul.kv.set('npm/a', 'one'));
  const other = changed(consul.kv.get, { key: 'npm/a' }, (found) => found.Value === 'two');
  await consul.kv.set('npm/a', 'two');
  console.log((await other).Value, await consul.kv.keys('npm/'), await consul.kv.get('npm/none'));
  const { ID } = await consul.session.create({ ttl: '10s', lockdelay: '0s' });
  console.log(await consul.kv.set({ key: 'npm/lock', value: 'me', acquire: ID }), (await consul.session.renew(ID))[0].ID === ID);
  await consul.session.destroy(ID);
  console.log(await consul.kv.del({ key: 'npm/', recurse: true }));
  await consul.agent.service.deregister('npm');
})();
`;
const EXPECTED_OUTPUT = `80
true
two [ 'npm/a' ] undefined
true true
true
`;

it('the consul npm package watches a service and a key, and acquires a lock', async (context) => {
  const { 'consul.js': module } = requirePeers(context, 'consul.js');
  const script = SCRIPT.replace("require('consul')", `require(${JSON.stringify(module)})`);
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', script, new URL(agent.url).port]);
  expect(stdout).toBe(EXPECTED_OUTPUT);
});

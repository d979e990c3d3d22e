/** Tests every hand-written proxy example against the retry rules in docs/load-balancing.md, with the real proxies. */
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { Agent, createServer, request } from 'node:http';
import type { Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished, type TestContext } from 'vitest';
import { createWorkspace } from '../../cli/dev/workspace.ts';
import { RendererFixture } from '../confd/renderer-fixture.ts';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { findManifest, readManifests } from '../packaging/manifests.ts';
import { startDns } from '../support/dns.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { findBlockAfter, readPage } from './pages.ts';

interface Example {
  readonly name: string;
  readonly proxy: 'nginx' | 'nginx-resolve' | 'haproxy';
  readonly isHandlebars?: true;
  read(): string | Promise<string>;
}

const GUIDE = readPage('docs/load-balancing.md');
const NGINX_TEMPLATE = findBlockAfter(GUIDE, 'nginx', 'go');
const TEMP_PATHS = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path tmp;`);
/** More than nginx's `max_fails` and HAProxy's `error-limit`, for both instances. */
const ERROR_COUNT = 24;

const wrapInHttp = (config: string) => `events {}\nhttp {\n${config}}\n`;
/** Files that contain only an upstream tell the reader to use the guide's server block. */
const addServerBlock = (upstream: string) => wrapInHttp(upstream + /^ {2}server \{.*?^ {2}\}\n/ms.exec(NGINX_TEMPLATE));

async function readDemoTemplate(name: string): Promise<string> {
  const workspace = await createWorkspace();
  onTestFinished(() => workspace.remove());
  return readFile(join(dirname(workspace.template), name), 'utf8');
}

const EXAMPLES: readonly Example[] = [
  { name: 'the nginx guide', proxy: 'nginx', read: () => NGINX_TEMPLATE },
  { name: 'the HAProxy guide', proxy: 'haproxy', read: () => findBlockAfter(GUIDE, 'HAProxy', 'go') },
  {
    name: 'the guide to nginx without reloads',
    proxy: 'nginx-resolve',
    read: () => findBlockAfter(GUIDE, 'nginx without reloads', 'nginx'),
  },
  {
    name: 'the Kubernetes guide',
    proxy: 'nginx',
    read: () => findBlockAfter(readPage('docs/kubernetes.md'), 'Configure nginx', 'go'),
  },
  { name: 'examples/nginx', proxy: 'nginx', read: () => readPage('examples/nginx/confd/templates/nginx.conf.tmpl') },
  {
    name: 'examples/compose-haproxy',
    proxy: 'haproxy',
    read: () => readPage('examples/compose-haproxy/confd/templates/haproxy.cfg.tmpl'),
  },
  {
    name: 'packaging/kubernetes',
    proxy: 'nginx',
    isHandlebars: true,
    read: () =>
      wrapInHttp(findManifest(readManifests('renderer.yaml'), 'ConfigMap', 'web-proxy').data['upstreams.conf.hbs']!),
  },
  {
    name: 'packaging/docker',
    proxy: 'nginx',
    isHandlebars: true,
    read: () => addServerBlock(readPage('packaging/docker/confd/templates/upstreams.conf.hbs')),
  },
  {
    name: "the demo's nginx upstream",
    proxy: 'nginx',
    isHandlebars: true,
    read: async () => addServerBlock(await readDemoTemplate('upstreams.conf.hbs')),
  },
  {
    name: "the demo's HAProxy backends",
    proxy: 'haproxy',
    isHandlebars: true,
    read: async () =>
      `${(await readDemoTemplate('backends.cfg.hbs')).replaceAll('cart', 'web')}frontend http\n  bind :80\n  default_backend web\n`,
  },
];

const fixture = new RendererFixture();

/** Starts an instance that responds with its ID and the request body, except on /drop and /hang. */
async function startInstance(id: string, received: string[]) {
  const sockets: Socket[] = [];
  const server = createServer((request, response) => {
    sockets.push(request.socket);
    received.push(`${request.method} ${request.url}`);
    if (request.url === '/drop') request.socket.destroy();
    else if (request.url !== '/hang')
      void text(request).then(
        (body) => response.end(id + body),
        () => {},
      );
  });
  const stop = () => server.close().closeAllConnections();
  onTestFinished(stop);
  // A port from the ephemeral range could be taken by another socket once the instance has stopped.
  const port = await freePort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const instance = { ip: '127.0.0.1', port, tags: ['blue'], attrs: { zone: 'a' } };
  await fixture.put({ [`/catalog/web/${id}`]: JSON.stringify(instance) });
  return { port, sockets, stop };
}

/** Changes only addresses, paths and process settings, and the response timeout if one is given. */
async function renderExample(example: Example, port: number, instancePorts: number[], timeout = '30s') {
  const dns = await startDns();
  onTestFinished(() => dns.stop());
  dns.a.set('host.roster', ['127.0.0.1']);
  dns.srv.set(
    '_web._blue.service.roster',
    instancePorts.map((port) => ({ host: 'host.roster', port, weight: 1 })),
  );
  const template = (await example.read())
    .replace(/^ *(?:daemon|pid|access_log|\w+_temp_path) .*\n/gm, '')
    .replace(/listen [^;]+/, `listen 127.0.0.1:${port}`)
    .replace('bind :80', `bind 127.0.0.1:${port}`)
    .replace('127.0.0.1:8600', dns.address)
    .replace('/run/haproxy/admin.sock', fixture.outPath('admin.sock'))
    .replace('timeout server 30s', `timeout server ${timeout}`)
    .replace('http {', `http { access_log off; proxy_read_timeout ${timeout}; ${TEMP_PATHS.join(' ')}`);
  const config = fixture.outPath('proxy.conf');
  if (example.proxy === 'nginx-resolve') await writeFile(config, template);
  else {
    const source = example.isHandlebars ? 'proxy.hbs' : 'proxy.tmpl';
    await fixture.writeTemplate(source, template);
    await fixture.writeResource('proxy', `[template]\nsrc = "${source}"\ndest = "${config}"`);
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(0);
  }
  return config;
}

/** Starts the example with the instances a and b, and resolves once both have answered. */
async function start(context: TestContext, example: Example, timeout?: string) {
  const program = requirePeers(context, example.proxy)[example.proxy];
  const received: string[] = [];
  const [a, b] = [await startInstance('a', received), await startInstance('b', received)];
  const port = await freePort();
  const config = await renderExample(example, port, [a.port, b.port], timeout);
  // Some nginx builds default to a group that Debian lacks.
  const settings = 'daemon off; pid nginx.pid; error_log stderr warn; user root;';
  const proxy = new TestProcess(
    program,
    example.proxy === 'haproxy'
      ? ['-db', '-n', '100', '-f', config]
      : ['-p', fixture.outPath(''), '-e', 'stderr', '-g', settings, '-c', config],
  );
  onTestFinished(() => proxy.kill('SIGTERM'));
  context.onTestFailed(() => console.log(proxy.stderr));

  const agent = new Agent({ keepAlive: true });
  onTestFinished(() => agent.destroy());
  /** Resolves with the body of a successful response, and otherwise with the status or the error code. */
  const send = async (method: string, path: string, body?: string) => {
    try {
      const [response] = await once(request({ host: '127.0.0.1', port, method, path, agent }).end(body), 'response');
      const content = await text(response);
      return response.statusCode === 200 ? content : response.statusCode;
    } catch (error) {
      return (error as NodeJS.ErrnoException).code;
    }
  };
  await expect.poll(async () => [await send('GET', '/'), await send('GET', '/')].sort()).toEqual(['a', 'b']);
  const countDeliveries = (line: string) => received.filter((other) => other === line).length;
  return { a, proxy, send, countDeliveries };
}

describe.each(EXAMPLES)('$name', (example) => {
  // HAProxy passes the dropped connection on to a client that has already used its own connection.
  const dropResults = example.proxy === 'haproxy' ? [502, 'ECONNRESET'] : [502];

  it.for(['GET', 'DELETE'])('delivers a dropped %s once', async (method, context) => {
    const { send, countDeliveries } = await start(context, example);
    expect(await send(method, '/drop')).toBeOneOf(dropResults);
    expect(countDeliveries(`${method} /drop`)).toBe(1);
  });

  it('reuses no connection to an instance', async (context) => {
    const { a, send } = await start(context, example);
    for (let i = 0; i < 4; i++) await send('GET', '/');
    expect(new Set(a.sockets).size).toBe(a.sockets.length);
  });

  it('delivers a DELETE that times out once', async (context) => {
    const { send, countDeliveries } = await start(context, example, '200ms');
    expect(await send('DELETE', '/hang')).toBe(504);
    await expect.poll(() => countDeliveries('DELETE /hang')).toBe(1);
  });

  it('fails no request while an instance is dead, and starts to avoid it', async (context) => {
    const { a, proxy, send } = await start(context, example);
    a.stop();
    for (let i = 0; i < ERROR_COUNT; i++) {
      expect(await send('POST', '/', ' received the body')).toBe('b received the body');
      expect(await send('GET', '/')).toBe('b');
    }
    await expect.poll(() => send('GET', '/').then(() => proxy.stderr)).toMatch(/temporarily disabled|web\/a is DOWN/);
  });

  it('fails no other request while one URL drops connections', async (context) => {
    const { send, countDeliveries } = await start(context, example);
    for (let i = 0; i < ERROR_COUNT; i++) {
      // Two in a row reach both instances.
      expect(await send('GET', '/drop')).toBeOneOf(dropResults);
      expect(await send('GET', '/drop')).toBeOneOf(dropResults);
      expect(await send('GET', '/')).toBeOneOf(['a', 'b']);
    }
    expect(countDeliveries('GET /drop')).toBe(2 * ERROR_COUNT);
  });
});

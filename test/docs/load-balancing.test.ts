import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, get, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { RendererFixture } from '../confd/renderer-fixture.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { findBlockAfter, followPage, readPage } from './pages.ts';

const page = readPage('docs/load-balancing.md');

const fixture = new RendererFixture();
const backends: Server[] = [];
let proxy: ChildProcess | undefined;

afterEach(async () => {
  await fixture.stop();
  if (proxy?.kill()) await once(proxy, 'exit');
  proxy = undefined;
  for (const backend of backends.splice(0)) backend.close();
});

/** Starts a backend that responds with its ID, and returns a function that registers it. */
async function startBackend(id: string, zone: string, tag = 'blue') {
  const server = createServer((_request, response) => void response.end(id)).listen(0, '127.0.0.1');
  backends.push(server);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  return (fields: object = {}) =>
    fixture.put({
      [`/catalog/web/${id}`]: JSON.stringify({ ip: '127.0.0.1', port, tags: [tag], attrs: { zone }, ...fields }),
    });
}

function request(port: number): Promise<string> {
  return new Promise((resolve) => {
    get({ host: '127.0.0.1', port, agent: false }, (response) => {
      response.toArray().then(
        (chunks) => resolve(response.statusCode === 200 ? chunks.join('') : 'unavailable'),
        () => resolve('aborted'),
      );
    }).on('error', () => resolve('refused'));
  });
}

describe.each(['nginx', 'HAProxy'])('the %s configuration in the load balancing guide', (heading) => {
  it('handles tags, weights, backups, drains, an empty instance list and fail-open', async (context) => {
    const name = heading === 'nginx' ? 'nginx' : 'haproxy';
    const program = requirePeers(context, name)[name];
    const port = await freePort();
    const config = fixture.outPath('proxy.conf');
    const nginx = ['-p', fixture.outPath(''), '-e', fixture.outPath('error.log'), '-g', 'daemon off; pid nginx.pid;'];
    const localizeConfig = (text: string) =>
      text
        .replace(/\/etc\/(?:nginx\/nginx.conf|haproxy\/haproxy.cfg)/, config)
        .replace('/run/haproxy/admin.sock', fixture.outPath('admin.sock'))
        .replaceAll('/var/log/nginx', fixture.outPath(''))
        .replace('/run/nginx.pid', fixture.outPath('nginx.pid'))
        .replace('"nginx -t', `"${program} -p OUT -e OUT/error.log -g 'pid check.pid;' -t`)
        .replace('"haproxy -c', `"${program} -c`)
        .replace(/(listen |bind :)80/, (_all, word: string) => `${word.replace(':', '')}127.0.0.1:${port}`)
        .replace('http {', 'http { access_log off;');
    const template = localizeConfig(findBlockAfter(page, heading, 'go'));
    const resource = localizeConfig(findBlockAfter(page, heading, 'toml'));
    const [a, b, remote, green] = await Promise.all([
      startBackend('a', 'a'),
      startBackend('b', 'a'),
      startBackend('remote', 'b'),
      startBackend('green', 'a', 'green'),
    ]);
    await Promise.all([a({ weight: 3 }), b(), remote(), green()]);
    await fixture.writeTemplate(`${name}.tmpl`, template);
    await fixture.writeResource(name, resource);
    expect(await fixture.createRenderer({ syncOnly: true }).once(new AbortController().signal)).toBe(0);
    proxy = spawn(program, name === 'nginx' ? [...nginx, '-c', config] : ['-W', '-db', '-f', config], {
      stdio: 'ignore',
    });
    await fixture.writeResource(name, resource.replace('systemctl reload haproxy', `kill -USR2 ${proxy.pid}`));
    const countResponses = async () => {
      const counts: Record<string, number> = {};
      for (let i = 0; i < 8; i++) {
        const body = await request(port);
        counts[body] = (counts[body] ?? 0) + 1;
      }
      return counts;
    };
    const expectResponses = (expected: object) => expect.poll(countResponses, { timeout: 20_000 }).toEqual(expected);
    await expectResponses({ a: 6, b: 2 });
    const renderer = fixture.start();
    await a({ weight: 0 });
    await expectResponses({ b: 8 });
    await Promise.all([a({ state: 'draining' }), b({ state: 'maintenance' })]);
    await expectResponses({ remote: 8 });
    await remote({ state: 'failing', weight: 0 });
    await expectResponses({ unavailable: 8 });
    await fixture.writeTemplate(
      `${name}.tmpl`,
      template.replace(/^\{\{- range.*\n/m, findBlockAfter(page, 'Fail open', 'go')),
    );
    await expectResponses({ remote: 8 });
    await b({ weight: 1_000 });
    await expectResponses({ b: 8 });
    await expect.poll(() => renderer.status()).toMatchObject([{ state: 'in sync', reloadConfirmed: true }]);
    expect(fixture.failures).toEqual([]);
  });
});

it('the deploy script restarts each node only while it is absent from the rendered file', async () => {
  await fixture.writeTemplate('web', '{{range service "web"}}{{.Node}} {{end}}');
  await fixture.writeResource('web', '[template]\nsrc = "web"\ndest = "OUT/web"');
  const store = `--log-level warn --endpoints ${fixture.endpoint}`;
  await followPage('docs/load-balancing.md', {
    endpoint: fixture.endpoint,
    env: { CONFD_CONFDIR: fixture.directory, CONFD_LOG_LEVEL: 'warn' },
    steps: {
      'roster confd': {
        before: `for n in 1 2 3; do
  mkdir $n
  printf '[[service]]\\nname = "web"\\nip = "127.0.0.1"\\nport = %s\\n' 800$n > $n/web.toml
  roster registrator ${store} --no-docker --hostname app-$n --files $n &
done`,
        background: { 'roster confd': 'rosterctl service wait web --healthy 3 --rendered' },
      },
      'rosterctl service wait': { expectedOutput: /web/ },
      'set -e': {
        before: `ssh() { echo "restarting $1 beside $(cat ${fixture.outPath('web')})"; }`,
        expectedOutput: /app-1 beside app-2 app-3 $.*app-2 beside app-1 app-3 $.*app-3 beside app-1 app-2 $/ms,
      },
    },
  });
});

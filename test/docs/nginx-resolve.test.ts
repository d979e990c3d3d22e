/** Tests the `resolve` example in docs/load-balancing.md with a real agent and nginx. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { Workshop } from '../confd/workshop.ts';
import { Actor } from '../e2e/discovery/stage.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { rosterMain } from '../support/roster.ts';
import { readPage } from './pages.ts';

const shop = new Workshop();
const TEMP_PATHS = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);

/** Starts an instance that responds with its ID, and returns a function that registers it. */
async function startInstance(id: string, tag = 'blue') {
  const server = createServer((_request, response) => void response.end(id));
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return (fields: object = {}) =>
    shop.put({ [`/catalog/web/${id}`]: JSON.stringify({ ip: '127.0.0.1', port, tags: [tag], ...fields }) });
}

function run(program: string, args: readonly string[]): Actor {
  const actor = new Actor(program, args);
  onTestFinished(() => actor.end('SIGTERM'));
  return actor;
}

it('applies tags, weights, priorities and drains without a reload', async (context) => {
  const nginx = requirePeers(context, 'nginx-resolve')['nginx-resolve'];
  const [port, dns] = [await freePort(), `127.0.0.1:${await freePort()}`];
  const config = /^```nginx\n(.*?)^```$/ms
    .exec(readPage('docs/load-balancing.md'))![1]!
    .replace('127.0.0.1:8600', dns)
    .replace('listen 80', `listen 127.0.0.1:${port}`)
    .replace('http {', `http { access_log off; ${TEMP_PATHS.join(' ')}`);
  await writeFile(shop.out('nginx.conf'), config);
  const [a, b, spare, green] = await Promise.all([
    startInstance('a'),
    startInstance('b'),
    startInstance('spare'),
    startInstance('green', 'green'),
  ]);
  await Promise.all([a({ weight: 3 }), b(), spare({ attrs: { priority: '5' } }), green()]);
  const identity = ['--no-docker', '--hostname', 'proxy', '--ip', '127.0.0.1'];
  const flags = ['--endpoints', shop.endpoint, '--dns-listen', dns, ...identity];
  const agent = run(process.execPath, [rosterMain, 'registrator', ...flags]);
  await agent.says('agent started');
  // Some builds default to a group that Debian lacks.
  const settings = 'daemon off; pid nginx.pid; error_log stderr; user root;';
  const proxy = run(nginx, ['-p', shop.out(''), '-e', 'stderr', '-g', settings, '-c', shop.out('nginx.conf')]);

  const countResponses = async () => {
    const counts: Record<string, number> = {};
    for (let i = 0; i < 8; i++) {
      const response = await fetch(`http://127.0.0.1:${port}`);
      const body = await response.text();
      const key = response.ok ? body : response.status;
      counts[key] = (counts[key] ?? 0) + 1;
    }
    return counts;
  };
  const serves = (expected: object) => expect.poll(countResponses).toEqual(expected);
  await serves({ a: 6, b: 2 });
  await a({ weight: 0 });
  await serves({ a: 4, b: 4 });
  await Promise.all([a({ state: 'draining' }), b({ state: 'failing' })]);
  await serves({ spare: 8 });
  await spare({ state: 'failing' });
  await serves({ 502: 8 });
  await b();
  await serves({ b: 8 });
  await agent.end('SIGKILL');
  await proxy.says('while resolving');
  expect(await countResponses()).toEqual({ b: 8 });
});

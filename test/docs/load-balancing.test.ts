import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, get, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { Workshop } from '../confd/workshop.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { followPage, readPage, waitFor } from './pages.ts';

const page = readPage('docs/load-balancing.md');

/** Returns the first code block in `language` after `heading`. */
function blockAfter(heading: string, language: string): string {
  return new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'ms').exec(page.slice(page.indexOf(`## ${heading}\n`)))![1]!;
}

const shop = new Workshop();
const backends: Server[] = [];
let proxy: ChildProcess | undefined;

afterEach(async () => {
  await shop.stop();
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
    shop.put({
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
    const config = shop.out('proxy.conf');
    const nginx = ['-p', shop.out(''), '-e', shop.out('error.log'), '-g', 'daemon off; pid nginx.pid;'];
    const local = (text: string) =>
      text
        .replace(/\/etc\/(?:nginx\/nginx.conf|haproxy\/haproxy.cfg)/, config)
        .replace('/run/haproxy/admin.sock', shop.out('admin.sock'))
        .replace('/run/nginx.pid', shop.out('nginx.pid'))
        .replace('"nginx -t', `"${program} -p OUT -e OUT/error.log -g 'pid check.pid;' -t`)
        .replace('"haproxy -c', `"${program} -c`)
        .replace(/(listen |bind :)80/, (_all, word: string) => `${word.replace(':', '')}127.0.0.1:${port}`)
        .replace('http {', 'http { access_log off;');
    const template = local(blockAfter(heading, 'go'));
    const resource = local(blockAfter(heading, 'toml'));
    const [a, b, remote, green] = await Promise.all([
      startBackend('a', 'a'),
      startBackend('b', 'a'),
      startBackend('remote', 'b'),
      startBackend('green', 'a', 'green'),
    ]);
    await Promise.all([a({ weight: 3 }), b(), remote(), green()]);
    await shop.template(`${name}.tmpl`, template);
    await shop.resource(name, resource);
    expect(await shop.renderer({ syncOnly: true }).once(new AbortController().signal)).toBe(0);
    proxy = spawn(program, name === 'nginx' ? [...nginx, '-c', config] : ['-W', '-db', '-f', config], {
      stdio: 'ignore',
    });
    await shop.resource(name, resource.replace('systemctl reload haproxy', `kill -USR2 ${proxy.pid}`));
    const shares = async () => {
      const counts: Record<string, number> = {};
      for (let i = 0; i < 8; i++) {
        const answer = await request(port);
        counts[answer] = (counts[answer] ?? 0) + 1;
      }
      return counts;
    };
    const serves = (expected: object) => expect.poll(shares, { timeout: 20_000 }).toEqual(expected);
    await serves({ a: 6, b: 2 });
    const renderer = shop.start();
    await a({ weight: 0 });
    await serves({ b: 8 });
    await Promise.all([a({ state: 'draining' }), b({ state: 'maintenance' })]);
    await serves({ remote: 8 });
    await remote({ state: 'failing', weight: 0 });
    await serves({ unavailable: 8 });
    await shop.template(`${name}.tmpl`, template.replace(/^\{\{- range.*\n/m, blockAfter('Fail open', 'go')));
    await serves({ remote: 8 });
    await b({ weight: 1_000 });
    await serves({ b: 8 });
    await expect.poll(() => renderer.status()).toMatchObject([{ state: 'in sync', reloadConfirmed: true }]);
    expect(shop.failures).toEqual([]);
  });
});

it('the deploy script restarts each node only while it is absent from the rendered file', async () => {
  await shop.template('web', '{{range service "web"}}{{.Node}} {{end}}');
  await shop.resource('web', '[template]\nsrc = "web"\ndest = "OUT/web"');
  const store = `--log-level warn --endpoints ${shop.endpoint}`;
  await followPage('docs/load-balancing.md', {
    endpoint: shop.endpoint,
    steps: {
      'set -e': {
        before: `for n in 1 2 3; do
  mkdir $n
  printf '[[service]]\\nname = "web"\\nip = "127.0.0.1"\\nport = %s\\n' 800$n > $n/web.toml
  roster registrator ${store} --no-docker --hostname app-$n --files $n &
done
roster confd --watch --publish state --log-level warn --confdir ${shop.folder} &
${waitFor('rosterctl service wait web --healthy 3 --rendered')}
ssh() { echo "restarting $1 beside $(cat ${shop.out('web')})"; }`,
        prints: /app-1 beside app-2 app-3 $.*app-2 beside app-1 app-3 $.*app-3 beside app-1 app-2 $/ms,
      },
    },
  });
});

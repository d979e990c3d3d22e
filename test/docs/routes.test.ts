/** Runs the checks in the guides to routes against a real HAProxy. */
import { once } from 'node:events';
import { createWriteStream } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { it, onTestFinished, type TestContext } from 'vitest';
import { Balancer } from '../e2e/routes/balancer.ts';
import { requirePeers } from '../support/peers.ts';
import { findBlockAfter, followPage, formatWaitLoop, readPage } from './pages.ts';

/** `routes` are keyed by service. Each service gets one instance. */
async function startBalancer(context: TestContext, routes: Record<string, string>, flags: readonly string[] = []) {
  const balancer = new Balancer('haproxy', requirePeers(context, 'haproxy').haproxy, 'lb1');
  onTestFinished(() => balancer.close());
  await balancer.open();
  await mkdir(balancer.confDir);
  for (const [service, route] of Object.entries(routes)) await balancer.register(`${service}/1`, [route]);
  // With a certificate directory, every host would be reported for its missing certificate.
  await balancer.start([`--confdir=${balancer.confDir}`, '--certificate-dir=', ...flags]);
  return { balancer, endpoint: balancer.store.endpoint, url: `http://127.0.0.1:${balancer.httpPort}/` };
}

const WAIT_FOR_ROUTE = { 'rosterctl route list': { before: formatWaitLoop('rosterctl route list | grep active') } };

it('docs/routes.md and docs/failover.md show an active route', async (context) => {
  const { endpoint, url } = await startBalancer(context, { shop: 'shop.example.com' });
  await followPage('docs/routes.md', {
    endpoint,
    replace: { 'http://10.0.0.5/': url },
    steps: {
      'rosterctl route list https': {
        expectedOutput: /^shop.example.com\/cart goes to shop, by the route .*\n1 +127.0.0.1:\d+ +1\n.*active\n$/s,
      },
      'rosterctl route list\n': WAIT_FOR_ROUTE['rosterctl route list'],
      curl: { expectedOutput: /"service":"shop"/ },
    },
  });
  // The parser takes keepalived's file for the command's output.
  const expectedOutput = findBlockAfter(readPage('docs/failover.md'), 'Check that both serve the routes', 'text');
  await followPage('docs/failover.md', { endpoint, steps: { 'rosterctl route list': { expectedOutput } } });
});

it('docs/route-options.md lists a route with its options', async (context) => {
  const { endpoint } = await startBalancer(context, { chat: 'chat.example.com:sticky' });
  await followPage('docs/route-options.md', { endpoint, steps: WAIT_FOR_ROUTE });
});

it('docs/proxy-directives.md restricts a host', async (context) => {
  const { balancer, endpoint, url } = await startBalancer(context, { admin: 'admin.example.com' });
  const rule = findBlockAfter(readPage('docs/proxy-directives.md'), 'Add the directives', 'haproxy');
  await followPage('docs/proxy-directives.md', {
    endpoint,
    replace: { '/etc/confd': balancer.confDir, 'http://10.0.0.5/': url },
    steps: {
      curl: {
        before: `echo '${rule}' > /etc/confd/templates/routes.d/admin.example.com.conf
${formatWaitLoop(`curl --silent --head --header 'Host: admin.example.com' ${url} | grep '^HTTP.* 403'`)}`,
      },
    },
  });
});

it('docs/traffic.md finds a failing instance, and ends the finding by draining it', async (context) => {
  const { balancer, endpoint, url } = await startBalancer(context, {}, ['--proxy-log-format=json']);
  const accessLog = join(balancer.directory, 'access.log');
  balancer.renderer!.stdout!.pipe(createWriteStream(accessLog));
  const broken = createServer((_request, response) => void response.writeHead(500).end()).listen(0, '127.0.0.1');
  onTestFinished(() => void broken.close());
  await once(broken, 'listening');
  const ports = [await balancer.listen('shop'), await balancer.listen('shop'), (broken.address() as AddressInfo).port];
  const definitions = ports.map(
    (port, at) =>
      `[[service]]\nname = "shop"\nid = "shop-${at + 1}"\nip = "127.0.0.1"\nport = ${port}\nroutes = "shop.example.com"`,
  );
  const sendRequests = `curl --silent --header 'Host: shop.example.com' '${url}[1-9]'`;
  await followPage('docs/traffic.md', {
    endpoint,
    replace: { 'http://10.0.0.5/': url, '/var/log/nginx/roster-access.log': accessLog },
    steps: {
      'rosterctl route list --traffic': {
        expectedOutput: /^ROUTE .* REQ\/S .*\nshop.example.com +shop +2\/3 +[\d.]+ +[\d.]+% +\? +\? /,
      },
      grep: {
        before: formatWaitLoop(`grep check-1402 ${accessLog}`),
        expectedOutput: /^\{"time":"[^"]+","request_id":"check-1402",.*"status":200,.*"instance_id":"shop-[12]"\}\n$/,
      },
      'rosterctl failing shop\n': {
        before: `mkdir services
echo '${definitions.join('\n')}' > services/shop.toml
roster registrator --log-level warn --endpoints ${endpoint} --no-docker --files services --state-dir agent &
while sleep 0.1; do ${sendRequests} > /dev/null || true; done &
${formatWaitLoop("rosterctl failing shop | grep 'requests for'")}
set +e # The command exits with code 1 if anything is failing.`,
        after: 'set -e',
        expectedOutput: /^requests for "shop.example.com" to shop\/shop-3 on lb1 .*service drain shop shop-3\n/s,
      },
      'rosterctl service drain': { after: formatWaitLoop('rosterctl failing shop'), expectedOutput: /shop-3/ },
      'rosterctl failing\n': {
        before: formatWaitLoop('rosterctl failing'),
        expectedOutput: 'No failing services reported.\n',
      },
    },
  });
});

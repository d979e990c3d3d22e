/** No registration can break another site, or capture the requests of an assigned domain. */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { PROXY_NAMES } from '../../../confd/proxies/proxies.ts';
import { OWNERS_PREFIX } from '../../../model/routes/owner-record.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';
import { hostileName, hostileRoutes, INJECTION_MARKER } from '../../support/route-arbitraries.ts';
import { byTier, readEnvInteger, TIER } from '../../support/tier.ts';
import { Balancer } from './balancer.ts';

const run = promisify(execFile);

/** Aimed at the assigned domain from every direction that the grammar has. */
const CAPTURING_ROUTES = [
  'shop.a.localhost',
  'SHOP.a.localhost./admin',
  'shop.a.localhost/api/v1',
  'x.shop.a.localhost',
  '*.shop.a.localhost',
  '*.a.localhost',
  '*.a.localhost/api/v1',
  '/',
  '/api/v1',
];
const REQUESTS = [
  'shop.a.localhost /',
  'shop.a.localhost /admin/x',
  'shop.a.localhost /api/v1',
  'x.y.shop.a.localhost /',
];

/** All on this host, because HAProxy checks its servers. The unit tests cover the other address classes. */
const hostileFields = fc.record(
  {
    ip: fc.constantFrom('::1', '::FFFF:127.0.0.1', '0:0:0:0:0:0:0:1', '0.0.0.0', '::', '127.0.0.01', 'localhost'),
    port: fc.constantFrom(0, 1, -1, 65_536, '1'),
    weight: fc.constantFrom(0, 257, Number.MAX_SAFE_INTEGER),
    protocol: fc.constant('udp'),
    state: fc.constantFrom('failing', 'draining'),
  },
  { requiredKeys: [] },
);
const hostileInstance = fc.tuple(
  hostileName,
  hostileName,
  fc.oneof({ weight: 9, arbitrary: hostileRoutes }, { weight: 1, arbitrary: fc.jsonValue() }),
  fc.oneof({ weight: 2, arbitrary: fc.constant({}) }, { weight: 1, arbitrary: hostileFields }),
);

describe.each(PROXY_NAMES)('%s', (proxy) => {
  const balancer = new Balancer(proxy);
  beforeAll(() => balancer.open());
  afterAll(() => balancer.close());
  beforeEach(async (context) => {
    requirePeers(context, proxy);
    await balancer.clear();
  });

  const askAll = () => Promise.all(REQUESTS.map((each) => balancer.ask(...(each.split(' ') as [string, string]))));

  it('serves an assigned domain only from its services, through a redeploy, a restore and hostile records', async () => {
    const [allowed, forbidden] = [await freePort(), await freePort()];
    const flags = [
      '--allow-hostless-routes',
      '--assign-domain=shop.a.localhost=shop,api',
      `--allow-tcp-ports=${allowed}`,
    ];
    const deploy = async () => {
      await balancer.register('shop/1', ['shop.a.localhost']);
      await balancer.register('api/1', ['shop.a.localhost/api']);
    };
    await balancer.register('intruder/1', CAPTURING_ROUTES);
    const ports = [allowed, forbidden, balancer.httpPort].map((port) => `tcp:${port}`);
    await balancer.register('intruder/2', [...ports, 'shop.a.localhost/admin/x:redirect=evil.localhost'], {
      port: allowed,
    });
    await deploy();
    await balancer.register('blog/1', ['blog.localhost']);
    await balancer.start(flags);
    expect(await askAll()).toEqual(['shop', 'shop', 'api', 404]);

    await balancer.client.delete('/catalog/shop/1');
    await balancer.applied();
    expect(await askAll()).toEqual([503, 503, 'api', 404]);

    // A new load balancer, and a store that was restored to a time before the shop existed.
    await balancer.stopRenderer();
    await balancer.client.delete('/catalog/api/1');
    await balancer.client.delete(OWNERS_PREFIX, { prefix: true });
    await balancer.start(flags);
    expect(await askAll()).toEqual([404, 404, 404, 404]);
    expect(await balancer.ask('other.a.localhost')).toBe('intruder');

    await deploy();
    // Every host repeats the routes without a host, and a busy Caddy can need a minute to load the result of 40 records.
    const recordCount = proxy === 'caddy' && TIER !== 'soak' ? 15 : 100;
    const firstSeed = readEnvInteger('FC_SEED', 1);
    for (let seed = firstSeed; seed < firstSeed + byTier({ quick: 1, ci: 1, soak: 20 }); seed++) {
      await balancer.client.delete('/catalog/hostile', { prefix: true });
      const records = new Map<string, string>();
      for (const [name, id, routes, fields] of await fc.sample(hostileInstance, { seed, numRuns: recordCount }))
        records.set(
          Buffer.from(`hostile${name}/${id}`).toString(),
          await balancer.describe('intruder', routes, fields),
        );
      await balancer.putAll([...records]);
      await balancer.applied();
      expect(await askAll(), `seed ${seed}`).toEqual(['shop', 'shop', 'api', 404]);
      expect(await balancer.ask('blog.localhost')).toBe('blog');
      const file = await balancer.readFile();
      expect(file).not.toMatch(new RegExp(`(?:listen |bind :+)${forbidden}\\b`));
      expect(file).not.toMatch(new RegExp(`${INJECTION_MARKER}|hostile|[^\\t\\n -~]`));
    }
  });

  // Caddy needs most of a minute to check this file.
  it('renders a valid file from the largest routes in any number', {
    skip: proxy === 'caddy' && TIER !== 'soak',
  }, async () => {
    const domain = `${'a'.repeat(63)}.`.repeat(3).concat('b'.repeat(40), '.localhost');
    const path = (index: number) => `/${index}`.padEnd(128, '_');
    const records: [string, string][] = [];
    for (let id = 0; id < 110; id++) {
      const hosts = Array.from({ length: 64 }, (_, index) => (id < 2 ? '*' : `h${id}-${index}`));
      const routes = hosts.map((host, index) => `${host}.${domain}${path(id * 64 + index)}:strip`);
      records.push([`flood/${id}`, await balancer.describe('flood', routes)]);
    }
    await balancer.putAll(records);
    await balancer.register('shop/1', ['shop.localhost']);
    const args = [
      rosterMain,
      'confd',
      '--proxy',
      proxy,
      '--node',
      balancer.store.endpoint,
      '--allow-loopback',
      '--stdout',
    ];
    const { stdout, stderr } = await run(process.execPath, args, { maxBuffer: 2 ** 26 });
    // A failing toContain would spend minutes on the diff.
    expect(/shop(?:\.|\[\.\])localhost/.test(stdout)).toBe(true);
    expect(stderr).toContain('too many routes');
    const file = join(balancer.directory, 'flood.conf');
    await writeFile(file, stdout.replaceAll(/(listen (?:\[::\]:)?)80;/g, `$1${balancer.httpPort};`));
    const checks = {
      nginx: ['-e', 'stderr', '-p', balancer.directory, '-t', '-q', '-c', file],
      haproxy: ['-c', '-q', '-f', file],
      caddy: ['adapt', '--adapter', 'caddyfile', '--config', file],
    };
    await run(proxy, checks[proxy], { maxBuffer: 2 ** 28 });
  });
});

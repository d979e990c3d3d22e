/** One suite for the generated setups of all three proxies. */
import { once } from 'node:events';
import { globSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { Agent } from 'node:http';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { moveOwner } from '../../../client/kv/route-owners.ts';
import { WebSocket } from 'ws';
import { runConfd } from '../../../confd/cli/cli.ts';
import * as oracle from '../../model/routes/oracle.ts';
import { TestCa } from '../../server/transport/tls/certificate-authority.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { byTier, readEnvInteger, SOAK_ONLY } from '../../support/tier.ts';
import { Balancer, eventually } from './balancer.ts';
import { DEBIAN_BUILDS, isBefore, selectBuilds } from './builds.ts';

describe.each(selectBuilds(DEBIAN_BUILDS))('%s', (peer, { proxy, program }) => {
  const balancer = new Balancer(proxy, program);
  beforeAll(() => balancer.open());
  afterAll(() => balancer.close());
  beforeEach(async (context) => {
    requirePeers(context, peer, 'openssl');
    await balancer.clear();
  });

  it('follows the matching rules', async () => {
    await balancer.register('shop/1', ['shop.a.localhost']);
    await balancer.register('api/1', ['shop.a.localhost/api:strip', 'docs.a.localhost/api']);
    await balancer.register('tenants/1', ['*.a.localhost']);
    await balancer.register('status/1', ['/status']);
    await balancer.register('admin/1', ['shop.a.localhost/admin'], { state: 'failing' });
    await balancer.register('hidden/1', [], { attrs: { route: 'hidden.localhost' } });
    await balancer.register('loop/1', ['loop.localhost'], { port: balancer.httpPort });
    await balancer.start(['--allow-hostless-routes']);
    const expected = {
      'shop.a.localhost /': 'shop /',
      'SHOP.a.localhost.:81 /x?y=%2f': 'shop /x?y=%2f',
      'shop.a.localhost /api': 'api /',
      'shop.a.localhost /api?x': 'api /?x',
      'shop.a.localhost /api/a%2Fb//c?x': 'api /a%2Fb//c?x',
      'shop.a.localhost /apiary': 'shop /apiary',
      'shop.a.localhost /API': 'shop /API',
      'shop.a.localhost /status': 'shop /status',
      'shop.a.localhost /admin/x': 503,
      'shop.a.localhost /x/../admin': 400,
      'shop.a.localhost /x/%2e%2E/y': 400,
      'shop.a.localhost //api': 400,
      'shop.a.localhost /%61pi': 400,
      'shop.a.localhost /api%2Fx': 400,
      'docs.a.localhost /api/x': 'api /api/x',
      'docs.a.localhost /x': 'tenants /x',
      'other.a.localhost /status': 'tenants /status',
      'x.other.a.localhost /': 404,
      'a.localhost /status': 'status /status',
      'hidden.localhost /': 404,
      'loop.localhost /': 508,
    };
    const actual: Record<string, unknown> = {};
    for (const request of Object.keys(expected)) {
      const { status, service, url } = await balancer.fetch(...(request.split(' ') as [string, string]));
      actual[request] = status === 200 ? `${service} ${url}` : status;
      if (status !== 508)
        expect(await balancer.predict(...(request.split(' ') as [string, string])), request).toEqual({
          status,
          service,
        });
    }
    expect(actual).toEqual(expected);
    await eventually(async () => (await balancer.readReport())!.routing!.unserved).toEqual([]);
    const probe = { headers: { 'x-roster-probe': '1' } };
    for (const options of [probe, { ...probe, method: 'OPTIONS', localAddress: '127.0.0.2' }])
      expect(await balancer.ask('shop.a.localhost', '/', options)).toBe('shop');
    const second = ['--proxy', proxy, '--proxy-http-port', `${balancer.httpPort}`, '--state-dir', balancer.directory];
    const complaints: string[] = [];
    const io = { environment: {}, complain: (text: string) => complaints.push(text) };
    await runConfd(second, new AbortController().signal, io);
    const https = ['--proxy-http-port', `${await freePort()}`, '--proxy-https-port', `${balancer.httpPort}`];
    const certificates = proxy === 'caddy' ? [] : ['--certificate-dir', balancer.certificateDir];
    await runConfd([...second, ...https, ...certificates], new AbortController().signal, io);
    expect(complaints).toEqual(
      ['http', 'https'].map((scheme) => expect.stringMatching(`is in use.*--proxy-${scheme}-port`)),
    );
  });

  it('agrees with the rules for random routes, domains and requests', async () => {
    const firstSeed = readEnvInteger('FC_SEED', 1);
    const statuses = new Set<number>();
    for (let seed = firstSeed; seed < firstSeed + byTier({ ci: 1, soak: 60 }); seed++) {
      const [drawn, assigned] = (
        await fc.sample(fc.tuple(oracle.declarations, oracle.domains), {
          seed,
          numRuns: 1,
        })
      )[0]!;
      const declarations = drawn.map((each, at) =>
        at % 4 === 0 && each.host !== '' ? { ...each, strip: false, options: [oracle.REDIRECT_OPTION] } : each,
      );
      const port = await freePort();
      const domains = seed % 2 === 0 ? assigned : {};
      await balancer.clear();
      for (const [id, each] of declarations.entries()) {
        const state = each.isHealthy ? 'up' : 'failing';
        await balancer.register(`${each.service}/${id}`, [oracle.formatDeclaration(each), `tcp:${port}`], { state });
      }
      const flags = Object.entries(domains).flatMap(([domain, services]) => [
        '--assign-domain',
        `${domain}=${services.join()}`,
      ]);
      await balancer.start(['--allow-hostless-routes', `--allow-tcp-ports=${port}`, ...flags]);
      for (const { host, url } of await fc.sample(oracle.request, { seed, numRuns: 400 })) {
        const { status, service, url: received } = await balancer.fetch(host, url);
        const expected = oracle.predict(declarations, domains, host, url);
        expect({ status, service, url: received }, `seed ${seed}: ${host} ${url}`).toEqual(expected);
        expect(await balancer.predict(host, url), `route list, seed ${seed}: ${host} ${url}`).toEqual({
          status,
          service,
        });
        statuses.add(status);
      }
    }
    expect(statuses).toContain(200);
    expect(statuses).toContain(308);
    expect(statuses).toContain(400);
  });

  it('forwards headers and WebSockets, and balances by weight around a dead instance', async () => {
    const heavy = await balancer.listen('web');
    await balancer.register('web/light', ['a.localhost', 'a.localhost/app:strip']);
    await balancer.register('web/heavy', ['a.localhost'], { port: heavy, weight: 4 });
    await balancer.register('web/dead', ['a.localhost'], { port: await freePort() });
    await balancer.register('web/idle', ['a.localhost'], { port: await balancer.listen('idle'), weight: 0 });
    await balancer.start();

    const names = [
      'x-real-ip',
      'x_real_ip',
      'forwarded',
      ...['for', 'proto', 'host', 'prefix', 'port'].map((name) => `x-forwarded-${name}`),
    ];
    const spoofed = { headers: Object.fromEntries(names.map((name) => [name, 'spoofed'])) };
    const { headers } = await balancer.fetch('a.localhost:81', '/', spoofed);
    expect(JSON.stringify(headers)).not.toContain('spoofed');
    expect(headers).toMatchObject({
      host: 'a.localhost:81',
      'x-real-ip': '127.0.0.1',
      'x-forwarded-for': '127.0.0.1',
      'x-forwarded-proto': 'http',
      'x-forwarded-host': 'a.localhost:81',
    });
    expect((await balancer.fetch('a.localhost', '/app/x', spoofed)).headers!['x-forwarded-prefix']).toBe('/app');

    const hopByHop = { headers: { connection: 'X-Real-IP', cookie: 'c'.repeat(9_000) } };
    expect((await balancer.fetch('a.localhost', '/', hopByHop)).headers).toMatchObject({ 'x-real-ip': '127.0.0.1' });
    expect((await balancer.fetch('b.localhost', 'http://a.localhost/')).headers?.host).not.toBe('b.localhost');

    const socket = new WebSocket(`ws://127.0.0.1:${balancer.httpPort}/app/live`, { headers: { host: 'a.localhost' } });
    await once(socket, 'open');
    socket.send('hello');
    expect(String((await once(socket, 'message'))[0])).toBe('web /live hello');
    socket.terminate();

    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const replies = [];
    for (let count = 0; count < 300; count++) replies.push(await balancer.fetch('a.localhost', '/', { agent }));
    agent.destroy();
    expect(new Set(replies.map(({ service, status }) => service ?? status))).toEqual(new Set(['web']));
    // Caddy chooses at random. Both bounds are over five standard deviations away.
    expect(replies.filter(({ port }) => port === heavy).length).toSatisfy(
      (count: number) => count > 190 && count < 285,
    );
  });

  it('moves a route without a gap, and answers 503 once it has no instances, also after a restart', async () => {
    await balancer.register('shop/1', ['a.localhost']);
    await balancer.register('old/1', ['a.localhost/api']);
    await balancer.register('new/1', ['a.localhost/api']);
    await balancer.start();
    expect(await balancer.ask('a.localhost', '/api')).toBe('old');
    expect(await moveOwner(balancer.client, 'a.localhost/api', 'new')).toBeDefined();
    const answers = new Set<unknown>();
    await eventually(async () => answers.add(await balancer.ask('a.localhost', '/api'))).toContain('new');
    expect([...answers].filter((answer) => answer !== 'old')).toEqual(['new']);

    await balancer.client.delete('/catalog/new/1');
    await balancer.applied();
    expect(await balancer.ask('a.localhost', '/api')).toBe(503);
    await balancer.start([], true);
    expect([await balancer.ask('a.localhost', '/api'), await balancer.ask('a.localhost', '/')]).toEqual([503, 'shop']);
    expect((await balancer.readReport())!.routing!.retained).toEqual([{ route: 'a.localhost/api', service: 'new' }]);
  });

  it('takes over from a killed renderer, and serves the last routes while the store is down', async () => {
    await balancer.register('old/1', ['old.localhost']);
    await balancer.start();
    await balancer.killRenderer();
    await balancer.register('new/1', ['new.localhost']);
    await balancer.start([], true);
    for (let count = 0; count < 20; count++) expect(await balancer.ask('new.localhost')).toBe('new');

    await balancer.stopRenderer();
    await balancer.stopStore();
    balancer.launch([]);
    await eventually(() => balancer.ask('new.localhost')).toBe('new');
    await balancer.startStore();
    await balancer.applied();
    await eventually(async () => (await balancer.readReport())!.routing!.unserved).toEqual([]);
  });

  if (proxy === 'caddy')
    it('serves HTTPS with certificates that it obtains itself', async () => {
      await balancer.register('web/1', ['a.localhost']);
      await balancer.start();
      const [path] = globSync(join(balancer.directory, 'state/*/caddy/pki/authorities/local/root.crt'));
      const ca = await readFile(path!);
      await eventually(() => balancer.fetch('a.localhost', '/', { ca })).toMatchObject({
        headers: { 'x-forwarded-proto': 'https' },
      });
      expect(await balancer.ask('a.localhost', '/x/../y', { ca })).toBe(400);
    });
  else
    it('serves HTTPS for the hosts that have a usable certificate', async ({ onTestFinished }) => {
      const [authority, renewer] = [new TestCa('first'), new TestCa('second')];
      for (const each of [authority, renewer]) onTestFinished(() => each.remove());
      const write = (name: string, text: string) => writeFile(join(balancer.certificateDir, name), text);
      const issue = (host: string, issuer = authority) => issuer.issue('site', { altNames: `DNS:${host}` });
      const [good, wildcard, mismatched] = [issue('good.test'), issue('*.w.test'), issue('broken.test')];
      await write('good.pem', good.key + good.cert);
      await write('exact.pem', Object.values(issue('a.e.test')).join(''));
      await write('w.crt', wildcard.cert);
      await write('w.key', wildcard.key);
      await write('broken.pem', mismatched.cert + good.key);
      await balancer.register('web/1', [
        'good.test',
        'a.w.test',
        '*.w.test',
        '*.e.test',
        'broken.test',
        'missing.test',
      ]);
      await balancer.start();
      const ca = authority.cert;
      expect((await balancer.fetch('good.test', '/', { ca })).headers).toMatchObject({ 'x-forwarded-proto': 'https' });
      for (const host of ['a.w.test', 'b.w.test', 'a.e.test'])
        expect(await balancer.ask(host, '/', { ca })).toBe('web');
      // The oldest versions fail the handshake with a generic alert.
      const alert = peer.endsWith('-oldest') ? /SSL alert number/ : /unrecognized name/;
      for (const host of ['broken.test', 'missing.test']) {
        await expect(balancer.fetch(host, '/', { ca })).rejects.toThrow(alert);
        expect(await balancer.ask(host)).toBe('web');
      }

      const renewed = issue('good.test', renewer);
      await write('good.pem', renewed.cert + renewed.key);
      await write('w.key', '');
      await eventually(() => balancer.ask('good.test', '/', { ca: renewer.cert })).toBe('web');
      await eventually(async () => (await balancer.readReport())!.routing!.certificateProblems).toEqual([
        expect.stringContaining('broken.pem: the key does not match'),
        expect.stringMatching(/w\.crt: found no private key.*still using its last valid version/),
        ...['*.e', 'broken', 'missing'].map((host) => expect.stringContaining(`${host}.test has no certificate`)),
      ]);
      expect(await balancer.ask('a.w.test', '/', { ca })).toBe('web');
    });

  it('loads 1,000 routes, and follows an instance change', SOAK_ONLY, async () => {
    const format = (index: number) => `h${index}.localhost/p${index}`;
    const records: [string, string][] = [];
    for (let index = 0; index < 1_000; index++)
      records.push([`s${index}/1`, await balancer.describe('old', [format(index)])]);
    await balancer.putAll(records);
    await balancer.start();
    expect(await balancer.ask(format(999).split('/')[0]!, '/p999')).toBe('old');
    const { reloads } = (await balancer.readReport())!;
    await balancer.client.put('/catalog/s999/2', await balancer.describe('new', [format(999)]));
    await balancer.client.delete('/catalog/s999/1');
    await balancer.applied();
    expect([
      await balancer.ask(format(999).split('/')[0]!, '/p999'),
      await balancer.ask('h0.localhost', '/p0'),
    ]).toEqual(['new', 'old']);
    const canAddServers = proxy === 'haproxy' && !isBefore({ proxy, program }, 'haproxy', '2.6');
    expect((await balancer.readReport())!.reloads === reloads).toBe(canAddServers);
  });
});

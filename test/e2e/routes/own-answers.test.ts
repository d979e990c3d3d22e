/** The requests that a proxy answers itself: redirects, and the maintenance page. */
import { mkdir, writeFile } from 'node:fs/promises';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { Balancer, eventually } from './balancer.ts';
import { DEBIAN_BUILDS, isBefore, selectBuilds } from './builds.ts';

/** Special in a proxy's configuration, or in a template. */
const AWKWARD =
  '<script>function(){$("a")} `\\" \\n {$host} $uri. {env.HOME} {$HOME} %[src] {{.}} <% x %> #</script> é 😀\n';

describe.each(selectBuilds(DEBIAN_BUILDS))('%s', (peer, build) => {
  const balancer = new Balancer(build.proxy, build.program);
  beforeAll(() => balancer.open());
  afterAll(() => balancer.close());
  beforeEach(async (context) => {
    requirePeers(context, peer);
    await balancer.clear();
  });

  async function send(host: string, path = '/', method = 'GET') {
    const options = { host: '127.0.0.1', port: balancer.httpPort, path, method, agent: false, headers: { host } };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(options, resolve).on('error', reject).end();
    });
    const body = Buffer.concat(await response.toArray()).toString();
    return { status: response.statusCode, headers: response.headers, body };
  }

  it('redirects to another host with the path, also without a healthy instance', async () => {
    const routes = ['a.localhost', 'www.a.localhost:redirect=a.localhost', 'a.localhost/docs:redirect=b.localhost'];
    await balancer.register('web/1', [...routes, '*.w.localhost:redirect=www.w.localhost'], { state: 'failing' });
    await balancer.start();
    for (const [host, path, location] of [
      ['www.a.localhost', '/', 'http://a.localhost/'],
      ['WWW.a.localhost:81', '/x/%2F%20y?q=%0d%0a&r={host}', 'http://a.localhost:81/x/%2F%20y?q=%0d%0a&r={host}'],
      ['www.a.localhost', '//evil.example/', 'http://a.localhost//evil.example/'],
      ['old.w.localhost', '/', 'http://www.w.localhost/'],
      ['a.localhost', '/docs/x', 'http://b.localhost/docs/x'],
    ])
      expect(await send(host!, path, 'POST')).toMatchObject({ status: 308, headers: { location } });
    expect([await balancer.ask('a.localhost'), await balancer.ask('www.w.localhost')]).toEqual([503, 404]);
    await eventually(() => balancer.ctl('route', 'list')).toMatch(/www\S+redirect=a.localhost +web +0\/1 +active/);
  });

  // The oldest nginx is built without the geo module.
  it.skipIf(peer === 'nginx-oldest')(
    'shows the maintenance page, or the operator’s, until an instance serves again',
    async () => {
      const directory = join(balancer.confDir, 'templates/routes.d');
      await mkdir(directory, { recursive: true });
      const register = (state: string) => balancer.register('web/1', ['a.localhost', 'b.localhost:sticky'], { state });
      await register('up');
      await balancer.register('down/1', ['down.localhost'], { state: 'failing' });
      await balancer.start(['--confdir', balancer.confDir]);
      const { reloads } = (await balancer.readReport())!;
      await register('maintenance');
      await balancer.applied();
      const headers = { 'retry-after': '60', 'cache-control': 'no-store', 'content-type': 'text/html; charset=utf-8' };
      for (const [host, path, method] of [['a.localhost'], ['a.localhost', '/logo.png', 'POST'], ['b.localhost']])
        expect(await send(host!, path, method)).toMatchObject({
          status: 503,
          headers: { ...headers, 'x-request-id': expect.any(String) },
          body: expect.stringContaining('<h1>Down for maintenance</h1>'),
        });
      expect((await send('down.localhost')).headers['retry-after']).toBeUndefined();
      if (build.proxy === 'haproxy' && !isBefore(build, 'haproxy', '2.6'))
        expect((await balancer.readReport())!.reloads).toBe(reloads);

      const largest = `${AWKWARD.repeat(100).padEnd(11_000, '.')}`.concat('.'.repeat(988));
      expect(Buffer.byteLength(largest)).toBe(12 * 1024);
      await writeFile(join(directory, 'maintenance.html'), largest);
      await eventually(async () => (await send('a.localhost')).body).toBe(largest);
      await writeFile(join(directory, 'maintenance.html'), `${largest}.`);
      await eventually(async () => (await balancer.readReport())!.routing!.includeProblems).toEqual([
        expect.stringMatching(/maintenance\.html: .*12 KiB.*using the built-in page/),
      ]);

      await register('up');
      await balancer.applied();
      expect(await balancer.ask('a.localhost')).toBe('web');
    },
  );
});

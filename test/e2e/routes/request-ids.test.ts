/** Follows single requests through every proxy: to the instance, back to the client, and into the access log. */
import { once } from 'node:events';
import { mkdir, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type RequestOptions, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { Balancer, eventually } from './balancer.ts';
import { DEBIAN_BUILDS, isBefore, selectBuilds } from './builds.ts';

const HEADER = 'x-request-id';
const GENERATED = /^[\da-f-]{32,36}$/;
const INVALID_IDS = ['a" status=200 "b', 'a b', '{env.HOME}', 'a\\', 'a,b', '\xff', 'x'.repeat(201), ''];

const FILES = {
  nginx: {
    global: 'add_header X-Global 1 always;',
    'own.localhost': 'proxy_set_header X-Request-ID mine; add_header X-Request-ID mine always;',
    'other.localhost': 'add_header X-Other 1 always;',
    'snippets/other': 'add_header X-Other 1 always;',
  },
  haproxy: {
    'own.localhost': 'http-request add-header X-Request-ID mine\nhttp-response add-header X-Request-ID mine',
    'other.localhost': 'http-response set-header X-Other 1',
    'snippets/other': 'http-response set-header X-Other 1',
  },
  caddy: {
    'own.localhost': 'request_header X-Request-ID mine\nheader X-Request-ID mine',
    'other.localhost': 'header X-Other 1',
    'snippets/other': 'header X-Other 1',
  },
};

/** Answers with the IDs that it has received. `/echo` returns them in the header too, and `/own` returns another. */
const application = createServer((incoming, response) => {
  const ids = incoming.headersDistinct[HEADER] ?? [];
  if (incoming.url === '/echo') response.setHeader(HEADER, ids);
  if (incoming.url === '/own') response.setHeader(HEADER, 'from-the-application');
  incoming.resume().on('end', () => response.writeHead(201).end(JSON.stringify(ids)));
});
beforeAll(() => once(application.listen(0, '127.0.0.1'), 'listening'));
afterAll(() => void application.close());

describe.each(selectBuilds([...DEBIAN_BUILDS, 'caddy-newest']))('%s', (peer, build) => {
  const { proxy, program } = build;
  const balancer = new Balancer(proxy, program);
  let [lines, port]: [string[], number] = [[], 0];
  beforeAll(() => balancer.open());
  afterAll(() => balancer.close());
  beforeEach(async (context) => {
    requirePeers(context, peer);
    await balancer.clear();
    await rm(balancer.confDir, { recursive: true, force: true });
    await mkdir(balancer.confDir);
    ({ port } = application.address() as AddressInfo);
    await balancer.register('web/app-1:web:80', ['a.localhost'], { port });
    await balancer.register('dead/1', ['a.localhost/dead'], { port: await freePort() });
    await balancer.register('sick/1', ['a.localhost/sick'], { state: 'failing' });
  });

  async function start(...flags: string[]): Promise<void> {
    await balancer.start([`--confdir=${balancer.confDir}`, ...flags]);
    lines = [];
    for (const input of [balancer.renderer!.stdout!, balancer.renderer!.stderr!])
      createInterface({ input }).on('line', (line) => lines.push(line));
  }

  async function send(host: string, path: string, { headers, ...options }: RequestOptions = {}) {
    const target = { host: '127.0.0.1', port: balancer.httpPort, path, agent: false };
    const call = request({ ...target, ...options, headers: { host, ...headers } });
    const [response] = (await once(call.end(options.method && 'body'), 'response')) as [IncomingMessage];
    const body = Buffer.concat(await response.toArray()).toString();
    const { statusCode: status, headersDistinct } = response;
    const received: string[] | undefined = status === 201 ? JSON.parse(body) : undefined;
    return { status, received, returned: headersDistinct[HEADER] ?? [], headers: response.headers };
  }

  const listLines = (id: string) => lines.filter((line) => line.includes(id) && !line.includes('http.log.error'));

  async function readEntry(id: string): Promise<Record<string, unknown>> {
    await eventually(() => listLines(id)).toHaveLength(1);
    return JSON.parse(listLines(id)[0]!);
  }

  it('gives the instance, the client and the log the same ID, also for its own errors', async () => {
    await start();
    const ids = new Set<string>();
    const post = { method: 'POST', headers: { expect: '100-continue' } };
    const cases: [string, string, number[], RequestOptions?][] = [
      ['a.localhost', '/', [201]],
      ['a.localhost', '/', [201], post],
      ['a.localhost', '/echo', [201]],
      ['a.localhost', `/${'long'.repeat(1_000)}`, [201]],
      ['a.localhost', '/dead', [502, 503]],
      ['a.localhost', '/sick', [503]],
      ['a.localhost', '/x/../y', [400]],
      ['unknown.localhost', '/', [404]],
    ];
    for (const [host, path, statuses, options] of cases) {
      const { status, received, returned } = await send(host, path, options);
      expect([path, status, returned]).toEqual([path, expect.toBeOneOf(statuses), [expect.stringMatching(GENERATED)]]);
      expect(received ?? returned).toEqual(returned);
      await eventually(() => [path, listLines(returned[0]!).length]).toEqual([path, 1]);
      ids.add(returned[0]!);
    }
    expect(ids.size).toBe(cases.length);
    expect((await send('a.localhost', '/own')).returned).toEqual(['from-the-application']);
    // If it starts as root, HAProxy 3.4 also recommends a chroot.
    expect(balancer.log).not.toMatch(/\[warn\]|\[WARNING\](?!.*'chroot').*config/);
  });

  it("keeps a client's ID only if it is safe to log", async () => {
    await start();
    for (const id of ['Root=1-67891233-abc', 'c'.repeat(200)]) {
      const reply = await send('a.localhost', '/', { headers: { [HEADER]: id } });
      expect(reply).toMatchObject({ received: [id], returned: [id] });
      await eventually(() => listLines(id)).toHaveLength(1);
    }
    for (const id of INVALID_IDS) {
      const { received, returned } = await send('a.localhost', '/', { headers: { [HEADER]: id } });
      expect([id, received, returned]).toEqual([id, [expect.stringMatching(GENERATED)], received]);
    }
    for (const ids of [
      ['good', 'b"ad'],
      ['b"ad', 'good'],
    ]) {
      const { received, returned } = await send('a.localhost', '/', { headers: { [HEADER]: ids } });
      expect([received, returned]).toEqual([[expect.stringMatching(/^[\w-]+$/)], received]);
    }
  });

  it('leaves the header to a file that sets it, and hides no header of the other files', async () => {
    for (const [name, text] of Object.entries(FILES[proxy])) await balancer.writeInclude(name, `${text}\n`);
    const routes = ['own.localhost', 'own.localhost/s:sticky', 'other.localhost', 'b.localhost:use=other:sticky'];
    await balancer.register('files/1', routes, { port });
    await start();
    for (const path of ['/', '/s'])
      expect(await send('own.localhost', path)).toMatchObject({ received: ['mine'], returned: ['mine'] });
    for (const host of ['other.localhost', 'b.localhost']) {
      const { received, returned, headers } = await send(host, '/');
      expect([received, returned, headers['x-other']]).toEqual([[expect.stringMatching(GENERATED)], received, '1']);
    }
    expect((await send('a.localhost', '/')).headers['x-global']).toBe(proxy === 'nginx' ? '1' : undefined);
  });

  if (isBefore(build, 'caddy', '2.8'))
    it('rejects the JSON format, whose fields it cannot log', async () => {
      balancer.launch(['--proxy-log-format=json']);
      await once(balancer.renderer!, 'close');
      expect(balancer.log).toContain('--proxy-log-format json requires Caddy 2.8 or later');
    });
  else
    it('logs the same JSON fields, with the ID of the instance that answered', async () => {
      await balancer.register('twin/a "b" $c {d}', ['b.localhost'], { port });
      await balancer.register('web/gone', ['a.localhost'], { port: await freePort() });
      await start('--proxy-log-format=json');
      const log = async (host: string, path: string) => readEntry((await send(host, path)).returned[0]!);
      const uri = '/x?q="\\%22';
      const expected = {
        time: expect.toSatisfy((time: string) => Math.abs(Date.parse(time) - Date.now()) < 600_000),
        request_id: expect.stringMatching(GENERATED),
        client: '127.0.0.1',
        method: 'GET',
        host: 'a.localhost',
        uri,
        status: 201,
        bytes: expect.any(Number),
        duration: expect.toSatisfy((seconds: number) => typeof seconds === 'number' && seconds < 60),
        route: 'a.localhost',
        instance: `127.0.0.1:${port}`,
        instance_id: 'app-1:web:80',
      };
      // Some of these try the dead instance first.
      for (let count = 0; count < 6; count++) expect(await log('a.localhost', uri)).toEqual(expected);
      const unserved = { ...expected, instance: '', instance_id: '' };
      const sick = { uri: '/sick', route: 'a.localhost/sick', status: 503 };
      expect(await log('a.localhost', '/sick')).toEqual({ ...unserved, ...sick });
      expect(await log('c.localhost', uri)).toEqual({ ...unserved, host: 'c.localhost', route: '', status: 404 });
      expect(await log('a.localhost', '/dead')).toMatchObject({
        route: 'a.localhost/dead',
        status: expect.toBeOneOf([502, 503]),
      });
      expect(await log('b.localhost', `/${'"'.repeat(5_000)}`)).toMatchObject({ instance_id: 'a__b___c__d_' });

      const { reloads } = (await balancer.readReport())!;
      await balancer.register('twin/next', ['b.localhost'], { port });
      await balancer.client.delete('/catalog/twin/a "b" $c {d}');
      await balancer.applied();
      await eventually(() => log('b.localhost', '/')).toMatchObject({ instance_id: 'next' });
      if (proxy === 'haproxy' && !isBefore(build, 'haproxy', '2.6'))
        expect((await balancer.readReport())!.reloads).toBe(reloads);
    });
});

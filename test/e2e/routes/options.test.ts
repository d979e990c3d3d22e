/** Real applications and the shipped snippets, behind two load balancers. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { chmod, readdir, readFile, writeFile } from 'node:fs/promises';
import { Agent, createServer, request as httpRequest, type IncomingMessage, type RequestListener } from 'node:http';
import {
  createServer as createHttpsServer,
  Agent as HttpsAgent,
  request as httpsRequest,
  type RequestOptions,
} from 'node:https';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import bcrypt from 'bcryptjs';
import { afterAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { type LeafCertificate, TestCa } from '../../server/transport/tls/certificate-authority.ts';
import { findPeer, requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { SOAK_ONLY } from '../../support/tier.ts';
import { Balancer, eventually } from './balancer.ts';
import { isBefore, selectBuilds } from './builds.ts';
import * as apps from './real-applications.ts';

const DOMAIN = 'options.localhost';
const [CDN, OFFICE, STRANGER] = ['127.0.0.2', '127.0.0.3', '127.0.0.4'];
const BEYOND_DEFAULT_TIMEOUT_MS = 65_000;

/** Describes the request. `/wait` answers late, `/hang` never, and `/drop` closes the connection. */
async function answer(...[request, response]: Parameters<RequestListener>): Promise<void> {
  const { url, headers, socket } = request;
  const bytes = Buffer.concat(await request.toArray().catch(() => [])).length;
  if (url === '/hang') return;
  if (url === '/drop') return void socket.destroy();
  if (url === '/wait') await sleep(BEYOND_DEFAULT_TIMEOUT_MS);
  response.setHeader('content-type', 'application/json');
  response.end(JSON.stringify({ url, headers, bytes, port: socket.localPort, padding: ' '.repeat(2_000) }));
}
const describeRequest: RequestListener = (request, response) => void answer(request, response);

/** Admits the cookie `user`, and only for the original host and path. */
const authenticate: RequestListener = ({ headers }, response) => {
  const isRight = `${headers['x-forwarded-host']}${headers['x-forwarded-uri']}`.startsWith(`sso.${DOMAIN}/private`);
  const user = isRight ? /user=(\w+)/.exec(headers.cookie ?? '')?.[1] : undefined;
  response.writeHead(user ? 200 : 401, user ? { 'remote-user': user } : {}).end();
};

describe.each(selectBuilds(['nginx', 'haproxy', 'caddy-newest']))('%s', (peer, build) => {
  const { proxy, program } = build;
  const balancers = ['lb1', 'lb2'].map((name) => new Balancer(proxy, program, name));
  const [first] = balancers as [Balancer];
  const canTrust = peer !== 'nginx-oldest' && !isBefore(build, 'caddy', '2.8');
  const running: apps.Running[] = [];
  const hosts = new Set<string>();
  let certificate: LeafCertificate;
  let chats: apps.Running[];

  const track = async (starting: Promise<apps.Running>) => running[running.push(await starting) - 1]!;
  const startTwo = (start: () => Promise<apps.Running>) => Promise.all([track(start()), track(start())]);
  const applied = () => Promise.all(balancers.map((balancer) => balancer.applied()));
  async function register(
    service: string,
    routes: readonly string[],
    instances: readonly { port: number }[],
    fields = {},
  ) {
    for (const route of routes) hosts.add(route.split(/[:/]/)[0]!);
    const full = routes.map((route) => route.replace(/^\w+/, `$&.${DOMAIN}`));
    for (const { port } of instances)
      await first.client.put(
        `/catalog/${service}/${port}`,
        JSON.stringify({ ip: '127.0.0.1', port, routes: full, ...fields }),
      );
  }

  /** Uses HTTPS, unless `isPlain` is set. */
  async function send(
    name: string,
    options: RequestOptions & { isPlain?: boolean; via?: Balancer; body?: Buffer } = {},
  ) {
    const { isPlain, via = first, body } = options;
    const host = `${name}.${DOMAIN}`;
    const target = { host: '127.0.0.1', port: isPlain ? via.httpPort : via.httpsPort, servername: host, agent: false };
    const all = { ...target, ...apps.CLIENT_TLS, ...options, headers: { host, ...options.headers } };
    const [response] = (await once((isPlain ? httpRequest : httpsRequest)(all).end(body), 'response')) as [
      IncomingMessage,
    ];
    const { statusCode: status, headers } = response;
    const raw = Buffer.concat(await response.toArray());
    const text = (headers['content-encoding'] === 'gzip' ? gunzipSync(raw) : raw).toString();
    return { status, headers, seen: status === 200 ? JSON.parse(text) : undefined };
  }

  /** Follows the instructions in each example's comments. Returns the names. */
  async function installSnippets(balancer: Balancer, authPort: number): Promise<string[]> {
    const directory = join(import.meta.dirname, '../../../examples/routes/snippets', proxy);
    // conda-forge's nginx lacks the system's password hashes, and Debian 11's lacks rate limits.
    const method = peer === 'nginx-resolve' ? '-apr1' : '-6';
    const hash =
      proxy === 'caddy'
        ? bcrypt.hashSync('secret', 4)
        : execFileSync('openssl', ['passwd', method, 'secret']).toString().trim();
    const htpasswd = join(balancer.directory, 'htpasswd');
    await writeFile(htpasswd, `alice:${hash}\n`);
    // nginx's workers drop their privileges.
    await chmod(balancer.directory, 0o711);
    const files = (await readdir(directory)).filter((file) => peer !== 'nginx-oldest' || file !== 'limit.conf');
    const names = files.map((file) => file.replace('.conf', ''));
    const global: string[] = [];
    for (const name of names) {
      const text = (await readFile(join(directory, `${name}.conf`), 'utf8'))
        .replace('192.0.2.0/24', OFFICE)
        .replace(':9091', `:${authPort}`)
        .replace('/etc/nginx/htpasswd', htpasswd)
        .replace(/ HASH$/m, () => ` ${hash}`)
        .replace('not client_ip', isBefore(build, 'caddy', '2.7') ? 'not remote_ip' : '$&');
      global.push(...(text.match(/(?<=^# {3}).*/gm) ?? []));
      await balancer.writeInclude(`snippets/${name}`, text);
    }
    await balancer.writeInclude(
      'global',
      proxy === 'caddy' ? 'servers {\n\tmax_header_size 1MB\n}' : global.join('\n'),
    );
    const header = {
      nginx: 'add_header X-All 1;',
      haproxy: 'http-response set-header X-All 1',
      caddy: 'header X-All 1',
    };
    await balancer.writeInclude('all-hosts', header[proxy]);
    return names;
  }

  let snippets: string[] = [];
  async function setUp(): Promise<void> {
    await first.open();
    await balancers[1]!.open(first.store);
    const authority = new TestCa('instances');
    certificate = authority.issue('all', { altNames: `DNS:*.${DOMAIN}` });
    const misnamed = authority.issue('other', { altNames: 'DNS:other.localhost' });
    authority.remove();
    const auth = await track(apps.listen(createServer(authenticate)));
    for (const balancer of balancers) {
      snippets = await installSnippets(balancer, auth.port);
      await writeFile(join(balancer.certificateDir, 'all.pem'), certificate.key + certificate.cert);
      await writeFile(join(balancer.directory, 'ca.pem'), authority.cert);
    }

    const web = await startTwo(() => apps.listen(createServer(describeRequest)));
    const dead = { port: await freePort() };
    await register('web', ['web', 'quick:timeout=1s', 'slow:timeout=2m', 'pinned:sticky'], web);
    await register(
      'snippets',
      snippets.map((name) => `${name}:use=${name}`),
      [...web, dead],
    );
    await register('failover', ['failover:sticky:use=headers'], [...web, dead]);
    chats = await startTwo(apps.startSocketIo);
    await register('chat', ['chat:sticky'], chats);
    await register('rpc', ['rpc:grpc:timeout=2m', 'closed:grpc:use=office'], await startTwo(() => apps.startGrpc()));
    await register('rpcs', ['rpcs:grpc:https'], await startTwo(() => apps.startGrpc(certificate)));
    const startTls = (tls: LeafCertificate) => apps.listen(createHttpsServer(tls, describeRequest));
    await register('tls', ['tls/app:https:strip'], await startTwo(() => startTls(certificate)));
    await register('misnamed', ['misnamed:https'], [await track(startTls(misnamed))]);
    const gunicorn = findPeer('django-admin') && findPeer('gunicorn');
    const sites = gunicorn && canTrust ? await apps.startDjango(gunicorn, first.directory) : [];
    running.push(...sites);
    await register('django', ['django'], sites);
    if (sites.length === 0) hosts.delete('django');

    for (const balancer of balancers) {
      const trust = canTrust ? ['--trusted-proxies', `${CDN},10.0.0.0/8,fd00::/8`] : [];
      const ca = ['--proxy-upstream-ca', balancer === first ? join(first.directory, 'ca.pem') : 'none'];
      balancer.launch(['--confdir', balancer.confDir, '--https-redirect', ...trust, ...ca]);
    }
    await applied();
    for (const via of balancers) {
      expect((await via.readReport())!.routing).toMatchObject({ refused: [] });
      // Caddy obtains its certificates in the background.
      for (const host of hosts) await eventually(() => send(host, { via, path: '/../' })).toBeDefined();
    }
  }

  // Polling works only within a test.
  let ready: Promise<void> | undefined;
  beforeEach((context) => {
    requirePeers(context, peer, 'openssl');
    ready ??= setUp();
    return ready;
  });
  afterAll(async () => {
    for (const { stop } of running) stop();
    if (first.store !== undefined) for (const balancer of balancers.toReversed()) await balancer.close();
  });

  it('serves Socket.IO with its default transports, and moves few clients when instances change', async ({
    annotate,
  }) => {
    const ports = balancers.map(({ httpsPort }) => httpsPort);
    const connect = async (count: number, options = {}) => {
      const sockets = Array.from({ length: count }, () => apps.connectSocketIo(`chat.${DOMAIN}`, ports, options));
      onTestFinished(() => sockets.forEach((socket) => void socket.close()));
      await eventually(() => sockets.every(({ connected }) => connected)).toBe(true);
      return sockets;
    };
    const locate = (sockets: Awaited<ReturnType<typeof connect>>): Promise<number[]> =>
      Promise.all(sockets.map((socket) => socket.timeout(30_000).emitWithAck('where')));
    const upgraded = await connect(20, { reconnection: false });
    await eventually(() => upgraded.map(({ io }) => io.engine.transport.name)).toEqual(Array(20).fill('websocket'));
    expect(await locate(upgraded)).toHaveLength(20);

    // Every request of a polling client is balanced again.
    const polling = await connect(20, { transports: ['polling'], reconnectionDelay: 50, reconnectionDelayMax: 200 });
    const added = await track(apps.startSocketIo());
    await register('chat', ['chat:sticky'], [added]);
    await applied();
    expect(await locate(await connect(5, { reconnection: false }))).toHaveLength(5);
    await register('chat', ['chat:sticky'], [chats[0]!], { state: 'draining' });
    await applied();
    await eventually(() => locate(polling)).not.toContain(chats[0]!.port);
    expect(await locate(await connect(5, { reconnection: false }))).not.toContain(chats[0]!.port);

    const cookies = await Promise.all(
      Array.from({ length: 90 }, async () => (await send('pinned')).headers['set-cookie']![0]!.split(';')[0]!),
    );
    // A burst can stall a proxy on a busy host past its connect timeout, which also moves a client.
    const place = async (via: Balancer) => {
      const placed: number[] = [];
      for (const cookie of cookies) placed.push((await send('pinned', { via, headers: { cookie } })).seen.port);
      return placed;
    };
    const before = await place(first);
    expect([new Set(before).size, await place(balancers[1]!)]).toEqual([2, before]);
    const third = await track(apps.listen(createServer(describeRequest)));
    await register('web', ['pinned:sticky'], [third]);
    await applied();
    const moved = (await place(first)).filter((port, at) => port !== before[at]);
    await annotate(`${moved.length} of ${cookies.length} clients moved to a third instance`);
    expect(moved).toEqual(proxy === 'nginx' ? moved.map(() => third.port) : []);
    expect(moved.length).toBeLessThan(60);
  });

  it('moves a sticky client only if its instance is unreachable', async () => {
    const visit = async (host: string, cookie = '', options = {}) => {
      const { status, headers, seen } = await send(host, { headers: { cookie }, ...options });
      return { status, port: seen?.port, cookie: headers['set-cookie']?.at(-1)?.split(';')[0] ?? cookie, headers };
    };
    for (let client = 0; client < 12; client++) {
      const { port, cookie, headers } = await visit('failover');
      expect(headers).toMatchObject({ 'x-all': '1', 'x-frame-options': 'SAMEORIGIN' });
      expect(await visit('failover', cookie)).toMatchObject({ status: 200, port });
      expect(await visit('failover', cookie, { method: 'POST', body: Buffer.from('a') })).toMatchObject({
        status: 200,
        port,
      });
    }
    const { port, cookie } = await visit('pinned');
    for (let count = 0; count < 8; count++) expect((await visit('pinned', cookie, { path: '/drop' })).status).toBe(502);
    expect((await visit('pinned', cookie)).port).toBe(port);
  });

  it('streams gRPC in both directions with trailers, also over TLS and behind a snippet', async () => {
    const messages = ['a', 'b', 'c'.repeat(2_000_000)];
    for (const { httpsPort } of balancers) {
      for (const name of ['rpc', 'rpc', 'rpcs', 'rpcs']) {
        const { echoes, ...status } = await apps.chatOverGrpc(`${name}.${DOMAIN}`, httpsPort, messages);
        expect({ ...status, name, lengths: echoes.map(({ length }) => length) }).toEqual({
          name,
          lengths: [1, 1, 2_000_000],
          code: 'ABORTED',
          details: '127.0.0.1',
        });
      }
      expect((await apps.chatOverGrpc(`closed.${DOMAIN}`, httpsPort, messages)).echoes).toEqual([]);
    }
  });

  it('verifies HTTPS instances against the CA and the host, unless the CA is none', async () => {
    for (const via of [...balancers, ...balancers]) {
      const { seen } = await send('tls', { via, path: '/app/x?y' });
      expect(seen).toMatchObject({ url: '/x?y', headers: { host: `tls.${DOMAIN}`, 'x-forwarded-proto': 'https' } });
    }
    expect((await send('misnamed')).status).toBeGreaterThanOrEqual(502);
    expect((await send('misnamed', { via: balancers[1]! })).status).toBe(200);
  });

  it('applies the timeout of a route', async () => {
    expect((await send('quick', { path: '/hang', signal: AbortSignal.timeout(30_000) })).status).toBe(504);
  });

  it('lets a request and a gRPC stream outlast the default timeout', SOAK_ONLY, async () => {
    const pause = () => sleep(BEYOND_DEFAULT_TIMEOUT_MS);
    const results = balancers.map((via) =>
      Promise.all([
        send('slow', { via, path: '/wait' }),
        send('web', { via, path: '/wait' }),
        apps.chatOverGrpc(`rpc.${DOMAIN}`, via.httpsPort, ['a', 'b'], pause),
      ]),
    );
    for (const result of await Promise.all(results))
      expect(result).toMatchObject([{ status: 200 }, { status: 504 }, { echoes: ['a', 'b'] }]);
  });

  it('redirects plain HTTP before any snippet, except for ACME challenges and the probe', async () => {
    const locate = async (name: string, options: RequestOptions) => {
      const { status, headers } = await send(name, { isPlain: true, ...options });
      return headers.location === undefined ? status : `${status} ${headers.location}`;
    };
    const host = `web.${DOMAIN}`;
    expect(await locate('web', { path: '/a%20b?c=d' })).toBe(`308 https://${host}/a%20b?c=d`);
    expect(await locate('web', { headers: { host: `${host}:${first.httpPort}` } })).toBe(
      `308 https://${host}:${first.httpsPort}/`,
    );
    expect(await locate('password', {})).toBe(`308 https://password.${DOMAIN}/`);
    expect(await locate('web', { headers: { 'x-forwarded-proto': 'https' } })).toBe(`308 https://${host}/`);
    expect(await locate('web', { path: '/.well-known/acme-challenge/token' })).toBe(200);
    expect(await locate('a.unknown', {})).toBe(404);
    await eventually(async () => (await first.readReport())!.routing!.unserved).toEqual([]);
  });

  if (canTrust) {
    it('believes forwarded headers only from trusted peers', async () => {
      const agent = new Agent({ keepAlive: true, maxSockets: 1 });
      onTestFinished(() => agent.destroy());
      const ask = async (localAddress: string, chain: string | string[], scheme = 'https') => {
        const headers = {
          'x-forwarded-for': chain,
          'x-forwarded-proto': scheme,
          'x-forwarded-host': 'forged',
          'x-real-ip': OFFICE,
        };
        const options = { localAddress, headers, ...(localAddress === CDN && { isPlain: true, agent }) };
        const [{ seen, status }, office] = [await send('web', options), await send('office', options)];
        if (status !== 200) return [status, office.status];
        expect(seen.headers).toMatchObject({
          'x-real-ip': seen.headers['x-forwarded-for'],
          'x-forwarded-host': `web.${DOMAIN}`,
          'x-forwarded-proto': 'https',
        });
        return [seen.headers['x-forwarded-for'], office.status];
      };
      expect(await ask(STRANGER, OFFICE, 'http')).toEqual([STRANGER, 403]);
      expect(await ask(STRANGER, `${OFFICE}, ${CDN}`)).toEqual([STRANGER, 403]);
      expect(await ask(OFFICE, STRANGER)).toEqual([OFFICE, 200]);
      expect(await ask(CDN, OFFICE)).toEqual([OFFICE, 200]);
      expect(await ask(CDN, `${OFFICE}, ${STRANGER}`)).toEqual([STRANGER, 403]);
      expect(await ask(CDN, [OFFICE, STRANGER])).toEqual([STRANGER, 403]);
      expect(await ask(CDN, `${STRANGER}, ${OFFICE}, 10.1.1.1, fd00::1`)).toEqual([OFFICE, 200]);
      expect(await ask(CDN, '2001:db8::1')).toEqual(['2001:db8::1', 403]);
      for (const last of [
        'unknown',
        '[2001:db8::1]',
        '[2001:db8::1]:44',
        '192.0.2.1:44',
        '999.0.0.1',
        'junk, 10.1.1.1',
      ])
        expect(await ask(CDN, `${OFFICE}, ${last}`), last).toEqual([expect.not.stringContaining(OFFICE), 403]);
      expect(await ask(CDN, `unknown, ${OFFICE}`)).toEqual([OFFICE, 200]);
      expect(await ask(CDN, '')).toEqual([CDN, 403]);
      expect(await ask(CDN, OFFICE, 'http')).toEqual([308, 308]);
      expect(await ask(CDN, OFFICE, 'https, http')).toEqual([308, 308]);
    });

    it('serves Django behind a second proxy that terminates TLS', async (context) => {
      requirePeers(context, 'gunicorn', 'django-admin');
      const cdn = await track(
        apps.startCdn(
          certificate,
          CDN,
          balancers.map(({ httpPort }) => httpPort),
        ),
      );
      const visit = async () => (await send('django', { port: cdn.port, localAddress: STRANGER })).seen;
      const visitAll = async () => [await visit(), await visit(), await visit(), await visit()];
      await eventually(visitAll).toEqual(Array(4).fill({ url: `https://django.${DOMAIN}/`, client: STRANGER }));
    });
  }

  /** Each route has a dead instance, so some requests are retried. nginx has a location for each kind of body. */
  async function sendAllKinds(name: string, options: RequestOptions = {}) {
    const body = Buffer.alloc(2_000_000);
    const kinds = [{}, {}, {}, { method: 'POST', body: Buffer.from('a') }, { method: 'PUT', body: Buffer.from('a') }];
    const replies = [];
    for (const kind of kinds) replies.push(await send(name, { ...options, ...kind }));
    const headers = { ...options.headers, 'transfer-encoding': 'chunked' };
    const chunked = await send(name, { ...options, method: 'PUT', headers, body: body.subarray(0, 10) });
    // Such a body cannot be sent to another instance.
    return chunked.status === 502 ? replies : [...replies, chunked];
  }
  const listStatuses = async (name: string, options?: RequestOptions) => [
    ...new Set((await sendAllKinds(name, options)).map(({ status }) => status)),
  ];

  const EFFECTS: Record<string, () => Promise<void>> = {
    async office() {
      expect([await listStatuses('office'), await listStatuses('office', { localAddress: OFFICE })]).toEqual([
        [403],
        [200],
      ]);
    },
    async password() {
      expect((await send('password')).headers['www-authenticate']).toMatch(/^Basic/);
      const statuses = ['alice:wrong', 'alice:secret'].map((auth) => listStatuses('password', { auth }));
      expect(await Promise.all(statuses)).toEqual([[401], [200]]);
      for (const { seen } of await sendAllKinds('password', { auth: 'alice:secret' }))
        expect(seen!.headers).not.toHaveProperty('authorization');
    },
    async sso() {
      const forged = { 'remote-user': 'root', 'x-forwarded-for': OFFICE };
      expect(await listStatuses('sso', { path: '/private', headers: forged })).toEqual([401]);
      const replies = await sendAllKinds('sso', { path: '/private', headers: { ...forged, cookie: 'user=alice' } });
      const headers = { 'remote-user': 'alice', 'x-forwarded-for': '127.0.0.1', host: `sso.${DOMAIN}` };
      for (const { seen } of replies)
        expect(seen, replies.map(({ status }) => status).join()).toMatchObject({ url: '/private', headers });
      expect(replies[3]!.seen.bytes).toBe(1);
    },
    async headers() {
      for (const { headers } of await sendAllKinds('headers')) {
        expect(headers).toMatchObject({
          'strict-transport-security': 'max-age=31536000',
          'x-content-type-options': 'nosniff',
          'x-frame-options': 'SAMEORIGIN',
          'x-all': '1',
        });
      }
    },
    async limit() {
      expect((await send('limit')).status).toBe(200);
      // With a handshake for each request, a busy machine stays below the limit.
      const agent = new HttpsAgent({ keepAlive: true, maxSockets: 4 });
      onTestFinished(() => agent.destroy());
      const burst = () => Promise.all(Array.from({ length: 60 }, async () => (await send('limit', { agent })).status));
      await eventually(burst).toContain(429);
      expect((await send('limit', { localAddress: STRANGER })).status).toBe(200);
    },
    async compress() {
      const options = { headers: { 'accept-encoding': 'gzip' } };
      expect(await send('compress', options)).toMatchObject({
        headers: { 'content-encoding': 'gzip' },
        seen: { url: '/' },
      });
      expect((await send('web', options)).headers).not.toHaveProperty('content-encoding');
    },
  };

  it('applies each shipped snippet', async () => {
    expect(snippets.length).toBeGreaterThan(4);
    for (const name of snippets) await EFFECTS[name]!();
  });
});

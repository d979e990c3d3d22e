/** The load balancer contract, as one table of rows that runs against every proxy build. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdir, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { ProxyName } from '../../../confd/proxies/proxies.ts';
import { sleep, withTimeout } from '../../../lib/async/wait.ts';
import { sendSignal } from '../../../lib/process/process-group.ts';
import { isRunning } from '../../../lib/process/process-table.ts';
import { hasOpenssl, TestCa } from '../../server/transport/tls/certificate-authority.ts';
import { requireNamespaces } from '../../support/namespaces.ts';
import { requirePeers } from '../../support/peers.ts';
import { SOAK_ONLY } from '../../support/tier.ts';
import { type Delivery, digest, IDLE_TIMEOUT_MS, SLOW_RESPONSE_MS } from './application.ts';
import { eventually } from './balancer.ts';
import { type Build, DEBIAN_BUILDS, isBefore, selectBuilds } from './builds.ts';
import { DOMAIN, type Needs, Rig, type Site } from './contract-rig.ts';
import { type Call, echo, type Outcome, PROTOCOLS, type Protocol, Visitor } from './visitor.ts';

interface Limit extends Needs {
  readonly text: string;
  readonly appliesTo: (build: Build) => boolean;
}

interface Row extends Needs {
  readonly name: string;
  /** Defaults to all. */
  readonly proxies?: readonly ProxyName[];
  /** The row waits for this protocol, and is omitted for a build that does not offer it. */
  readonly protocol?: Protocol;
  readonly isSoakOnly?: boolean;
  /** Where a build cannot keep the row, `run` asserts the limited behavior instead, so that an improvement is noticed. */
  readonly limits?: readonly Limit[];
  readonly run: (site: Site, rig: Rig, isLimited: boolean) => Promise<void>;
}

type ClientProtocol = Exclude<Protocol, 'HTTPS'>;

const CONNECT_TIMEOUT_MS = 1_000;
const STALL_MS = 3_000;
const SMALL = Buffer.from('a small body');
const LARGE = randomBytes(2 * 2 ** 20);
const OK = { status: 200, text: digest('') };

const CALLS: Readonly<Record<string, Call>> = {
  GET: {},
  HEAD: { method: 'HEAD' },
  DELETE: { method: 'DELETE' },
  ...Object.fromEntries(
    ['POST', 'PUT'].flatMap((method) => [
      [`${method} without a body`, { method, headers: { 'content-length': 0 } }],
      [`${method} with a small body`, { method, body: SMALL }],
      [`${method} with a chunked body`, { method, body: SMALL, isChunked: true }],
      [`${method} with 2 MB`, { method, body: LARGE }],
    ]),
  ),
};

const isNginx = ({ proxy }: Build): boolean => proxy === 'nginx';
const offersHttp2 = (build: Build): boolean => !isBefore(build, 'haproxy', '3.0');
const range = (count: number): number[] => [...Array(count).keys()];
const inParallel = <T>(count: number, action: (index: number) => Promise<T>) => Promise.all(range(count).map(action));
const succeed = ({ method, body }: Call): Outcome => ({
  status: 200,
  text: method === 'HEAD' ? '' : digest(body ?? ''),
});

/** Gives a proxy that pools connections one to every instance. Returns the client's connection. */
async function warmUp(site: Site, protocol: ClientProtocol): Promise<Call> {
  const connection = site.connect(protocol);
  const counts = site.instances.map(({ deliveries }) => deliveries.length);
  const isWarm = () => site.instances.every(({ deliveries }, index) => deliveries.length > counts[index]!);
  for (let count = 0; count < 100 && !isWarm(); count++) expect(await site.send('/', connection)).toEqual(OK);
  expect(isWarm(), 'every instance receives requests').toBe(true);
  return connection;
}

async function awaitDelivery(site: Site, url: string): Promise<Delivery> {
  await eventually(() => site.listDeliveries(url).length).toBeGreaterThan(0);
  return site.listDeliveries(url)[0]!;
}

/** Caddy issues its certificates in the background. */
async function awaitProtocol(site: Site, protocol: Protocol): Promise<void> {
  if (protocol === 'HTTP/1.1') return;
  await eventually(async () => (await site.shakeHands()).encrypted).toBe(true);
}

async function addRoute({ service, instances }: Site, { balancer }: Rig): Promise<void> {
  const host = `new-${service}.${DOMAIN}`;
  await balancer.register(`new-${service}/1`, [host], { ip: instances[0]!.ip, port: instances[0]!.port });
  await balancer.applied();
  await eventually(() => new Visitor(balancer, host).send('/')).toEqual(OK);
}

async function checkHangingRequests(site: Site, protocol: ClientProtocol): Promise<void> {
  const calls = Object.entries(CALLS);
  const results = calls.map(async ([name, call], index) => {
    const status = await site.readStatus(`/hang?${index}`, { ...call, protocol });
    expect(status, name).toBe(504);
    await awaitDelivery(site, `/hang?${index}`);
    return [name, site.listDeliveries(`/hang?${index}`).length];
  });
  expect(await Promise.all(results)).toEqual(calls.map(([name]) => [name, 1]));
}

/** HAProxy leaves it to the client to retry a safe request, unless it is the first on its connection. */
const SILENT_CLOSE: Limit = {
  text: 'closes a reused client connection instead of answering 502',
  appliesTo: (build) => isBefore(build, 'haproxy', '3.0'),
};
/** HAProxy 2.2 also closes a new client connection if the instance resets its own. */
const hidesResets = (build: Build): boolean => isBefore(build, 'haproxy', '2.3');
const isSafe = ({ method = 'GET' }: Call): boolean => ['GET', 'HEAD'].includes(method);
const predictDrop = (isSilent: boolean): Outcome['status'] => (isSilent ? 'socket hang up' : 502);

function retriesBody(build: Build, { method, body, isChunked }: Call): boolean {
  if (isNginx(build)) return method !== 'PUT' || !isChunked;
  return (!isChunked && body !== LARGE) || !isBefore(build, 'caddy', '2.11.2');
}

const listRetryRows = (protocol: ClientProtocol): Row[] => [
  {
    name: 'loses one instance to a crashing GET',
    instances: 2,
    limits: [SILENT_CLOSE],
    async run(site, _, isLimited) {
      const status = await site.readStatus('/crash', await warmUp(site, protocol));
      expect({ status, alive: site.instances.filter(({ isAlive }) => isAlive).length }).toEqual({
        status: predictDrop(isLimited),
        alive: 1,
      });
      expect(await site.send('/', { protocol })).toEqual(OK);
    },
  },
  ...Object.entries(CALLS).map(
    ([name, call]): Row => ({
      name: `delivers a dropped ${name} once`,
      instances: 2,
      limits: isSafe(call) ? [SILENT_CLOSE] : [],
      async run(site, { build }, isLimited) {
        for (const url of ['/drop?new', '/reset?new', '/drop?reused', '/reset?reused']) {
          const connection = await warmUp(site, protocol);
          const isReused = url.endsWith('reused');
          const status = await site.readStatus(url, { ...call, ...(isReused ? connection : { protocol }) });
          expect([url, status, site.listDeliveries(url).length]).toEqual([
            url,
            predictDrop((isLimited && isReused) || (url.startsWith('/reset') && hidesResets(build))),
            1,
          ]);
        }
      },
    }),
  ),
  {
    name: 'delivers a hanging request once, with a short timeout',
    proxies: ['nginx', 'haproxy'],
    instances: 2,
    hasShortTimeout: true,
    run: (site) => checkHangingRequests(site, protocol),
  },
  {
    name: 'delivers a hanging request once',
    isSoakOnly: true,
    instances: 2,
    run: (site) => checkHangingRequests(site, protocol),
  },
  // Each row has its own instances, because a proxy avoids the dead ones after a few failures.
  ...Object.entries(CALLS).flatMap(([name, call]) =>
    [1, 2].map(
      (dead): Row => ({
        name: `retries a refused ${name} with ${dead} of ${dead + 1} instances dead`,
        instances: dead + 1,
        limits: [{ text: 'answers 502', appliesTo: (build) => !retriesBody(build, call) }],
        async run(site, _, isLimited) {
          const connection = site.connect(protocol);
          for (const instance of site.instances.slice(0, dead)) instance.crash();
          const outcomes: Outcome[] = [];
          const listFailures = () => outcomes.filter(({ status }) => status !== 200);
          // Caddy chooses at random, so a limit may take more requests to show.
          while (outcomes.length < (isLimited && listFailures().length === 0 ? 40 : 4))
            outcomes.push(await site.send('/', { ...call, ...connection }));
          const failures = listFailures();
          expect(new Set(failures.map(({ status }) => status))).toEqual(new Set(isLimited ? [502] : []));
          const successes = outcomes.filter(({ status }) => status === 200);
          // Caddy sends the headers of a request whose body it has lost, and then aborts it.
          const deliveries = site.listDeliveries('/').filter(({ request }) => !isLimited || request.complete);
          expect(successes).toEqual(deliveries.map(() => succeed(call)));
        },
      }),
    ),
  ),
  {
    name: 'serves other URLs while one drops its connections',
    instances: 2,
    async run(site, { build }) {
      const statuses = new Set<string>();
      await inParallel(8, async () => {
        for (const _ of range(8))
          for (const url of ['/drop', '/reset', '/drop', '/'])
            statuses.add(`${url} ${await site.readStatus(url, { protocol })}`);
      });
      expect([...statuses].sort()).toEqual(['/ 200', '/drop 502', `/reset ${predictDrop(hidesResets(build))}`]);
      expect(site.listDeliveries('/reset')).toHaveLength(8 * 8);
    },
  },
];

const RETRIES = (['HTTP/1.1', 'HTTP/2'] as const).flatMap((protocol) =>
  listRetryRows(protocol).map((row): Row => ({ ...row, name: `${row.name} over ${protocol}`, protocol })),
);

const REUSE: Row[] = [
  {
    name: 'reuses its connections to instances',
    instances: 2,
    limits: [{ text: 'reuses none, because it would repeat requests', appliesTo: (build) => !isNginx(build) }],
    async run(site, _, isLimited) {
      const connection = await warmUp(site, 'HTTP/1.1');
      for (const call of Object.values(CALLS))
        expect(await site.send('/', { ...call, ...connection })).toEqual(succeed(call));
      expect(site.instances.map(({ reuseCount }) => reuseCount > 0)).toEqual([!isLimited, !isLimited]);
    },
  },
  {
    name: 'reuses no connection that a client may have authenticated',
    async run(site) {
      const connection = site.connect();
      for (const scheme of ['NTLM', 'Negotiate', 'Basic'])
        expect(await site.send('/', { ...connection, headers: { authorization: `${scheme} abc` } })).toEqual(OK);
      expect(site.instances[0]!.reuseCount).toBe(0);
    },
  },
  {
    name: 'fails no request when instances close idle connections',
    async run(site) {
      const connection = site.connect();
      expect(await site.send('/close-idle', connection)).toEqual(OK);
      await sleep(IDLE_TIMEOUT_MS);
      expect(await site.send('/', connection)).toEqual(OK);
    },
  },
];

const HEADERS: Row[] = PROTOCOLS.map((protocol) => ({
  name: `forwards underscores in header names, except in aliases of the headers that it sets, over ${protocol}`,
  protocol,
  include: {
    nginx: 'proxy_set_header X-Remote-User alice; proxy_set_header Auth_Role "";\n',
    haproxy: 'http-request set-header X-Remote-User alice\nhttp-request del-header Auth_Role\n',
    caddy: 'request_header X-Remote-User alice\nrequest_header -Auth_Role\n',
  },
  limits: [
    {
      text: 'drops them all',
      appliesTo: (build) => build.proxy === 'caddy' && !isBefore(build, 'caddy', '2.11.4'),
    },
  ],
  async run(site, _, isLimited) {
    const aliases = [
      'X_Remote_User',
      'x-remote_user',
      'X_REAL-IP',
      'X_Forwarded_For',
      'X-Forwarded_Ssl',
      'CDN_Loop',
      'X.Remote.User',
      'X.Real-IP',
      'Auth-Role',
    ];
    const forged = Object.fromEntries(aliases.map((name) => [name, 'forged']));
    const headers = { 'x-amz-meta-user_id': '7', ...forged };
    expect(await site.send('/?aliases', { protocol, headers })).toEqual(OK);
    const { request } = site.listDeliveries('/?aliases')[0]!;
    expect(request.rawHeaders).not.toContain('forged');
    expect(request.headers['x-remote-user']).toBe('alice');
    expect(request.headers['x-amz-meta-user_id']).toBe(isLimited ? undefined : '7');
  },
}));

const ISOLATION: Row[] = [
  {
    name: 'fails no request when a host is lost',
    hasLosableHost: true,
    async run(site, { balancer }) {
      site.loseHost();
      const calls = range(12).map((index) => (index % 2 === 0 ? {} : { method: 'POST', body: SMALL }));
      const failures: Outcome[] = [];
      // A request that finishes within the connection timeout has not tried the lost host. A slow machine only needs more rounds.
      const countDelayed = async (): Promise<number> => {
        const startMs = performance.now();
        let delayed = 0;
        const send = async (call: Call): Promise<void> => {
          const outcome = await site.send('/', call);
          if (outcome.text !== succeed(call).text) failures.push(outcome);
          if (performance.now() - startMs > 0.9 * CONNECT_TIMEOUT_MS) delayed++;
        };
        await Promise.all(calls.map(send));
        return delayed;
      };
      await countDelayed();
      if (balancer.proxy !== 'caddy') await eventually(countDelayed).toBeLessThan(calls.length / 4);
      expect(failures).toEqual([]);
    },
  },
  {
    name: 'keeps retrying the requests that wait for a lost host while that host is removed',
    profile: 'spare',
    hasLosableHost: true,
    async run(site, { balancer }) {
      site.loseHost();
      const statuses: Promise<Outcome['status']>[] = [];
      const timer = setInterval(() => statuses.push(site.readStatus('/')), 25);
      onTestFinished(() => clearInterval(timer));
      await eventually(async () => statuses.length).toBeGreaterThan(8);
      const replacement = { ip: site.instances[0]!.ip, port: site.instances[0]!.port, routes: [site.host] };
      await balancer.putAll([[`${site.service}/instance1`, JSON.stringify(replacement)]]);
      await balancer.applied();
      clearInterval(timer);
      // A reload may also reset a client's connection, which has no status.
      const answers = (await Promise.all(statuses)).filter((status) => typeof status === 'number');
      expect(new Set(answers)).toEqual(new Set([200]));
    },
  },
];

const STREAMS = [
  { name: 'an event stream', url: '/events', parts: ['data: first\n\n', 'data: second\n\n'] },
  { name: 'chunked lines', url: '/lines', parts: ['"first"\n', '"second"\n'] },
] as const;

const STREAMING: Row[] = [
  ...PROTOCOLS.flatMap((protocol): Row[] => [
    {
      name: `passes on event streams and chunked lines as they arrive over ${protocol}`,
      protocol,
      async run(site) {
        for (const { name, url, parts } of STREAMS) {
          const { read, outcome } = site.begin(url, { protocol, headers: { 'accept-encoding': 'gzip' } });
          await eventually(() => [name, read()]).toEqual([name, parts[0]]);
          const { response } = await awaitDelivery(site, url);
          response.write(parts[1]);
          await eventually(() => [name, read()]).toEqual([name, parts.join('')]);
          response.end();
          expect((await outcome).status).toBe(200);
        }
      },
    },
    {
      name: `answers a long poll over ${protocol}`,
      protocol,
      async run(site) {
        const outcome = site.send('/hang', { protocol });
        const { response } = await awaitDelivery(site, '/hang');
        expect(await site.send('/', { protocol })).toEqual(OK);
        response.end('news');
        expect(await outcome).toEqual({ status: 200, text: 'news' });
      },
    },
    {
      name: `passes on a slow upload as it arrives over ${protocol}`,
      protocol,
      async run(site, { build }) {
        // Older versions of Caddy buffer a body of less than 1 MB, so that they can retry its request.
        const body = isBefore(build, 'caddy', '2.11.2') ? LARGE : LARGE.subarray(0, 32_768);
        for (const [index, headers] of [{}, { 'content-length': body.length }].entries()) {
          const { upload, outcome } = site.open(`/?${index}`, { method: 'POST', protocol, headers });
          upload.write(body.subarray(0, body.length / 2));
          await eventually(() => site.listDeliveries(`/?${index}`)[0]?.receivedBytes ?? 0).toBeGreaterThan(0);
          upload.end(body.subarray(body.length / 2));
          expect(await outcome).toEqual(succeed({ body }));
        }
      },
    },
    {
      name: `forwards no Upgrade: h2c, X-Forwarded-Ssl or X-Forwarded-Scheme over ${protocol}`,
      protocol,
      async run(site) {
        const forwarded = { 'x-forwarded-ssl': 'spoofed', 'x-forwarded-scheme': 'spoofed' };
        expect(await site.send('/?forwarded', { protocol, headers: forwarded })).toEqual(OK);
        expect(site.listDeliveries('/?forwarded')[0]!.request.rawHeaders).not.toContain('spoofed');
        if (protocol === 'HTTP/2') return;
        // The application answers 418 to these. The proxy may either remove the header or reject the request.
        for (const upgrade of ['h2c', 'H2C', 'websocket, h2c']) {
          const headers = { upgrade, connection: 'Upgrade, HTTP2-Settings', 'http2-settings': 'AAMAAABk' };
          const status = await site.readStatus('/?upgrade', { protocol, headers });
          expect(status, upgrade).toBeOneOf(upgrade === 'h2c' ? [200] : [200, 400]);
        }
        expect(site.listDeliveries('/?upgrade').flatMap(({ request }) => request.headers.upgrade ?? [])).toEqual([]);
      },
    },
  ]),
  ...(['HTTP/1.1', 'HTTPS'] as const).map(
    (protocol): Row => ({
      name: `carries a WebSocket over ${protocol}`,
      protocol,
      async run(site) {
        const socket = await site.openWebSocket(protocol);
        for (const message of ['first', 'second']) expect(await echo(socket, message)).toBe(message);
      },
    }),
  ),
  {
    name: 'answers on an HTTP/2 connection while an upload on it is stalled',
    protocol: 'HTTP/2',
    isSoakOnly: true,
    limits: [{ text: 'the connection stalls too', appliesTo: ({ proxy }) => proxy === 'haproxy' }],
    async run(site, _, isLimited) {
      const session = site.connectHttp2();
      const open = (headers: object) => session.request({ ':authority': site.host, ...headers }).on('error', () => {});
      const upload = open({ ':method': 'POST', ':path': '/stall' });
      const send = () => new Promise((resolve) => upload.write(LARGE, resolve));
      const isPrompt = (promise: Promise<unknown>) =>
        Promise.race([promise.then(() => true), sleep(STALL_MS).then(() => false)]);
      // Fills every buffer between the client and the instance.
      for (let count = 0; await isPrompt(send()); count++) expect(count).toBeLessThan(50);
      expect(await isPrompt(once(open({ ':path': '/' }), 'response'))).toBe(!isLimited);
    },
  },
  {
    name: 'offers HTTP/2 over HTTPS',
    protocol: 'HTTPS',
    routes: (host) => [host, `rpc-${host}:grpc`],
    limits: [{ text: 'only on hosts with a grpc route', appliesTo: (build) => !offersHttp2(build) }],
    async run(site, { balancer }, isLimited) {
      const rpc = new Visitor(balancer, `rpc-${site.host}`);
      expect((await site.shakeHands()).alpnProtocol).toBe(isLimited ? 'http/1.1' : 'h2');
      await eventually(async () => (await rpc.shakeHands()).alpnProtocol).toBe('h2');
    },
  },
  {
    name: 'offers HTTP/3 only if a reload reaches its connections',
    proxies: ['caddy'],
    protocol: 'HTTPS',
    async run(site, { build }) {
      const [headers] = await once(site.connectHttp2().request({ ':authority': site.host }).resume(), 'response');
      expect('alt-svc' in headers).toBe(!isBefore(build, 'caddy', '2.11'));
    },
  },
  {
    name: 'answers 404 for a host without a route over HTTPS',
    protocol: 'HTTPS',
    async run(site) {
      const call = { protocol: 'HTTPS', method: 'POST', headers: { host: `gone.${DOMAIN}` } } as const;
      expect(await site.readStatus('/', call)).toBe(404);
    },
  },
  {
    name: 'offers HTTP/2 with an upload window of at least 256 KiB',
    protocol: 'HTTP/2',
    limits: [
      {
        text: "keeps its default, because a larger one corrupts Git's uploads",
        appliesTo: ({ proxy }) => proxy === 'haproxy',
      },
    ],
    async run(site, _, isLimited) {
      const [settings] = await once(site.connectHttp2(), 'remoteSettings');
      expect(settings.initialWindowSize >= 256 * 1_024).toBe(!isLimited);
      const call = { method: 'POST', body: LARGE, protocol: 'HTTP/2' } as const;
      expect(await site.send('/', call)).toEqual(succeed(call));
    },
  },
  ...[false, true].map(
    (isChunked): Row => ({
      name: `completes a 50 MB upload ${isChunked ? 'in chunks' : 'of known length'} after the response headers`,
      // Once nginx has the response headers, it never resumes a blocked write to an HTTP/1.1 upstream. No directive changes that.
      limits: [
        { text: 'stalls', appliesTo: isNginx, hasShortTimeout: true },
        { text: 'damages the body', appliesTo: (build) => isChunked && isBefore(build, 'caddy', '2.7') },
      ],
      async run(site, { balancer }, isLimited) {
        const call = { method: 'POST', body: Buffer.alloc(50_000_000, LARGE), isChunked };
        if (!isLimited) return expect(await site.send('/early', call)).toEqual(succeed(call));
        if (balancer.proxy === 'caddy')
          return await eventually(() => site.send('/early', call)).not.toEqual(succeed(call));
        // On a slow machine, an attempt may never fill the buffers.
        // A stalled one may outlast the test, because nginx does not always have a timer for it.
        await eventually(() => withTimeout(site.readStatus('/early', call), STALL_MS)).not.toBe(200);
        await eventually(() => site.listDeliveries('/early').map(({ request }) => request.complete)).toContain(false);
      },
    }),
  ),
  {
    name: 'explains 404, 502 and 503 in the body',
    profile: 'spare',
    routes: (host) => [`${host}/up`],
    async run(site, { balancer }) {
      await balancer.register('unhealthy/1', [`${site.host}/down`], { state: 'failing' });
      await balancer.applied();
      await eventually(() => site.readStatus('/down')).toBe(503);
      const unknown = new Visitor(balancer, 'unknown.localhost');
      const outcomes = await Promise.all([
        unknown.send('/'),
        ...['/', '/up/drop', '/down'].map((url) => site.send(url)),
      ]);
      expect(outcomes).toEqual([404, 404, 502, 503].map((status) => ({ status, text: expect.stringMatching(/\S/) })));
    },
  },
];

const RESOURCES: Row[] = [
  {
    name: 'serves 32 clients on 128 routes, and closes its idle upstream connections',
    routes: (host) => range(128).map((index) => `${host}/r${index}`),
    async run(site) {
      const connections = range(32).map(() => site.connect());
      const failures: string[] = [];
      for (const index of range(128)) {
        const statuses = await Promise.all(connections.map((each) => site.readStatus(`/r${index}`, each)));
        failures.push(...statuses.filter((status) => status !== 200).map((status) => `/r${index}: ${status}`));
      }
      expect(failures).toEqual([]);
      await eventually(() => site.instances[0]!.usedConnections.size).toBe(0);
    },
  },
  {
    name: 'keeps a WebSocket and an event stream across a reload',
    profile: 'spare',
    limits: [{ text: 'closes the WebSocket', appliesTo: (build) => isBefore(build, 'caddy', '2.7') }],
    async run(site, rig, isLimited) {
      const socket = await site.openWebSocket();
      const { outcome } = site.begin('/events');
      const { response } = await awaitDelivery(site, '/events');
      await addRoute(site, rig);
      if (isLimited) await eventually(() => echo(socket, 'after')).toBe('closed');
      else expect(await echo(socket, 'after')).toBe('after');
      response.end('data: after\n\n');
      expect(await outcome).toEqual({ status: 200, text: 'data: first\n\ndata: after\n\n' });
    },
  },
  {
    name: 'serves no idle connection with the routes from before a reload',
    profile: 'spare',
    async run(site, rig) {
      const socket = connect(rig.balancer.httpPort, '127.0.0.1').on('error', () => {});
      onTestFinished(() => void socket.destroy());
      socket.write(`GET / HTTP/1.1\r\nHost: ${site.host}\r\n\r\n`);
      await once(socket, 'data');
      await addRoute(site, rig);
      if (isBefore(rig.build, 'haproxy', '2.4')) {
        socket.write(`GET / HTTP/1.1\r\nHost: new-${site.host}\r\n\r\n`);
        expect(String(await once(socket, 'data'))).toMatch(/^HTTP\S+ 200/);
      }
      // Far below the proxies' own timeouts for an idle client.
      else await expect.poll(() => socket.closed, { timeout: 30_000 }).toBe(true);
    },
  },
  {
    name: 'ends old workers after --proxy-old-worker-timeout',
    proxies: ['nginx', 'haproxy'],
    profile: 'customized',
    async run(site, rig) {
      const socket = await site.openWebSocket();
      const workers = rig.listProxyProcesses().filter(({ parent }) => parent !== rig.balancer.renderer!.pid);
      expect(workers).not.toEqual([]);
      await addRoute(site, rig);
      await eventually(() => {
        // Keeps an idle timeout from ending the worker instead.
        socket.send('busy', () => {});
        return workers.filter(isRunning);
      }).toEqual([]);
      expect(await site.send('/')).toEqual(OK);
    },
  },
];

async function isListening(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}

async function checkGracefulStop(site: Site, rig: Rig, signal: NodeJS.Signals): Promise<void> {
  const { renderer, httpPort } = rig.balancer;
  const outcome = site.send('/hang');
  const { response } = await awaitDelivery(site, '/hang');
  const processes = rig.listProxyProcesses();
  expect(processes).not.toEqual([]);
  onTestFinished(() => {
    for (const { pid } of processes.filter(isRunning)) sendSignal(pid, 'SIGKILL');
  });
  const exit = once(renderer!, 'exit');
  renderer!.kill(signal);
  await eventually(() => isListening(httpPort)).toBe(false);
  response.end('finished');
  expect(await outcome).toEqual({ status: 200, text: 'finished' });
  expect(await exit).toEqual([0, null]);
  expect(processes.filter(isRunning)).toEqual([]);
}

const listAccessLines = ({ output }: Rig, method: string, host = ''): string[] =>
  output.filter((line) => line.includes(method) && line.includes(host));

const LOGGING: Row[] = [
  {
    name: 'treats a POST on a reused client connection like any other request',
    protocol: 'HTTPS',
    include: { haproxy: 'http-request set-header X-Secure 1 if { ssl_fc }\n' },
    async run(site, rig) {
      // Unlike gRPC, gRPC-Web comes from browsers.
      const headers = { 'content-type': 'application/grpc-web+proto' };
      const call = { method: 'POST', body: SMALL, headers, localAddress: '127.0.0.9' };
      for (const [protocol, scheme] of [
        ['HTTP/1.1', 'http'],
        ['HTTPS', 'https'],
      ] as const) {
        const connection = { ...call, ...site.connect(protocol) };
        for (const _ of range(2)) expect(await site.send(`/?${scheme}`, connection)).toEqual(succeed(call));
        const [first, second] = site.listDeliveries(`/?${scheme}`).map(({ request }) => request.headers);
        expect(second).toEqual({ ...first, 'x-request-id': expect.stringMatching(/^[\da-f-]{32,36}$/) });
        expect(second).toMatchObject({ 'x-forwarded-proto': scheme, 'x-real-ip': call.localAddress });
        expect(await site.readStatus(`/drop?${scheme}`, connection)).toBe(502);
      }
      const listLines = () =>
        listAccessLines(rig, 'POST', site.host).filter((line) => !/error/.test(line) || /access/.test(line));
      await eventually(() => listLines().filter((line) => line.includes('/drop'))).toHaveLength(2);
      expect(listLines()).toHaveLength(6);
    },
  },
  {
    name: 'logs the host, route, instance, status and duration of each request, and no probe',
    routes: (host) => [`${host}/api`],
    async run(site, rig) {
      const connection = site.connect();
      const probe = { method: 'OPTIONS', headers: { 'x-roster-probe': '1' }, ...connection };
      expect(await site.readStatus('/', probe)).toBe(200);
      const startMs = performance.now();
      expect(await site.readStatus('/api/slow', connection)).toBe(418);
      // One connection's lines are written in order, so this one comes last.
      await site.send('/api', { method: 'DELETE', ...connection });
      await eventually(() => listAccessLines(rig, 'DELETE', site.host)).toHaveLength(1);
      const elapsedMs = performance.now() - startMs;

      expect(listAccessLines(rig, 'OPTIONS')).toEqual([]);
      const lines = listAccessLines(rig, 'GET', site.host);
      expect(lines).toHaveLength(1);
      const line = lines[0]!;
      const route = `${site.host}${rig.balancer.proxy === 'haproxy' ? '_' : '/'}api`;
      // The unit is seconds or milliseconds, and the proxies' clocks are coarse.
      const isDuration = (ms: number) => ms > SLOW_RESPONSE_MS - 10 && ms < elapsedMs + 1_000;
      const numbers = line.match(/(?<![\w.])\d+(\.\d+)?(?![\d.])/g)!.map(Number);
      const fields = {
        host: line.replace(route, '').includes(site.host),
        route: line.includes(route),
        instance: line.includes(`${site.instances[0]!.ip}:${site.instances[0]!.port}`) || line.includes('instance0'),
        status: numbers.includes(418),
        duration: numbers.some((value) =>
          Number.isInteger(value) ? rig.balancer.proxy === 'haproxy' && isDuration(value) : isDuration(value * 1_000),
        ),
      };
      expect(fields, line).toEqual({
        host: true,
        route: true,
        instance: true,
        status: true,
        duration: true,
      });
    },
  },
];

const formatDate = (days: number): string =>
  new Date(Date.now() + days * 86_400_000).toISOString().replace(/[-:T]|\.\d+/g, '');

/** HAProxy loads files in the order of their hashed names, so one pair could pass by chance. */
const REISSUED = range(6);
const CERTIFICATES: readonly (readonly [name: string, hosts: string[], daysLeft: number])[] = [
  ['rows', [`*.${DOMAIN}`], 20],
  ['wildcard', ['*.w.test'], 20],
  ['older-wildcard', ['*.w.test', 'spare.test'], 15],
  ['expired', ['expired.w.test', 'only-expired.test'], -1],
  ['exact', ['exact.w.test'], 10],
  ...REISSUED.flatMap((index): [string, string[], number][] => [
    [`old${index}`, [`kept${index}.test`, `dropped${index}.test`], 10],
    [`new${index}`, [`kept${index}.test`], 20],
  ]),
];
const CERTIFICATES_BY_HOST: Readonly<Record<string, string>> = {
  'expired.w.test': 'wildcard',
  'exact.w.test': 'exact',
  'other.w.test': 'wildcard',
  'spare.test': 'older-wildcard',
  ...Object.fromEntries(REISSUED.map((index) => [`kept${index}.test`, `new${index}`])),
  ...Object.fromEntries(REISSUED.map((index) => [`dropped${index}.test`, `old${index}`])),
};

/** Returns the paths of Caddy's root certificates, relative to the directory that holds HOME and the state. */
async function listCaddyRoots(site: Site, { balancer }: Rig): Promise<string[]> {
  await awaitProtocol(site, 'HTTPS');
  // The listing fails if Caddy removes a directory meanwhile.
  const paths: string[] = [];
  await eventually(async () => paths.push(...(await readdir(balancer.directory, { recursive: true })))).toBeGreaterThan(
    0,
  );
  return paths.filter((path) => path.endsWith('/pki/authorities/local/root.crt'));
}

const HTTPS: Row[] = [
  {
    name: 'prefers a valid certificate, then an exact name, then the latest expiry',
    proxies: ['nginx', 'haproxy'],
    routes: () => [...Object.keys(CERTIFICATES_BY_HOST), 'only-expired.test'],
    async run(_, { balancer }) {
      const actual: Record<string, unknown> = {};
      for (const host of Object.keys(CERTIFICATES_BY_HOST)) {
        actual[host] = await new Visitor(balancer, host).shakeHands().then(
          (socket) => socket.getPeerCertificate().subject.CN,
          (error: Error) => error.message,
        );
      }
      expect(actual).toEqual(CERTIFICATES_BY_HOST);
    },
  },
  {
    name: "keeps certificates in the renderer's state directory",
    proxies: ['caddy'],
    async run(site, rig) {
      expect(await listCaddyRoots(site, rig)).toEqual([expect.stringMatching(/^state\/[^/]+\/caddy\/pki\//)]);
    },
  },
  {
    name: 'keeps certificates in XDG_DATA_HOME if it is set',
    proxies: ['caddy'],
    profile: 'customized',
    async run(site, rig) {
      expect(await listCaddyRoots(site, rig)).toEqual([expect.stringMatching(/^data-home\/caddy\/pki\//)]);
    },
  },
  {
    name: "requests the certificate of a wildcard route's sibling",
    proxies: ['caddy'],
    profile: 'customized',
    routes: () => ['shop.example.com', '*.example.com/api:strip'],
    async run(_, { output }) {
      // The request itself fails, because Balancer gives Caddy no way to reach a CA.
      await eventually(() => output.filter((line) => line.includes('obtaining certificate')).join('\n')).toContain(
        'shop.example.com',
      );
    },
  },
];

/** These rows end their renderer or damage it, so each comes last in its profile. */
const LIFECYCLE: Row[] = [
  { name: 'finishes an open request on SIGTERM', run: (site, rig) => checkGracefulStop(site, rig, 'SIGTERM') },
  ...(
    [
      ['nginx', 'SIGQUIT'],
      ['haproxy', 'SIGUSR1'],
    ] as const
  ).map(
    ([proxy, signal]): Row => ({
      name: `finishes an open request on ${signal}`,
      proxies: [proxy],
      profile: 'spare',
      run: (site, rig) => checkGracefulStop(site, rig, signal),
    }),
  ),
  {
    name: 'applies changes after its temporary directory is deleted',
    profile: 'customized',
    async run(site, rig) {
      const { balancer, tempDir } = rig;
      const names = (await readdir(tempDir)).filter((name) => name.startsWith('roster-proxy-'));
      expect(names).not.toEqual([]);
      for (const name of names) await rm(join(tempDir, name), { recursive: true, maxRetries: 5 });
      // A reload before that fails, and is retried only after a backoff.
      await eventually(() => balancer.log).toContain('has been restored');
      await addRoute(site, rig);
      await balancer.register(`${site.service}/instance0`, [site.host]);
      await eventually(() => balancer.ask(site.host)).toBe(site.service);
    },
  },
  {
    name: 'logs no request with --no-access-log',
    profile: 'customized',
    async run(site, rig) {
      expect(await site.send('/')).toEqual(OK);
      // The output is complete only once the proxy has exited.
      await Promise.all([once(rig.balancer.renderer!, 'close'), rig.balancer.stopRenderer()]);
      expect(listAccessLines(rig, 'GET', site.host)).toEqual([]);
    },
  },
];

const ROWS = [
  ...RETRIES,
  ...REUSE,
  ...HEADERS,
  ...ISOLATION,
  ...STREAMING,
  ...RESOURCES,
  ...LOGGING,
  ...HTTPS,
  ...LIFECYCLE,
];

const certificates = new Map<string, string>();
beforeAll(() => {
  if (!hasOpenssl) return;
  const authority = new TestCa('contract');
  for (const [name, hosts, daysLeft] of CERTIFICATES) {
    const altNames = hosts.map((host) => `DNS:${host}`).join();
    const { cert, key } = authority.issue(name, { altNames, start: formatDate(-30), end: formatDate(daysLeft) });
    certificates.set(name, cert + key);
  }
  authority.remove();
});

describe.each(selectBuilds([...DEBIAN_BUILDS, 'nginx-resolve', 'caddy-newest']))('%s', (peer, build) => {
  const rows = (['default', 'spare', 'customized'] as const)
    .flatMap((profile) => ROWS.filter((row) => (row.profile ?? 'default') === profile))
    .filter(({ proxies }) => proxies?.includes(build.proxy) ?? true)
    .filter(({ protocol }) => protocol !== 'HTTP/2' || offersHttp2(build))
    .map((row) => {
      const limit = row.limits?.find(({ appliesTo }) => appliesTo(build));
      if (limit === undefined) return { ...row, isLimited: false };
      return { ...row, ...limit, name: `${row.name} (known limit: ${limit.text})`, isLimited: true };
    });
  const rig = new Rig(build, rows);
  beforeAll(() => rig.open(certificates));
  afterAll(() => rig.close());

  for (const row of rows)
    it(row.name, row.isSoakOnly ? SOAK_ONLY : {}, async (context) => {
      requirePeers(context, peer, 'openssl', 'ip');
      requireNamespaces(context, 'net');
      const site = await rig.prepare(row);
      await awaitProtocol(site, row.protocol ?? 'HTTP/1.1');
      await row.run(site, rig, row.isLimited);
    });
});

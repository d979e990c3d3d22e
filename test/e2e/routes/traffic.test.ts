import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { describe, expect, it, type TestContext } from 'vitest';
import { sleep } from '../../../lib/async/wait.ts';
import { describeFinding } from '../../../model/traffic/finding-text.ts';
import { TRAFFIC_PREFIX } from '../../../model/traffic/prefix.ts';
import { type Finding, parseTrafficRecord } from '../../../model/traffic/records.ts';
import { findBlockAfter, readPage } from '../../docs/pages.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';
import { enableTokens } from '../../support/tokens.ts';
import { Balancer, until } from './balancer.ts';
import { type Build, selectBuilds } from './builds.ts';

const TEMP_PATHS = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);

async function open({ proxy, program }: Build, context: TestContext): Promise<Balancer> {
  if (program === undefined) context.skip();
  const balancer = new Balancer(proxy, program, 'lb');
  context.onTestFinished(() => balancer.close());
  await balancer.open();
  return balancer;
}

async function listen(handler: RequestListener, context: TestContext): Promise<number> {
  const server = createServer(handler).listen(0, '127.0.0.1');
  context.onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Sends one request after another until the test ends. */
function repeat(send: () => Promise<unknown>, context: TestContext): void {
  const stop = new AbortController();
  context.onTestFinished(() => stop.abort());
  void (async () => {
    for (; !stop.signal.aborted; await sleep(25)) await send().catch(() => {});
  })();
}

function run(program: string, args: readonly string[], context: TestContext): void {
  const child = spawn(program, args, { stdio: 'ignore' });
  context.onTestFinished(async () => {
    if (child.kill()) await once(child, 'exit');
  });
}

/** By service and instance. */
async function readFindings({ client }: Balancer): Promise<Record<string, Finding & { revision: number }>> {
  const { kvs } = await client.getPrefix(TRAFFIC_PREFIX);
  const entries = kvs.flatMap(({ key, value, mod_revision: revision }) => {
    const record = parseTrafficRecord(key, Buffer.from(value).toString());
    return record?.kind === 'finding'
      ? [[`${record.service}/${record.finding.instance ?? ''}`, { ...record.finding, revision }]]
      : [];
  });
  return Object.fromEntries(entries);
}

/** Keyed by service. */
async function readCounted({ client }: Balancer): Promise<Record<string, unknown>> {
  const { kvs } = await client.getPrefix(TRAFFIC_PREFIX);
  const records = kvs.map(({ key, value }) => parseTrafficRecord(key, Buffer.from(value).toString()));
  return Object.fromEntries(
    records.flatMap((each) => (each?.kind === 'routes' ? [[each.service, each.isCounted]] : [])),
  );
}

/** A snippet that rejects /denied itself, and /sso through an authentication service if the proxy can ask one. */
const formatGate = (proxy: Build['proxy'], ssoPort: number): string =>
  ({
    haproxy: 'http-request deny deny_status 401 if { path /denied /sso }',
    nginx: `if ($uri = /denied) { return 401; }
auth_request /_sso;
location = /_sso { internal; if ($request_uri != /sso) { return 204; } proxy_pass http://127.0.0.1:${ssoPort}; }`,
    caddy: `respond /denied 401\nforward_auth /sso 127.0.0.1:${ssoPort} {\nuri /verify\n}`,
  })[proxy];

const builds = selectBuilds(['haproxy', 'nginx', 'caddy', 'caddy-newest']);
const only = (...proxies: Build['proxy'][]) => builds.filter(([, { proxy }]) => proxies.includes(proxy));

describe.for(builds)('real requests through %s', { concurrent: true }, ([, build]) => {
  it('single out the instances and routes that fail, until they recover', async (context) => {
    const balancer = await open(build, context);
    let [isBroken, count, canceled, cancellation] = [true, 0, 0, new AbortController()];
    const behaviors: Record<string, RequestListener> = {
      'shop/errors': (_, response) => response.writeHead(isBroken && ++count % 2 === 0 ? 500 : 200).end('{}'),
      'api/drops': (request, response) => (isBroken ? request.socket.destroy() : response.end('{}')),
      'feed/cut': (request, response) =>
        isBroken
          ? response.writeHead(200, { 'content-length': 1_000 }).write('{', () => request.socket.end())
          : response.end('{}'),
      'wait/hangs': (_, response) => isBroken || response.end('{}'),
      'docs/missing': (_, response) => response.writeHead(404).end(),
      'left/1': (_, response) => {
        canceled++;
        cancellation.abort();
        setTimeout(() => response.end('{}'), 100);
      },
      'blog/1': (_, response) => response.writeHead(isBroken ? 503 : 200).end('{}'),
    };
    for (const [key, handler] of Object.entries(behaviors))
      await balancer.register(key, [`${key.split('/')[0]}.test${key === 'blog/1' ? ':sticky' : ''}`], {
        port: await listen(handler, context),
      });
    for (const name of ['shop', 'api', 'docs', 'feed', 'wait'])
      await balancer.register(`${name}/good`, [`${name}.test`]);
    // With only two instances, these routes would fail half of their requests, which is the threshold for a finding.
    for (const name of ['api', 'wait'])
      await balancer.register(`${name}/other`, [`${name}.test`], { port: await balancer.listen(name) });
    await balancer.register('idle/1', ['idle.test'], { port: await freePort() });
    await balancer.register('cart/gone', ['cart.test/api'], { port: await freePort() });
    await balancer.register('cart/good', ['cart.test/api']);
    await balancer.register('slow/1', ['slow.test:timeout=1s'], { port: await listen(() => {}, context) });
    const ssoPort = await listen((_, response) => response.writeHead(401).end(), context);
    await balancer.writeInclude('snippets/gate', formatGate(build.proxy, ssoPort));
    await balancer.register('wiki/1', ['wiki.test:use=gate'], { port: await listen(behaviors['blog/1']!, context) });
    const listenPort = await freePort();
    await balancer.start([`--listen=127.0.0.1:${listenPort}`, `--confdir=${balancer.confDir}`]);
    repeat(async () => {
      for (const path of ['/denied', '/sso', '/']) await balancer.ask('wiki.test', path);
    }, context);
    repeat(() => balancer.ask('cart.test', '/api'), context);
    for (const name of ['shop', 'api', 'docs', 'blog', 'slow']) repeat(() => balancer.ask(`${name}.test`), context);
    const giveUp = () => balancer.ask('wait.test', '/', { signal: AbortSignal.timeout(6_000) }).catch(() => {});
    if (build.proxy === 'haproxy') repeat(() => balancer.ask('feed.test'), context);
    else repeat(() => Promise.race([giveUp(), sleep(100)]), context);
    repeat(() => {
      cancellation = new AbortController();
      return balancer.ask('left.test', '/', { signal: cancellation.signal });
    }, context);

    const expected: Record<string, RegExp> = {
      'api/drops': /^drops at 127.0.0.1:\d+ failed 100% .*dropped.*other instances failed 0%$/,
      'blog/': /^100% of the requests failed \(\d+ of \d+, mostly 5xx responses\)$/,
      'shop/errors': /^errors at 127.0.0.1:\d+ failed [45]\d% of its requests/,
      'slow/': /^100% of the requests failed .*mostly dropped or timed-out responses/,
      'wiki/': /^100% of the requests failed .*mostly 5xx responses/,
      // Only HAProxy checks the instances itself, and Caddy does not report the attempts that it has retried.
      ...(build.proxy === 'haproxy' && {
        'idle/': /^the proxy cannot connect to any instance/,
        'cart/gone': /connect/,
        // A response whose header and break fall in different ticks also counts as one success.
        'feed/cut': /^cut at .* failed (?:[6-9]\d|100)% .*dropped/,
      }),
      ...(build.proxy !== 'haproxy' && { 'wait/hangs': /^hangs at .* failed 100% .*timed-out/ }),
      ...(build.proxy === 'nginx' && { 'cart/gone': /^gone at .* failed 100% .*mostly failed connections/ }),
    };
    const findings = await until(async () => {
      const all = await readFindings(balancer);
      expect(Object.keys(all).sort()).toEqual(Object.keys(expected).sort());
      expect(canceled).toBeGreaterThan(20);
      return all;
    }, 250);
    for (const [key, pattern] of Object.entries(expected)) expect(describeFinding(findings[key]!)).toMatch(pattern);
    expect(Object.keys(findings).filter((key) => findings[key]!.isSticky)).toEqual(['blog/']);
    expect(findings['blog/']!.endpoints).toHaveLength(1);
    expect(await readCounted(balancer)).toMatchObject({ shop: true, blog: false });
    const metrics = await (await fetch(`http://127.0.0.1:${listenPort}/metrics`)).text();
    expect(metrics).toMatch(/^roster_confd_route_responses_total{service="docs",route="docs.test",class="4xx"} \d/m);
    expect(metrics).toMatch(/^roster_confd_instance_failures_total{service="shop",id="errors"} \d/m);
    expect(metrics).toContain(`roster_confd_traffic_findings{kind="route"} ${'idle/' in expected ? 4 : 3}`);
    const readWiki = (name: string, labels = ''): number =>
      Number(new RegExp(`_${name}_total{service="wiki",route="wiki.test"${labels}} (\\d+)`).exec(metrics)?.[1]);
    expect(readWiki('route_responses', ',class="4xx"')).toBeGreaterThan(0);
    expect(readWiki('route_judged_responses')).toBe(readWiki('route_responses', ',class="5xx"'));
    const seconds = /^roster_confd_route_response_seconds_total{service="slow",route="slow.test"} [1-9]/m;
    expect(seconds.test(metrics)).toBe(build.proxy !== 'haproxy');
    const slow = (name: string, labels = ''): number =>
      Number(metrics.split(`_duration_seconds_${name}{service="slow",route="slow.test"${labels}} `)[1]?.split('\n')[0]);
    if (build.proxy === 'haproxy') expect(slow('count')).toBeNaN();
    else expect([slow('bucket', ',le="0.5"'), slow('bucket', ',le="+Inf"') > 0]).toEqual([0, true]);
    expect(metrics).not.toMatch(/failures_total{service="(?:docs|left)"|service="left".*5xx/);

    // A reload resets HAProxy's counters, and must neither end nor rewrite a finding that rests on requests.
    for (const key of ['idle/1', 'cart/gone']) await balancer.client.delete(`/catalog/${key}`);
    await balancer.register('new/1', ['new.test']);
    await balancer.applied();
    await until(
      async () =>
        expect(await readFindings(balancer)).toEqual({ ...findings, 'idle/': undefined, 'cart/gone': undefined }),
      250,
    );
    isBroken = false;
    // A new registration discards the instance's counts.
    await balancer.register('slow/1', ['slow.test']);
    await until(async () => expect(await readFindings(balancer)).toEqual({}), 250);
  });
});

describe.for(only('nginx', 'haproxy', 'caddy'))('the rates of %s', { concurrent: true }, ([, build]) => {
  it('are written only on demand, and leave nothing behind', async (context) => {
    const balancer = await open(build, context);
    const port = await listen((_request, response) => void response.writeHead(500).end(), context);
    await balancer.register('shop/1', ['shop.test:timeout=30s']);
    await balancer.register('blog/1', ['blog.test'], { port });
    await balancer.register('idle/1', ['idle.test']);
    await balancer.start();
    for (const name of ['shop', 'blog']) repeat(() => balancer.ask(`${name}.test`), context);
    const isTimed = build.proxy !== 'haproxy';
    const latency = isTimed ? expect.any(Number) : null;
    const busy = {
      requestsPerSecond: expect.toSatisfy((rate) => rate > 0),
      p50Ms: latency,
      p99Ms: latency,
      missing: [],
    };
    await until(async () => {
      const routes = JSON.parse(await balancer.ctl('route', 'list', '--traffic', '-w', 'json')) as {
        traffic: object;
      }[];
      expect(routes.map(({ traffic }) => traffic)).toEqual([
        { ...busy, errorRatio: 1 },
        { requestsPerSecond: isTimed ? null : 0, errorRatio: null, p50Ms: null, p99Ms: null, missing: [] },
        { ...busy, errorRatio: 0 },
      ]);
    }, 500);
    const { kvs } = await balancer.client.getPrefix('/_roster/traffic//');
    expect(kvs.filter(({ key }) => /queries|answers/.test(key))).toEqual([]);
  });
});

describe.for(only('nginx', 'caddy'))('real requests through %s', { concurrent: true }, ([, build]) => {
  it('are counted without the access log, and do not depend on the renderer', async (context) => {
    const balancer = await open(build, context);
    const listenPort = await freePort();
    await balancer.register('shop/1', ['shop.test']);
    await balancer.start(['--no-access-log', `--listen=127.0.0.1:${listenPort}`]);
    const readCount = async (status: string): Promise<number> => {
      const metrics = await (await fetch(`http://127.0.0.1:${listenPort}/metrics`)).text();
      return Number(new RegExp(`route="shop.test",class="${status}"} (\\d+)`).exec(metrics)?.[1] ?? 0);
    };
    const ask = () => balancer.ask('shop.test', '/private', { headers: { 'x-token': 'private' } });
    const countAnother = async (): Promise<void> => {
      const before = await readCount('2xx');
      await until(async () => expect(await ask().then(() => readCount('2xx'))).toBeGreaterThan(before), 250);
    };
    await countAnother();
    const path = /"([^"]*\/counts)"/.exec(await balancer.readFile())![1]!;
    expect(readFileSync(path, 'utf8')).not.toMatch(/private|remote|x-token/i);

    const renderer = balancer.renderer!;
    const frozenAtMs = performance.now();
    renderer.kill('SIGSTOP');
    try {
      for (let n = 0; n < 500; n++) expect(await ask()).toBe('shop');
      await until(() => expect(performance.now() - frozenAtMs).toBeGreaterThan(5_000));
      if (build.proxy === 'nginx') {
        // This is what happens to the leases within 20 s.
        const directory = dirname(path);
        for (const name of readdirSync(directory)) if (name.startsWith('counts.')) rmSync(join(directory, name));
        const { size } = statSync(path);
        for (let n = 0; n < 2_000; n++) await ask();
        // A full buffer would have been written by now.
        expect(statSync(path).size - size).toBeLessThan(32_000);
      }
    } finally {
      renderer.kill('SIGCONT');
    }
    await countAnother();
    expect(await readCount('2xx')).toBeLessThan(500);
    expect(balancer.log).not.toMatch(/private|\[(?:alert|crit|warn)\]|cannot count/);
  });
});

describe.for(only('haproxy'))('real requests through %s', { concurrent: true }, ([, build]) => {
  it('and the states of routes are visible to the team that owns them, and to no other', async (context) => {
    const balancer = await open(build, context);
    await balancer.register('rival/1', ['taken.test', 'rival.test'], { port: await freePort() });
    await balancer.register('shop/1', ['shop.test', 'taken.test']);
    await balancer.register('shop/2', ['broken.test'], { port: await freePort() });
    const cluster = await enableTokens(balancer.store.endpoint);
    const createToken = (flags: string) => cluster.succeed(`token create ${flags}`);
    balancer.environment = { ROSTER_TOKEN: await createToken('lb --preset load-balancer') };
    balancer.launch([]);
    const env = { ROSTER_TOKEN: await createToken('team --preset viewer --service shop') };

    const { stdout } = await until(async () => {
      const result = await cluster.ctl('route list', { env });
      expect(result.stdout).toMatch(
        /^broken.test +shop +1\/1 +failing.*\nshop.test +shop +1\/1 +active; certificate missing\ntaken.test .*conflict$/m,
      );
      return result;
    }, 500);
    const failing = await cluster.ctl('failing', { env });
    expect(failing.stdout).toMatch(
      /requests for "broken.test" to shop on lb since .*\n +the proxy cannot connect.*\n +check/,
    );
    expect(stdout + failing.stdout).not.toContain('rival');
    await until(async () => expect((await cluster.asRoot('failing rival')).stdout).toContain('requests for'), 500);

    const denied = await cluster.ctl('route list --traffic', { env });
    expect([denied.code, denied.stderr]).toEqual([0, expect.stringContaining('requires write permission')]);
    expect(denied.stdout).toMatch(/^shop.test +shop +1\/1 +\? +\? /m);
    await until(async () => {
      expect((await cluster.asRoot('route list --traffic shop')).stdout).toMatch(/^shop.test +shop +1\/1 +0 +- /m);
    }, 500);
    expect((await cluster.ctl('route list shop.test/', { env })).stderr).toContain('some services cannot be read');

    const key = `${TRAFFIC_PREFIX}rival/finding/x`;
    expect((await cluster.ctl(`get --prefix ${TRAFFIC_PREFIX}rival/`, { env })).code).toBe(1);
    for (const preset of ['publisher', 'agent', 'renderer', 'application']) {
      const ROSTER_TOKEN = await createToken(`${preset} --preset ${preset} --prefix /app/`);
      expect((await cluster.ctl(`put ${key} {}`, { env: { ROSTER_TOKEN } })).code, preset).toBe(1);
    }
  });
});

describe.for(only('haproxy', 'nginx'))('real requests through %s', { concurrent: true }, ([, build]) => {
  it("are counted for the manual's hand-written template", async (context) => {
    const balancer = await open(build, context);
    const { directory, confDir, httpPort, store } = balancer;
    const { proxy, program } = build;
    const read = (language: string): string =>
      findBlockAfter(readPage('docs/load-balancing.md'), proxy === 'nginx' ? 'nginx' : 'HAProxy', language)
        .replace(/\/(?:etc|run|var\/log)\/(?:nginx|haproxy)\//g, `${directory}/`)
        .replace(/(listen |bind :)80/, (_, start: string) => `${start.split(' ')[0]} 127.0.0.1:${httpPort}`)
        .replace('http {', `http { ${TEMP_PATHS.join(' ')}`)
        .replace(/^(?:check_cmd|reload_\w+|confirm_reload) = .*\n/gm, '');
    // nginx's workers drop their privileges.
    await chmod(directory, 0o711);
    for (const name of ['templates', 'conf.d']) await mkdir(join(confDir, name), { recursive: true });
    await writeFile(join(confDir, `templates/${proxy}.tmpl`), read('go'));
    await writeFile(join(confDir, 'conf.d/proxy.toml'), `${read('toml')}\nreload_cmd = "true"\n`);
    const fields = { tags: ['blue'], attrs: { zone: 'a' } };
    // With only one of these, the route would fail half of its requests, which is the threshold for a finding.
    for (const key of ['web/good', 'web/other'])
      await balancer.register(key, [], { ...fields, port: await listen((_, reply) => reply.end('{}'), context) });
    const port = await listen((_, response) => response.writeHead(500).end(), context);
    await balancer.register('web/bad', [], { ...fields, port });
    const flags = [`--node=${store.endpoint}`, `--confdir=${confDir}`, `--state-dir=${join(directory, 'state')}`];
    run(process.execPath, [rosterMain, 'confd', '--watch', '--publish', ...flags], context);
    const dest = join(directory, proxy === 'nginx' ? 'nginx.conf' : 'haproxy.cfg');
    await until(() => expect(existsSync(dest)).toBe(true));
    // conda-forge's build defaults to a group that Debian lacks.
    const settings = `daemon off; user nobody nogroup; pid ${directory}/pid; error_log stderr;`;
    run(program!, proxy === 'nginx' ? ['-p', directory, '-g', settings, '-c', dest] : ['-db', '-f', dest], context);
    repeat(() => balancer.ask('shop.test'), context);

    const expected = { 'web/bad': expect.objectContaining({ route: 'web', cause: 'status' }) };
    await until(async () => expect(await readFindings(balancer)).toEqual(expected), 250);
    expect(await readCounted(balancer)).toEqual({ web: true });
  });
});

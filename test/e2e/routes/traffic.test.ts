import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, type TestContext } from 'vitest';
import { sleep } from '../../../lib/host/wait.ts';
import { describeFinding } from '../../../model/traffic/finding-text.ts';
import { type Finding, parseTrafficRecord, TRAFFIC_PREFIX } from '../../../model/traffic/records.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';
import { enableTokens } from '../../support/tokens.ts';
import { Balancer, until } from './balancer.ts';
import { type Build, selectBuilds } from './builds.ts';

async function open({ program }: Build, context: TestContext): Promise<Balancer> {
  if (program === undefined) context.skip();
  const balancer = new Balancer('haproxy', program, 'lb');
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
    const record = parseTrafficRecord(key, Buffer.from(value).toString())!;
    return record.kind === 'finding'
      ? [[`${record.service}/${record.finding.instance ?? ''}`, { ...record.finding, revision }]]
      : [];
  });
  return Object.fromEntries(entries);
}

const builds = selectBuilds(['haproxy']).filter(([, { proxy }]) => proxy === 'haproxy');

describe.concurrent.for(builds)('real requests through %s', ([, build]) => {
  it('single out the instances and routes that fail, until they recover', async (context) => {
    const balancer = await open(build, context);
    let [isBroken, count, canceled, cancellation] = [true, 0, 0, new AbortController()];
    const behaviors: Record<string, RequestListener> = {
      'shop/errors': (_, response) => response.writeHead(isBroken && ++count % 2 === 0 ? 500 : 200).end('{}'),
      'api/drops': (request, response) => (isBroken ? request.socket.destroy() : response.end('{}')),
      'docs/missing': (_, response) => response.writeHead(404).end(),
      'left/1': (_, response) => {
        canceled++;
        cancellation.abort();
        setTimeout(() => response.end('{}'), 100);
      },
      'blog/1': (_, response) => response.writeHead(isBroken ? 503 : 200).end('{}'),
    };
    for (const [key, handler] of Object.entries(behaviors))
      await balancer.register(key, [`${key.split('/')[0]}.test`], { port: await listen(handler, context) });
    for (const name of ['shop', 'api', 'docs']) await balancer.register(`${name}/good`, [`${name}.test`]);
    await balancer.register('api/other', ['api.test'], { port: await balancer.listen('api') });
    await balancer.register('idle/1', ['idle.test'], { port: await freePort() });
    await balancer.register('slow/1', ['slow.test:timeout=1s'], { port: await listen(() => {}, context) });
    const listenPort = await freePort();
    await balancer.start([`--listen=127.0.0.1:${listenPort}`]);
    for (const name of ['shop', 'api', 'docs', 'blog', 'slow']) repeat(() => balancer.ask(`${name}.test`), context);
    repeat(() => {
      cancellation = new AbortController();
      return balancer.ask('left.test', '/', { signal: cancellation.signal });
    }, context);

    const findings = await until(async () => {
      const all = await readFindings(balancer);
      expect(Object.keys(all).sort()).toEqual(['api/drops', 'blog/', 'idle/', 'shop/errors', 'slow/']);
      expect(canceled).toBeGreaterThan(20);
      return all;
    }, 250);
    expect(
      Object.keys(findings)
        .sort()
        .map((key) => describeFinding(findings[key]!)),
    ).toEqual([
      expect.stringMatching(/^drops at 127.0.0.1:\d+ failed 100% .*dropped.*other instances failed 0%$/),
      expect.stringMatching(/^100% of the requests failed \(\d+ of \d+, mostly 5xx responses\)$/),
      expect.stringMatching(/^the proxy cannot connect to any instance/),
      expect.stringMatching(/^errors at 127.0.0.1:\d+ failed [45]\d% of its requests/),
      expect.stringMatching(/^100% of the requests failed .*mostly dropped or timed-out responses/),
    ]);
    const metrics = await (await fetch(`http://127.0.0.1:${listenPort}/metrics`)).text();
    expect(metrics).toMatch(/^roster_confd_route_responses_total{service="docs",route="docs.test",class="4xx"} \d/m);
    expect(metrics).toMatch(/^roster_confd_instance_failures_total{service="shop",id="errors"} \d/m);
    expect(metrics).toContain('roster_confd_traffic_findings{kind="route"} 3');
    expect(metrics).not.toMatch(/failures_total{service="(?:docs|left)"|service="left".*5xx/);

    // A reload resets HAProxy's counters, and must neither end nor rewrite a finding that rests on requests.
    await balancer.client.delete('/catalog/idle/1');
    await balancer.register('new/1', ['new.test']);
    await balancer.applied();
    await until(async () => expect(await readFindings(balancer)).toEqual({ ...findings, 'idle/': undefined }), 250);
    isBroken = false;
    // A new registration discards the instance's counts.
    await balancer.register('slow/1', ['slow.test']);
    await until(async () => expect(await readFindings(balancer)).toEqual({}), 250);
  });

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
        /^broken.test +shop +1\/1 +failing\nshop.test +shop +1\/1 +active\ntaken.test .*conflict$/m,
      );
      return result;
    }, 500);
    const failing = await cluster.ctl('failing', { env });
    expect(failing.stdout).toMatch(
      /requests for "broken.test" to shop on lb since .*\n +the proxy cannot connect.*\n +check/,
    );
    expect(stdout + failing.stdout).not.toContain('rival');
    await until(async () => expect(await cluster.asRoot('failing rival')).toMatchObject({ code: 1 }), 500);

    const key = `${TRAFFIC_PREFIX}rival/finding/x`;
    expect((await cluster.ctl(`get --prefix ${TRAFFIC_PREFIX}rival/`, { env })).code).toBe(1);
    for (const preset of ['publisher', 'agent', 'renderer', 'application']) {
      const ROSTER_TOKEN = await createToken(`${preset} --preset ${preset} --prefix /app/`);
      expect((await cluster.ctl(`put ${key} {}`, { env: { ROSTER_TOKEN } })).code, preset).toBe(1);
    }
  });

  it('are counted for a hand-written template', async (context) => {
    const balancer = await open(build, context);
    const { directory, confDir, httpPort, store } = balancer;
    const [dest, socket] = [join(directory, 'haproxy.cfg'), join(directory, 'admin.sock')];
    const template = `global
  stats socket ${socket} level admin
defaults
  mode http
  timeout connect 1m
  timeout client 1m
  timeout server 1m
listen pool
  bind 127.0.0.1:${httpPort}
{{- range service "shop"}}
  server {{.ID}} {{.IP}}:{{.Port}}
{{- end}}
`;
    const resource = `[template]\nsrc = "pool.tmpl"\ndest = "${dest}"\nreload_cmd = "true"\nhaproxy_socket = "${socket}"\n`;
    for (const name of ['templates', 'conf.d']) await mkdir(join(confDir, name), { recursive: true });
    await writeFile(join(confDir, 'templates/pool.tmpl'), template);
    await writeFile(join(confDir, 'conf.d/pool.toml'), resource);
    await balancer.register('shop/good', []);
    await balancer.register('shop/bad', [], {
      port: await listen((_, response) => response.writeHead(500).end(), context),
    });
    const flags = [`--node=${store.endpoint}`, `--confdir=${confDir}`, `--state-dir=${join(directory, 'state')}`];
    run(process.execPath, [rosterMain, 'confd', '--watch', '--publish', ...flags], context);
    await until(() => expect(existsSync(dest)).toBe(true));
    run(build.program!, ['-db', '-f', dest], context);
    repeat(() => balancer.ask('shop.test'), context);

    const expected = { 'shop/bad': expect.objectContaining({ route: 'pool', cause: 'status' }) };
    await until(async () => expect(await readFindings(balancer)).toEqual(expected), 250);
  });
});

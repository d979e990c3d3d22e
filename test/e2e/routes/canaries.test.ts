/** Canary analyses through real proxies. test/model/traffic/analysis.test.ts measures the decisions themselves. */
import { Agent } from 'node:http';
import { afterAll, beforeAll, describe, it, type TestContext } from 'vitest';
import { AnalysisRun } from '../../../client/analysis/analysis-run.ts';
import { Client } from '../../../client/etcd/client.ts';
import { formatAnalysisKey } from '../../../model/traffic/analysis-records.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { findPeer } from '../../support/peers.ts';
import { rosterctlMain } from '../../support/roster.ts';
import { SOAK_ONLY } from '../../support/tier.ts';
import { CTL_TIMEOUT_FLAGS } from '../../support/timeouts.ts';
import { Balancer, until } from './balancer.ts';
import { isBefore, selectBuilds } from './builds.ts';
import { CanaryRig, type CookieJar, createBuild } from './canary-rig.ts';

const canRun = findPeer('haproxy') !== undefined && findPeer('nginx') !== undefined;
/** The requests are drawn at random, so the promise of 20 is missed about once in a thousand runs. */
const COST_MAX = 30;

describe.skipIf(!canRun)('a canary analysis', () => {
  let store: EmbeddedStore;
  const balancers = [new Balancer('haproxy'), new Balancer('nginx')];
  const createRig = ({ onTestFinished }: TestContext, service: string, selected = balancers, options = '') => {
    const rig = new CanaryRig(service, selected, options);
    onTestFinished(() => rig.close());
    return rig;
  };

  beforeAll(async () => {
    store = await startEmbedded();
    for (const balancer of balancers) await balancer.open(store);
    // A block with its own header inherits none.
    await balancers[1]!.writeInclude('pages.localhost', 'add_header X-Frame-Options DENY;');
    await Promise.all(balancers.map((balancer) => balancer.start(['--confdir', balancer.confDir])));
  });
  afterAll(async () => {
    for (const balancer of balancers) await balancer.close();
    await store?.stop();
  });

  it.concurrent('rejects a build that answers 500 after a few requests, and records the verdict', async (context) => {
    const { expect } = context;
    const rig = createRig(context, 'failing', balancers, '/shop:strip');
    await rig.addBaseline();
    await rig.load(40);
    const run = await rig.analyze((_, response) => response.writeHead(500).end());
    expect(await run.verdict).toMatchObject({ reason: 'failing', cause: 'status' });
    expect(rig.failures).toBeLessThanOrEqual(COST_MAX);
    await run.close();
    expect(await rig.listKeys()).toEqual([]);
    expect(await balancers[0]!.ctl('events', 'failing')).toMatch(
      /Rejected the new instances of failing\s.*failed 100%/s,
    );
  });

  it.concurrent.for([0, 1])('rejects a build whose requests hang behind proxy %i', async (index, context) => {
    const rig = createRig(context, `hanging${index}`, [balancers[index]!]);
    await rig.addBaseline();
    await rig.load(10);
    const run = await rig.analyze(() => {});
    context.expect(await run.verdict).toMatchObject({ reason: 'hanging' });
  });

  it.concurrent('rejects a build that never finishes its responses', async (context) => {
    const rig = createRig(context, 'unfinished', [balancers[0]!]);
    await rig.addBaseline();
    await rig.load(20);
    const run = await rig.analyze((_, response) => response.writeHead(200).write('.'));
    context.expect(await run.verdict).toMatchObject({ reason: 'hanging' });
  });

  it.concurrent('rejects such a build behind nginx although its clients give up', async (context) => {
    const rig = createRig(context, 'impatient', [balancers[1]!]);
    await rig.addBaseline();
    await rig.load(20);
    rig.patienceMs = 2_000;
    const run = await rig.analyze((_, response) => response.writeHead(200).write('.'));
    context.expect(await run.verdict).toMatchObject({ reason: 'failing', cause: 'response' });
  });

  it.concurrent('changes no request’s route', async (context) => {
    const { expect } = context;
    const [rig, neighbor] = [
      createRig(context, 'route1', balancers, '/z'),
      createRig(context, 'route2', balancers, '/a'),
    ];
    await Promise.all([rig.addBaseline(), neighbor.addBaseline()]);
    await Promise.all([rig.load(10), neighbor.load(5)]);
    await rig.analyze(createBuild('new'));
    await until(() => expect(rig.answers.filter(({ body }) => body === 'new').length).toBeGreaterThan(10));
    expect([rig.answers, neighbor.answers].flat().filter(({ status }) => status === 404)).toEqual([]);
  });

  it.concurrent('keeps a browser with the build of its page, but not one that meets errors', async (context) => {
    const { expect } = context;
    const rig = createRig(context, 'pages', balancers, ':timeout=90s');
    await rig.addBaseline();
    const browsers = Array.from({ length: 200 }, (): CookieJar => new Map());
    const [builds, stubborn] = [new Set<string>(), new Map()];
    let turn = 0;
    await rig.load(15, async () => {
      const jar = browsers[turn++ % browsers.length];
      const asset = await rig.send((await rig.send('/', jar)).body, jar);
      rig.answers.push(asset);
      if (asset.status === 200) builds.add(asset.body);
      if (turn % 3 === 0) await rig.send(stubborn.size === 0 ? '/' : '/broken', stubborn);
      if (turn % 3 === 1) await rig.send('/broken', stubborn);
    });
    const run = await rig.analyze(createBuild('new'));
    expect((await run.verdict).reason).toMatch(/^(passed|too-few-requests)$/);
    expect(rig.answers.filter(({ status }) => status !== 200)).toEqual([]);
    expect(builds).toEqual(new Set(['old', 'new']));
  });

  it.concurrent('lets the canaries serve if the baseline dies, and ends', async (context) => {
    const { expect } = context;
    const rig = createRig(context, 'orphaned');
    await rig.addBaseline();
    await rig.load(20);
    const run = await rig.analyze(createBuild('new'));
    await until(() => expect(rig.answers.map(({ body }) => body)).toContain('new'));
    rig.kill('old');
    await until(() => expect(rig.answers.slice(-20)).toEqual(Array(20).fill({ status: 200, body: 'new' })));
    await rig.client.delete('/catalog/orphaned/old', { prefix: true });
    expect((await run.verdict).reason).toMatch(/^baseline-/);
  });

  it.concurrent('restores the weights if its owner dies', async (context) => {
    const { expect } = context;
    const rig = createRig(context, 'abandoned');
    await rig.addBaseline();
    await rig.load(20);
    const client = new Client({ endpoints: [store.endpoint] });
    const run = new AnalysisRun(client, { service: 'abandoned', restarts: false });
    expect(await run.confirmed).toBeUndefined();
    expect(await new AnalysisRun(rig.client, { service: 'abandoned', restarts: false }).verdict).toMatchObject({
      reason: 'busy',
    });
    await rig.add('new', createBuild('new'));
    client.close();
    await until(() => expect(rig.answers.slice(-60).filter(({ body }) => body === 'new').length).toBeGreaterThan(20));
    expect(await rig.listKeys()).toEqual([]);
    await run.close();
  });

  it.concurrent('does not delay an idle service, or judge a sticky route', async (context) => {
    const { expect } = context;
    const [idle, sticky] = [createRig(context, 'idle'), createRig(context, 'sticky', balancers, ':sticky')];
    await Promise.all([idle.addBaseline(), sticky.addBaseline()]);
    await sticky.load(5);
    await expect(idle.analyze(createBuild('new'))).rejects.toThrow('at once: idle');
    await expect(sticky.analyze(createBuild('new'))).rejects.toThrow('at once: idle');
  });

  it.for([100, 2_000])(
    'rejects a build that answers 500 at %i requests per second',
    SOAK_ONLY,
    async (rate, context) => {
      const rig = createRig(context, `busy${rate}`);
      await rig.addBaseline();
      rig.agent = new Agent({ keepAlive: true, maxSockets: 50 });
      await rig.load(rate);
      const run = await rig.analyze((_, response) => response.writeHead(500).end());
      context.expect((await run.verdict).reason).toBe('failing');
      console.info(`${rate} requests per second: ${rig.failures} failed of ${rig.answers.length}`);
      context.expect(rig.failures).toBeLessThanOrEqual(rate > 100 ? 50 : COST_MAX);
    },
  );

  it.concurrent(
    'rejects a build that fails a fifth of its requests, over background errors',
    SOAK_ONLY,
    async (context) => {
      const rig = createRig(context, 'flaky');
      let extra = 0;
      await rig.addBaseline((_, response) => response.writeHead(Math.random() < 0.01 ? 500 : 200).end());
      await rig.load(100);
      const run = await rig.analyze((_, response) => {
        const draw = Math.random();
        extra += Number(draw < 0.2);
        response.writeHead(draw < 0.21 ? 500 : 200).end();
      });
      context.expect((await run.verdict).reason).toBe('failing');
      console.info(`a fifth: ${extra} extra failures`);
      context.expect(extra).toBeLessThanOrEqual(50);
    },
  );

  it('accepts a build whose requests take 25 s', { ...SOAK_ONLY, timeout: 300_000 }, async (context) => {
    const rig = createRig(context, 'slow');
    const answerSlowly = (_: unknown, response: { end(): void }) => void setTimeout(() => response.end(), 25_000);
    await rig.addBaseline(answerSlowly);
    await rig.load(100);
    const startMs = performance.now();
    const { reason } = await (await rig.analyze(answerSlowly)).verdict;
    console.info(`slow requests: ${reason} after ${Math.round((performance.now() - startMs) / 1_000)} s`);
    context.expect([reason, rig.failures]).toEqual(['passed', 0]);
  });
});

describe.each(selectBuilds(['haproxy', 'nginx']).filter(([, { proxy }]) => proxy !== 'caddy'))('%s', (_, build) => {
  it.skipIf(build.program === undefined).concurrent(
    'pins a browser to the canaries until they fail it, and HAProxy needs no reload for that',
    async ({ expect, onTestFinished }) => {
      const balancer = new Balancer(build.proxy, build.program);
      await balancer.open();
      const rig = new CanaryRig('web', [balancer]);
      onTestFinished(() => rig.close().finally(() => balancer.close()));
      balancer.launch(['--proxy-log-format=json']);
      await until(() => expect(balancer.readReport()).resolves.toBeDefined());
      await rig.addBaseline();
      await rig.load(20);
      balancer.log = '';
      const run = await rig.analyze(createBuild('new'));
      const jar: CookieJar = new Map([['session', '1']]);
      await until(async () => expect((await rig.send('/', jar)).body).toBe('/app.new.js'));
      expect(await rig.send('/app.new.js', jar)).toEqual({ status: 200, body: 'new' });
      expect(await rig.send('/app.old.js')).toEqual({ status: 200, body: 'old' });
      expect(await rig.send('/broken', jar)).toEqual({ status: 500, body: 'new' });
      expect([...jar.keys()]).toEqual(['session']);

      await run.close();
      await until(() => expect(rig.answers.slice(-20).filter(({ body }) => body === 'new').length).toBeGreaterThan(7));
      expect(rig.failures).toBe(0);
      if (!isBefore(build, 'haproxy', '2.6')) expect(balancer.log).not.toMatch(/needs a reload|back to a reload/);
    },
  );
});

it.skipIf(!canRun)(
  'a team with the agent preset analyzes its own service, and no other',
  async ({ expect, onTestFinished }) => {
    const balancer = new Balancer('nginx');
    await balancer.open();
    onTestFinished(() => balancer.close());
    const connection = ['--endpoints', balancer.store.endpoint, ...CTL_TIMEOUT_FLAGS];
    const ctl = (user: string, ...args: string[]) =>
      rosterctl([...connection, `--user=${user}:pw`, ...args], { env: { PATH: process.env.PATH! } });
    for (const line of ['root:pw', 'lb:pw --preset load-balancer', 'team:pw --preset agent --service own'])
      await balancer.ctl('user', 'add', ...line.split(' '));
    await balancer.start(['--username=lb', '--password=pw']);
    const rig = new CanaryRig('own', [balancer]);
    await rig.addBaseline();
    await rig.load(20);
    const [[key, value]] = (await rig.listen('new', (_, response) => response.writeHead(500).end())) as [
      [string, string],
    ];
    await balancer.ctl('auth', 'enable');
    onTestFinished(async () => {
      await ctl('root', 'auth', 'disable');
      await rig.close();
    });

    const register = [
      process.execPath,
      rosterctlMain,
      ...connection,
      '--user=team:pw',
      'put',
      `/catalog/${key}`,
      value,
    ];
    // No agent applies the drain, so the command waits for its whole timeout.
    const { code, stderr } = await ctl('team', '--command-timeout=15s', 'service', 'canary', 'own', '--', ...register);
    expect([code, stderr]).toEqual([1, expect.stringContaining('rejected "own": the new instances failed 100%')]);
    expect(stderr).not.toContain('Warning');
    expect((await ctl('team', 'put', formatAnalysisKey('other'), '{}')).stderr).toContain('permission denied');
  },
);

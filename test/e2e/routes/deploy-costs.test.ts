/** What a deploy costs in failed requests and in time: three containers behind HAProxy and nginx, at 100 requests per second. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { Agent } from 'node:http';
import { dirname } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { findDockerSkipReason, type RunningDocker, startDocker } from '../../support/docker.ts';
import { findPeer } from '../../support/peers.ts';
import { rosterMain } from '../../support/roster.ts';
import { TIER } from '../../support/tier.ts';
import { Balancer, until } from './balancer.ts';
import { CanaryRig, type CookieJar } from './canary-rig.ts';
import { ComposeProject } from './compose-project.ts';

const PEERS = ['dockerd', 'busybox', 'docker', 'docker-compose', 'haproxy', 'nginx'] as const;
const canRun = TIER === 'soak' && PEERS.every((peer) => findPeer(peer)) && findDockerSkipReason() === undefined;

interface Image {
  readonly errorRate?: number;
  /** Infinity if it never answers. */
  readonly delayMs?: number;
}

/** The image has no Node.js, so the containers borrow the host's. */
function describeContainer(build: string, { errorRate = 0, delayMs = 0 }: Image = {}): object {
  const program = `process.on('SIGTERM', () => process.exit());
    http.createServer(({ url }, response) => {
      if (url === '/health') return response.end();
      if (url === '/') return response.writeHead(200, { 'content-type': 'text/html' }).end('/app.${build}.js');
      if (url.endsWith('.js')) return response.writeHead(url === '/app.${build}.js' ? 200 : 404).end('${build}');
      const answer = () => response.writeHead(Math.random() < ${errorRate} ? 500 : 200).end('${build}');
      if (${delayMs} < Infinity) setTimeout(answer, ${delayMs});
    }).listen(8080);`;
  const mounts = ['/usr', '/lib', '/lib64', '/opt', dirname(process.execPath)].filter((path) => existsSync(path));
  return {
    command: [process.execPath, '-e', program],
    volumes: mounts.map((path) => `${path}:${path}:ro`),
    healthcheck: { test: '/bin/busybox wget -q -O - 127.0.0.1:8080/health', interval: '2s' },
    deploy: { replicas: 3 },
  };
}

const waitForStep = ({ stderr }: ChildProcess, step: string): Promise<void> =>
  new Promise((resolve) => stderr!.on('data', (text) => String(text).includes(step) && resolve()));

describe.skipIf(!canRun)('rosterctl deploy', { timeout: 400_000 }, () => {
  const balancers = [new Balancer('haproxy'), new Balancer('nginx')] as const;
  const [haproxy] = balancers;
  let engine: RunningDocker;
  let agent: ChildProcess;
  let services = 0;

  beforeAll(async () => {
    await haproxy.open();
    await balancers[1].open(haproxy.store);
    engine = await startDocker(findPeer('dockerd'), findPeer('busybox'));
    const flags = ['--endpoints', haproxy.store.endpoint, '--docker', engine.host, '--allow-loopback'];
    agent = spawn(process.execPath, [rosterMain, 'registrator', ...flags], { stdio: 'ignore' });
  });
  beforeEach(async () => {
    for (const balancer of balancers) if (balancer.renderer === undefined) await balancer.start();
  });
  afterAll(async () => {
    if (agent?.kill()) await once(agent, 'exit');
    await engine?.stop();
    for (const balancer of balancers.toReversed()) await balancer.close();
  });

  async function startService(image?: Image) {
    const service = `web${++services}`;
    const options = { service, plugin: findPeer('docker-compose')!, engine, endpoint: haproxy.store.endpoint };
    const project = await ComposeProject.create(options);
    const rig = new CanaryRig(service, balancers);
    onTestFinished(() => rig.close().finally(() => project.kill()));
    await project.deploy('old', [], describeContainer('old', image));
    const deploy = (next?: Image, ...flags: string[]) => project.deploy('new', flags, describeContainer('new', next));
    const countNewFailures = () => rig.answers.filter(({ status, body }) => status !== 200 && body !== 'old').length;
    return { project, rig, deploy, countNewFailures };
  }

  it.for([
    { rate: 100, before: 0, after: 1, limit: 20 },
    { rate: 2_000, before: 0, after: 1, limit: 50 },
    { rate: 100, before: 0.01, after: 0.21, limit: 50 },
  ])('rejects an error rate of $after at $rate requests per second', async ({ rate, before, after, limit }) => {
    const { project, rig, deploy, countNewFailures } = await startService({ errorRate: before });
    const old = await project.listContainers();
    if (rate > 100) rig.agent = new Agent({ keepAlive: true, maxSockets: 50 });
    await rig.load(rate);
    await expect(deploy({ errorRate: after })).rejects.toThrow('rejected');
    console.info(`${countNewFailures()} of ${rig.answers.length} failed`);
    expect(countNewFailures()).toBeLessThanOrEqual(limit);
    expect(await project.listContainers()).toEqual(old);
  });

  it('rejects an image whose requests hang', async () => {
    const { rig, deploy } = await startService();
    await rig.load(100);
    await expect(deploy({ delayMs: Number.POSITIVE_INFINITY })).rejects.toThrow('rejected');
  });

  it.for([
    { name: 'an idle service', rate: 0, delayMs: 0, limitMs: 2_000 },
    { name: 'requests of 25 s', rate: 100, delayMs: 25_000, limitMs: 90_000 },
  ])('fails no request and takes little longer with $name', async ({ rate, delayMs, limitMs }) => {
    const { project, rig } = await startService({ delayMs });
    if (rate > 0) await rig.load(rate);
    const time = async (build: string, ...flags: string[]): Promise<number> => {
      const startMs = performance.now();
      await project.deploy(build, flags, describeContainer(build, { delayMs }));
      return Math.round(performance.now() - startMs);
    };
    const [withMs, withoutMs] = [await time('new'), await time('newer', '--skip-analysis')];
    console.info(`${withMs} ms with the analysis, and ${withoutMs} ms without it`);
    expect(rig.failures).toBe(0);
    expect(withMs - withoutMs).toBeLessThanOrEqual(limitMs);
  });

  it('loses no more assets than a deploy without the analysis', async () => {
    const { project, rig, deploy } = await startService();
    const browsers = Array.from({ length: 200 }, (): CookieJar => new Map());
    let turn = 0;
    await rig.load(50, async () => {
      const jar = browsers[turn++ % browsers.length];
      rig.answers.push(await rig.send((await rig.send('/', jar)).body, jar));
    });
    expect(/^(?:Accepted|Did not judge).*/m.exec(await deploy())?.[0]).toMatch(/^Accepted/);
    const lost = rig.failures;
    await project.deploy('newer', ['--skip-analysis'], describeContainer('newer'));
    console.info(`${lost} assets lost with the analysis, and ${rig.failures - lost} without it`);
    expect(lost).toBeLessThanOrEqual(rig.failures - lost);
  });

  it('keeps the new containers if it fails after the store and the old ones have died', async () => {
    const { project, rig } = await startService();
    await rig.load(20);
    await project.define('new', describeContainer('new'));
    const running = project.startDeploy(['--timeout=10s', '--command-timeout=3s', '--dial-timeout=3s']);
    await waitForStep(running.child, 'Starting 3');
    await haproxy.stopStore();
    try {
      await project.kill('old');
      await expect(running).rejects.toThrow('Kept the new containers');
    } finally {
      await haproxy.startStore();
    }
    expect((await project.listVersions()).filter((each) => each === 'new running')).toHaveLength(3);
  });

  const victims = ['command', 'renderer', 'store', 'baseline'] as const;
  const steps = ['Starting 3', 'step 1 of 2', 'step 2 of 2'];
  it.for(victims.flatMap((victim) => steps.map((step) => ({ victim, step }))))(
    'restores the weights if the $victim is killed at $step',
    async ({ victim, step }) => {
      const { project, rig } = await startService();
      await rig.load(100);
      await project.define('new', describeContainer('new'));
      const running = project.startDeploy(['--timeout=30s']);
      const ended = running.catch(() => {});
      await waitForStep(running.child, step);
      // Nothing else could serve yet.
      if (step === steps[0]) await until(() => expect(rig.answers.map(({ body }) => body)).toContain('new'));
      if (victim === 'command') running.child.kill('SIGKILL');
      else if (victim === 'renderer') await haproxy.killRenderer();
      else if (victim === 'store') await haproxy.stopStore();
      else await project.kill('old');
      const countNew = () => rig.answers.slice(-200).filter(({ body }) => body === 'new').length;
      // A proxy without its renderer keeps the last share, so the deploy cannot go on.
      if (victim !== 'renderer') await until(() => expect(countNew()).toBeGreaterThan(80));
      if (victim === 'store') await haproxy.startStore();
      await ended;
      const count = rig.answers.length;
      await until(() => expect(rig.answers.length).toBeGreaterThan(count + 300));
      console.info(`${victim} at ${step}: ${rig.failures} of ${rig.answers.length} failed`);
      const failures = rig.failures;
      if (victim === 'renderer') await haproxy.start([], true);
      // A killed container loses the requests that it has accepted. Docker's proxy accepts them for a moment longer.
      expect(failures).toBeLessThanOrEqual(victim === 'baseline' ? 100 : 0);
    },
  );
});

import { EventEmitter } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Client, connect } from '../../../client/index.ts';
import { NodeReporter } from '../../../client/presence/node-reporter.ts';
import { declareRoutes } from '../../../model/routes/declaration.ts';
import { startAgent } from '../../../registrator/agent/agent.ts';
import type { AgentOptions } from '../../../registrator/agent/agent-options.ts';
import { gatherServices } from '../../../registrator/agent/service-collector.ts';
import { UnpublishedRoutes } from '../../../registrator/agent/unpublished-routes.ts';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { createDefaultLayouts, parseLayout } from '../../../registrator/layouts/layouts.ts';
import { withoutImplicitLayout } from '../../../registrator/write/permissions/permitted-layouts.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { acceptedHostileName, hostileRoute, hostileRoutes } from '../../support/route-arbitraries.ts';
import { scaleRuns } from '../../support/tier.ts';
import { FakeEngine } from '../sources/docker/fake-engine.ts';
import { buildContainer, evaluate, HOST_ADDRESS } from '../sources/route-fixtures.ts';
import { createRecordingLog, type RunningStore, readContents, startStore } from '../store.ts';
import { toServiceSet } from './service-set.ts';

let store: RunningStore;
let client: Client;
beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

const POLL_OPTIONS = { timeout: 30_000 };

async function readRoutes(service: string): Promise<unknown[]> {
  const { pairs } = await readContents(client, '/catalog/');
  const records = Object.values(pairs).map((text) => JSON.parse(text));
  return records.filter(({ name }) => name === service).map(({ routes }) => routes);
}

async function writeFiles(files: Record<string, string>): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-routes-'));
  onTestFinished(() => rm(directory, { recursive: true, force: true }));
  for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text);
  return directory;
}

async function openEngine(): Promise<FakeEngine> {
  const engine = new FakeEngine();
  await engine.open();
  onTestFinished(() => engine.close());
  return engine;
}

describe('the agent', () => {
  async function start(options: AgentOptions) {
    const log = createRecordingLog();
    const reporter = new NodeReporter(client, { node: options.hostname, role: 'agent', identity: '', log });
    const agent = await startAgent({ address: HOST_ADDRESS, ...options }, { client, reporter, log });
    onTestFinished(() => agent.close());
    await agent.ready;
    return { agent, log };
  }

  it('warns once about an invalid route, and keeps routes through overrides and updates', async () => {
    const define = (routes: string) => `name = "shop"\nport = 80\nroutes = "${routes}"`;
    const files = await writeFiles({ 'a.toml': define('a.test, a b') });
    const { agent, log } = await start({ hostname: 'h1', files, layouts: createDefaultLayouts() });
    agent.setOverrides(new Map([['shop/h1:shop:80', { state: 'draining', weight: 3 }]]));
    await agent.flush(POLL_OPTIONS.timeout);
    expect(await readRoutes('shop')).toEqual([['a.test', 'a b']]);
    await writeFile(join(files, 'a.toml'), define('b.test, a b'));
    await agent.reload();
    await expect.poll(() => readRoutes('shop'), POLL_OPTIONS).toEqual([['b.test', 'a b']]);
    expect(log.reasons.filter((reason) => reason.startsWith('route "a b" is skipped'))).toHaveLength(1);
    expect(agent.definitionErrors()).toEqual([]);
  });

  it('reports routes that its layouts do not publish', async () => {
    const files = await writeFiles({ 'a.toml': 'name = "cart"\nport = 80\nroute = "a.test"' });
    const { log } = await start({ hostname: 'h2', files, layouts: [parseLayout('json:/other')] });
    const readFailing = async () => (await rosterctl(['--endpoints', store.endpoint, 'failing'])).stdout;
    await expect.poll(readFailing, POLL_OPTIONS).toContain('does not write the json layout');
    expect(log.lines.filter((line) => line === 'warn routes have no effect')).toHaveLength(1);
  });

  it('reports routes that it lacks permission to publish, until it has it', () => {
    const layouts = createDefaultLayouts();
    const { services } = evaluate(buildContainer({ 'roster.route': 'a.test' })).ports[0]!;
    const routes = new UnpublishedRoutes(layouts, createRecordingLog());
    const problem = (text: string) => [{ subject: 'routes', reason: expect.stringContaining(text), services: ['web'] }];
    routes.update(
      toServiceSet(() => services),
      withoutImplicitLayout(layouts),
    );
    expect(routes.listProblems(new Map())).toEqual(problem('readwrite permission on /catalog/'));
    routes.update(
      toServiceSet(() => services),
      layouts,
    );
    expect(routes.listProblems(new Map([['other', 'denied']]))).toEqual([]);
    expect(routes.listProblems(new Map([['web', 'denied']]))).toEqual(problem('denied'));
  });
});

describe('a route that applies to no port', () => {
  async function gather(engine: FakeEngine, swarm = false) {
    const log = createRecordingLog();
    const options = { hostname: 'h1', address: HOST_ADDRESS, docker: `unix://${engine.socketPath}`, swarm };
    const collector = gatherServices(options, log, () => {});
    onTestFinished(() => collector.close());
    await collector.ready;
    return { collector, log };
  }

  it('is logged once, and reported while its container runs', async () => {
    const engine = await openEngine();
    const container = buildContainer({ 'roster.route': 'a.test' }, {}, ['80/tcp', '81/tcp']);
    engine.start('c1', container);
    const { collector, log } = await gather(engine);
    const reason = expect.stringContaining('several TCP ports');
    const problems = [{ subject: 'container web-1', route: 'a.test', reason, services: ['web-80', 'web-81'] }];
    expect(collector.problems()).toEqual(problems);
    engine.die('c1');
    await expect.poll(() => collector.problems(), POLL_OPTIONS).toEqual([]);
    engine.start('c1', container);
    await expect.poll(() => collector.problems(), POLL_OPTIONS).toEqual(problems);
    expect(log.lines.filter((line) => line === 'warn route not applied')).toHaveLength(1);
  });

  it('is not reported for a Swarm task or service if the other one has the port', async () => {
    const engine = await openEngine();
    const Labels = { 'roster.route': 'a.test' };
    const TaskTemplate = { ContainerSpec: { Labels } };
    const Endpoint = { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] };
    const services = [
      { ID: 's1', Spec: { Name: 'meshed', TaskTemplate }, Endpoint },
      { ID: 's2', Spec: { Name: 'host-mode', TaskTemplate } },
      { ID: 's3', Spec: { Name: 'closed', Labels } },
    ];
    engine.swarm = { '/services': services, '/tasks': [], '/networks': [] };
    engine.start('c1', buildContainer({ ...Labels, 'com.docker.swarm.task.id': 't1' }, {}, []));
    const { collector } = await gather(engine, true);
    expect([...collector.state.services().values()]).toMatchObject([{ name: 'meshed', routes: ['a.test'] }]);
    expect(collector.problems()).toMatchObject([{ subject: 'Swarm service closed' }]);
  });
});

it('validate fails on an invalid route, but counts its service as valid', async () => {
  const files = await writeFiles({
    'a.toml': 'name = "a"\nport = 80\nroutes = ["a.test", "a.test:80"]',
    'b.hcl': 'service {\n name = "b"\n port = 80\n meta = { "roster-route" = "/b/*" }\n}',
  });
  const write = vi.fn<(text: string) => void>();
  expect(await runRegistrator(['validate', files], { env: {}, write })).toBe(1);
  const text = write.mock.calls.join('');
  expect(text).toContain('error: service "a": route "a.test:80" is skipped: remove the port');
  expect(text).toContain('error: service "b": route "/b/*" is skipped');
  expect(text).toContain('2 valid services, 2 errors');
});

it('validate fails on the routes of a service without a TCP port', async () => {
  const files = await writeFiles({
    'a.toml': 'name = "a"\nport = "none"\nroutes = ["a.test"]',
    'b.toml': 'name = "b"\nport = 53\nprotocol = "udp"\nroutes = ["b.test"]',
    'c.hcl': 'service {\n name = "c"\n meta = { "roster-route" = "c.test" }\n}',
    'd.toml': 'name = "d"\nport = "none"',
    'e.hcl': 'service {\n name = "e"\n}',
  });
  const write = vi.fn<(text: string) => void>();
  expect(await runRegistrator(['validate', files], { env: {}, write })).toBe(1);
  const text = write.mock.calls.join('');
  for (const name of ['a', 'b', 'c'])
    expect(text).toContain(`error: service "${name}": its routes cannot be served, because it has no TCP port`);
  expect(text).toContain('5 valid services, 3 errors');
});

it('exec stores the routes of its flags, however hostile, and not those of ROSTER_ROUTE', async () => {
  const routes = ['a b', 'a.test/api:strip', ...(await fc.sample(hostileRoute, { numRuns: 20 }))];
  const [signals, log] = [new EventEmitter(), createRecordingLog()];
  const script = "require('node:net').createServer().listen(Number(process.env.PORT), '127.0.0.1')";
  const flags = ['--endpoints', store.endpoint, '--ip', '127.0.0.1', '--name', 'app', '--port', '0'];
  const status = runRegistrator(
    ['exec', ...flags, ...routes.map((route) => `--route=${route}`), '--', process.execPath, '-e', script],
    { env: { ROSTER_ROUTE: 'b.test' }, signals, log, stdio: 'ignore' },
  );
  onTestFinished(async () => {
    signals.emit('SIGTERM');
    await status;
  });
  await expect.poll(() => readRoutes('app'), POLL_OPTIONS).toEqual([declareRoutes(routes).routes]);
  expect(log.reasons.filter((reason) => reason.startsWith('route "a b" is skipped'))).toHaveLength(1);
});

describe('client.register', () => {
  function openClient() {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    const library = connect(store.endpoint);
    onTestFinished(() => {
      warn.mockRestore();
      library.close();
    });
    return { library, warn };
  }

  it('stores the same routes as the agent, however hostile', async () => {
    const { library } = openClient();
    const property = fc.property(acceptedHostileName, acceptedHostileName, hostileRoutes, async (name, id, routes) => {
      const registration = await library.register(name, { id, port: 80, address: '10.0.0.7', routes });
      const stored = await readRoutes(name);
      await registration.close();
      expect(stored).toEqual([declareRoutes(routes).routes]);
    });
    await fc.assert(property, { numRuns: scaleRuns(20) });
  });

  it('keeps routes until an update replaces them, and warns once about an invalid one', async () => {
    const { library, warn } = openClient();
    const registration = await library.register('lib', { port: 80, address: '10.0.0.7', routes: ['a.test', 'a b'] });
    await registration.update({ weight: 2 });
    expect(await readRoutes('lib')).toEqual([['a.test', 'a b']]);
    await registration.update({ routes: [] });
    expect(await readRoutes('lib')).toEqual([undefined]);
    expect(warn.mock.calls).toEqual([[expect.stringContaining('route "a b" is skipped'), 'RosterWarning']]);
    await expect(registration.update({ routes: 'a.test' as never })).rejects.toThrow('a list of strings');
    await registration.close();
  });
});

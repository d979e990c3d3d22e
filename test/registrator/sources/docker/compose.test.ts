import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { silentLogger } from '../../../../lib/log/log.ts';
import { gatherServices, type ServiceCollector } from '../../../../registrator/agent/service-collector.ts';
import { ADDRESS_FILE } from '../../../../registrator/agent/state/saved-address.ts';
import { runRegistrator } from '../../../../registrator/cli/cli.ts';
import { fullName } from '../../../../registrator/service/service.ts';
import { PROJECT_NAMES_MAX, ProjectNames } from '../../../../registrator/sources/docker/project-names.ts';
import { FakeEngine } from './fake-engine.ts';

let engine: FakeEngine;
let directory: string;
let agent: ServiceCollector | undefined;
let createdMs: number;

beforeEach(async () => {
  engine = new FakeEngine();
  await engine.open();
  directory = await mkdtemp(join(tmpdir(), 'roster-compose-'));
  createdMs = Date.now();
});
afterEach(async () => {
  await agent?.close();
  await engine.close();
  await rm(directory, { recursive: true, force: true });
});

/** The container has a HEALTHCHECK, so that the agent sends no probes. */
function up(project: string, labels: Record<string, string> = {}): void {
  engine.start(project, {
    Created: new Date(createdMs++).toISOString(),
    State: { Health: { Status: 'healthy' } },
    Config: { Image: 'postgres:15', Labels: { 'com.docker.compose.project': project, ...labels } },
  });
}

async function restartAgent(stateDir?: string, registered: readonly string[] = []): Promise<void> {
  await agent?.saveState(true);
  await agent?.close();
  const address = [{ kind: 'ip', ip: '127.0.0.1' }] as const;
  const options = { hostname: 'h1', docker: `unix://${engine.socketPath}`, address, stateDir };
  agent = gatherServices(
    options,
    silentLogger,
    () => {},
    undefined,
    async (services) => services.some((service) => registered.includes(fullName(service))),
  );
  await agent.ready;
}

const readNames = (): Record<string, string> =>
  Object.fromEntries([...agent!.state.services().values()].map(({ container, name }) => [container, name]));

async function explain(...args: string[]): Promise<string> {
  let output = '';
  const flags = ['--docker', `unix://${engine.socketPath}`, '--ip', '127.0.0.1', '--hostname', 'h1'];
  await runRegistrator(['explain', ...args, ...flags], { env: {}, write: (text) => (output += text) });
  return output;
}

const SEPARATE = { prod: 'postgres', staging: 'staging-postgres' };

it('gives the name to the project with the oldest container', async () => {
  up('staging');
  up('prod');
  engine.containers.get('prod')!.Created = '2020-01-01T00:00:00Z';
  await restartAgent();
  expect([readNames(), agent!.problems()]).toEqual([SEPARATE, []]);
  expect(await explain('staging')).toMatch(/as staging-postgres .*\n.*because the project prod has the name postgres/);
  expect(await explain('prod')).toContain('name from the image');
});

it('keeps the name with its project while the project is down and the agent restarts', async () => {
  await restartAgent(directory);
  up('prod');
  await expect.poll(readNames).toEqual({ prod: 'postgres' });
  engine.destroy('prod');
  up('staging');
  await expect.poll(readNames).toEqual({ staging: 'staging-postgres' });
  await restartAgent(directory);
  up('prod');
  await expect.poll(readNames).toEqual(SEPARATE);
  expect(await explain('staging', '--state-dir', directory)).toContain('as staging-postgres');
});

it.each([['postgres/h1:prod:80'], ['staging-postgres/h1:staging:80']])(
  'keeps the names without a state directory if %s is registered',
  async (registered) => {
    up('staging');
    up('prod');
    await restartAgent(undefined, [registered]);
    expect(readNames()).toEqual(SEPARATE);
  },
);

it('keeps projects with the same route in one service', async () => {
  up('blue', { 'roster.route': 'shop.example.com' });
  up('staging', { 'roster.route': 'staging.example.com' });
  up('green', { 'roster.route': 'shop.example.com:sticky' });
  await restartAgent();
  expect(readNames()).toEqual({ blue: 'postgres', green: 'postgres', staging: 'staging-postgres' });
  expect(agent!.problems().filter(({ subject }) => subject.startsWith('Compose'))).toEqual([]);
});

it.each([
  ['green', { blue: ['postgres a.test'], green: ['green-postgres b.test', 'postgres a.test:sticky'] }],
  ['blue', { blue: ['green-postgres b.test', 'postgres a.test:sticky'], green: ['green-postgres b.test'] }],
])("keeps each route under its name when %s adds the other project's route", async (project, expected) => {
  const readRoutes = (id: string): string[] =>
    [...agent!.state.services().values()]
      .flatMap(({ container, name, routes }) => (container === id ? `${name} ${routes?.join()}` : []))
      .sort();
  up('blue', { 'roster.route': 'a.test' });
  up('green', { 'roster.route': 'b.test' });
  await restartAgent(directory);
  up(project, { 'roster.route': 'b.test, a.test:sticky' });
  await restartAgent(directory);
  expect({ blue: readRoutes('blue'), green: readRoutes('green') }).toEqual(expected);
  expect(agent!.problems()).toEqual([]);

  up('green', { 'roster.route': 'b.test' });
  await restartAgent(directory);
  expect(readRoutes('green')).toEqual(['green-postgres b.test']);
});

it('reports a name that a renamed project has left behind', async () => {
  up('old');
  await restartAgent(directory);
  engine.containers.delete('old');
  up('new');
  await restartAgent(directory);
  const reason = expect.stringMatching(/as new-postgres, because the name postgres belongs to the project old/);
  expect(agent!.problems()).toEqual([{ subject: 'Compose project new', reason, services: ['postgres'] }]);
});

it('applies a configured name, which reserves nothing', async () => {
  up('first', { 'roster.name': 'db' });
  up('second', { 'roster.name': 'db' });
  up('prod');
  await restartAgent();
  expect([readNames(), agent!.problems()]).toEqual([{ first: 'db', second: 'db', prod: 'postgres' }, []]);
});

it.each(['store', 'state directory'])('renames nothing at an upgrade that the %s shows', async (evidence) => {
  up('prod');
  up('staging');
  if (evidence !== 'store') await writeFile(join(directory, ADDRESS_FILE), '{}');
  await restartAgent(directory, evidence === 'store' ? ['postgres/h1:prod:80', 'postgres/h1:staging:80'] : []);
  up('test');
  await restartAgent(directory);
  expect(readNames()).toEqual({ prod: 'postgres', staging: 'postgres', test: 'test-postgres' });
  expect(agent!.problems()).toMatchObject([{ subject: 'Compose projects prod, staging', services: ['postgres'] }]);
});

it('suggests a route only for a container that has Traefik labels and no route', async () => {
  const traefik = { 'traefik.http.routers.shop.rule': 'Host(`shop.example.com`)' };
  up('old', traefik);
  up('new', { ...traefik, 'roster.route': 'shop.example.com' });
  expect(await explain('old')).toContain('add the label roster.route=shop.example.com');
  expect(await explain('new')).not.toContain('traefik');
});

it("does not give a project another project's name", () => {
  const names = new ProjectNames();
  const assign = (project: string, image: string): string => names.assign({ project, image, routes: [] });
  expect([assign('a', 'db'), assign('c', 'b-db'), assign('b', 'db')]).toEqual(['db', 'b-db', 'b-db-2']);
});

it('forgets the least recently used name at the limit', () => {
  const names = new ProjectNames(
    Array.from({ length: PROJECT_NAMES_MAX }, (_, at) => ({
      image: `i${at}`,
      kind: 'project',
      value: 'p',
      name: `i${at}`,
    })),
  );
  for (const image of ['i0', 'new']) names.assign({ project: 'p', image, routes: [] });
  expect([names.entries.length, names.findOwner('i0'), names.findOwner('i1')]).toEqual([
    PROJECT_NAMES_MAX,
    'p',
    undefined,
  ]);
});

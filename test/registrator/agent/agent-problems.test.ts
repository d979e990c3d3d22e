import { mkdir, mkdtemp, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, type TestContext } from 'vitest';
import { Client } from '../../../client/index.ts';
import { NodeReporter } from '../../../client/presence/node-reporter.ts';
import { findTeamProblems } from '../../../model/fleet/node-problems.ts';
import { NODE_PROBLEMS_MAX, serializeNodeRecord } from '../../../model/fleet/node-record.ts';
import type { NodeStatus } from '../../../model/fleet/node-status.ts';
import { startAgent } from '../../../registrator/agent/agent.ts';
import { createApiSources } from '../../../registrator/sources/api/sources.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { EMPTY_RECORD } from '../../model/fleet/keys.ts';
import { createRecordingLog, type RunningStore, readContents, startStore } from '../store.ts';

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

/** Sets up a node that has the same name as its service. */
async function setUpNode({ onTestFinished }: TestContext, name: string, hasState = true) {
  const root = await mkdtemp(join(tmpdir(), 'roster-trouble-'));
  onTestFinished(() => rm(root, { recursive: true, force: true }));
  const files = join(root, 'services');
  const stateDir = hasState ? join(root, 'state') : undefined;
  await mkdir(files);
  const run = async (...args: string[]): Promise<string> =>
    (await rosterctl(['--endpoints', store.endpoint, ...args])).stdout;
  return {
    files,
    stateDir,
    run,
    listed: async () => Object.values((await readContents(client, `/services/${name}/`)).pairs),
    async start(waitsUntilReady = true, allowEmptyFiles = false) {
      const log = createRecordingLog();
      const reporter = new NodeReporter(client, { node: name, role: 'agent', identity: '', log });
      const api = createApiSources(stateDir, false);
      const address = [{ kind: 'ip', ip: '10.0.0.1' }] as const;
      const options = { hostname: name, files, stateDir, api, address, allowEmptyFiles };
      const agent = await startAgent(options, { client, reporter, log });
      let closed: Promise<void> | undefined;
      const stop = (): Promise<void> => (closed ??= agent.close());
      onTestFinished(stop);
      if (waitsUntilReady) await agent.ready;
      return { agent, api, stop };
    },
  };
}

const tomlDefinition = (name: string, port = 80): string => `[[service]]\nname = "${name}"\nport = ${port}\n`;
const yamlDefinition = (name: string): string => `service:\n  name: ${name}\n  port: 80\n`;
const jsonDefinition = (name: string): string => JSON.stringify({ name, port: 80 });
const consulDefinition = (name: string): string => `service {\n  name = "${name}"\n  port = 80\n}\n`;

describe.concurrent('a broken definition', () => {
  it.for([
    ['empty', 'a.toml', tomlDefinition, '', 'the file is empty'],
    ['empty-consul', 'a.hcl', consulDefinition, '', 'the file is empty'],
    ['object', 'a.json', jsonDefinition, '{}', 'defines no services'],
    ['key', 'a.yaml', yamlDefinition, 'service:\n', 'defines no services'],
    ['marker', 'a.yaml', yamlDefinition, '---\n', 'defines no services'],
    ['settings', 'a.hcl', consulDefinition, 'datacenter = "a"\n', 'defines no services'],
    [
      'block',
      'a.hcl',
      consulDefinition,
      consulDefinition('block').replace('service', 'servce'),
      'unknown block "servce"',
    ],
    ['typo', 'a.toml', tomlDefinition, `${tomlDefinition('typo')}wieght = 2\n`, 'wieght'],
    ['syntax', 'a.toml', tomlDefinition, '[[service\n', 'cannot parse the file'],
  ] as const)('stays registered and reported across restarts until it is deleted: %s', async (row, context) => {
    const [name, fileName, define, broken, reason] = row;
    const { expect } = context;
    const node = await setUpNode(context, name);
    const file = join(node.files, fileName);
    await writeFile(file, define(name));
    let running = await node.start();
    await writeFile(file, broken);
    for (let restarts = 0; ; restarts++) {
      await expect
        .poll(() => node.run('failing', name), POLL_OPTIONS)
        .toMatch(new RegExp(`^${file} on ${name}\n  .*${reason}`));
      expect(await node.listed()).toEqual(['10.0.0.1:80']);
      if (restarts === 2) break;
      await running.stop();
      running = await node.start();
    }
    expect(await node.run('failing', 'other')).toBe('No failing instances reported.\n');
    expect(await node.run('doctor')).toContain('nodes with agent problems');
    await rm(file);
    await running.agent.reload();
    await expect.poll(node.listed, POLL_OPTIONS).toEqual([]);
    await expect.poll(() => node.run('failing'), POLL_OPTIONS).not.toContain(file);
    await running.stop();
    await writeFile(file, broken);
    expect((await node.start()).agent.services().size).toBe(0);
  });

  it.for([
    ['truncated', 'a.toml', tomlDefinition, ''],
    ['truncated-consul', 'a.hcl', consulDefinition, ''],
    ['blank', 'a.json', jsonDefinition, '{}'],
    ['dangling', 'a.toml', tomlDefinition, undefined],
  ] as const)('is deregistered with --allow-empty-files: %s', async ([name, fileName, define, text], context) => {
    const node = await setUpNode(context, name);
    const target = join(node.files, '.target');
    await writeFile(target, define(name));
    await symlink(target, join(node.files, fileName));
    const { agent } = await node.start(true, true);
    await context.expect.poll(node.listed, POLL_OPTIONS).toEqual(['10.0.0.1:80']);
    await (text === undefined ? rm(target) : writeFile(target, text));
    await agent.reload();
    context.expect(agent.definitionErrors()).toEqual([]);
    await context.expect.poll(node.listed, POLL_OPTIONS).toEqual([]);
  });

  it('is reported if it is empty and nothing was saved', async (context) => {
    const node = await setUpNode(context, 'stateless', false);
    await writeFile(join(node.files, 'a.toml'), '');
    const { agent } = await node.start();
    await context.expect
      .poll(() => node.run('failing'), POLL_OPTIONS)
      .toContain('a.toml on stateless\n  the file is empty');
    context.expect(agent.definitionErrors()).toEqual([]);
  });

  it('is not reported for a placeholder file that never had services', async (context) => {
    const node = await setUpNode(context, 'placeholder');
    await writeFile(join(node.files, 'consul.hcl'), '');
    await writeFile(join(node.files, 'broken.toml'), '[[service');
    await node.start();
    await context.expect.poll(() => node.run('failing'), POLL_OPTIONS).toContain('broken.toml on placeholder');
    context.expect(await node.run('failing')).not.toContain('consul.hcl on placeholder');
  });

  it('is restored if the file cannot be opened', async (context) => {
    const node = await setUpNode(context, 'loop');
    const file = join(node.files, 'a.toml');
    await writeFile(file, tomlDefinition('loop'));
    await (await node.start()).stop();
    await rm(file);
    await symlink(file, file);
    await node.start();
    context.expect(await node.listed()).toEqual(['10.0.0.1:80']);
    await context.expect.poll(() => node.run('failing', 'loop'), POLL_OPTIONS).toContain('ELOOP');
  });

  it.for([
    ['link', (file: string) => symlink('moved', file), 'target moved does not exist'],
    ['directory', (file: string) => mkdir(file), 'not a regular file'],
  ] as const)(
    'is kept and reported if it is replaced by a %s with no content',
    async ([name, replace, reason], context) => {
      const node = await setUpNode(context, name);
      const file = join(node.files, 'a.toml');
      await writeFile(file, tomlDefinition(name));
      await (await node.start()).stop();
      await rm(file);
      await replace(file);
      const { agent } = await node.start();
      context.expect(await node.listed()).toEqual(['10.0.0.1:80']);
      await context.expect.poll(() => node.run('failing', name), POLL_OPTIONS).toContain(reason);
      await rm(file, { recursive: true });
      await agent.reload();
      context.expect(agent.services().size).toBe(0);
    },
  );

  it('is deregistered if a ConfigMap drops it, even while its symlink remains', async (context) => {
    const node = await setUpNode(context, 'configmap');
    const path = (name: string): string => join(node.files, name);
    await Promise.all(['..1', '..2'].map((name) => mkdir(path(name))));
    await writeFile(path('..1/a.toml'), tomlDefinition('configmap'));
    await symlink('..1', path('..data'));
    await symlink('..data/a.toml', path('a.toml'));
    const { agent } = await node.start();
    context.expect(agent.services().size).toBe(1);
    await symlink('..2', path('..data_tmp'));
    await rename(path('..data_tmp'), path('..data'));
    await agent.reload();
    context.expect([agent.services().size, agent.definitionErrors()]).toEqual([0, []]);
  });

  it('is not reported for a file that has only ever contained comments, an empty list or Consul settings', async (context) => {
    const node = await setUpNode(context, 'cleared');
    const files = [
      ['a.toml', tomlDefinition, '# off\n'],
      ['b.yaml', yamlDefinition, 'services: []\n'],
      ['c.json', jsonDefinition, '[]'],
      ['d.hcl', consulDefinition, '/* off\n*/ // off\n'],
      ['e.hcl', consulDefinition, 'services = []\n'],
    ] as const;
    await writeFile(join(node.files, 'settings.hcl'), 'server = true\nports { dns = 53 }\n');
    for (const [name, define] of files) await writeFile(join(node.files, name), define(`cleared-${name[0]}`));
    const { agent } = await node.start();
    context.expect(agent.services().size).toBe(files.length);
    for (const [name, , cleared] of files) await writeFile(join(node.files, name), cleared);
    await agent.reload();
    context.expect([agent.services().size, agent.definitionErrors()]).toEqual([0, []]);
  });

  it('is restored if its directory is missing on restart', async (context) => {
    const node = await setUpNode(context, 'unmounted');
    await writeFile(join(node.files, 'a.toml'), tomlDefinition('unmounted', 81));
    await writeFile(join(node.files, 'b.hcl'), consulDefinition('unmounted'));
    await (await node.start()).stop();
    await rename(node.files, `${node.files}.away`);
    const { agent } = await node.start(false);
    await context.expect.poll(node.listed, POLL_OPTIONS).toEqual(['10.0.0.1:80', '10.0.0.1:81']);
    await context.expect
      .poll(() => node.run('failing', 'unmounted'), POLL_OPTIONS)
      .toContain(`${node.files} on unmounted`);
    await rm(`${node.files}.away/a.toml`);
    await rename(`${node.files}.away`, node.files);
    await agent.reload();
    await context.expect.poll(node.listed, POLL_OPTIONS).toEqual(['10.0.0.1:80']);
  });

  it('is reported for a corrupt state file, even after a restart, until the saved copy is deleted', async (context) => {
    const node = await setUpNode(context, 'corrupt');
    await writeFile(join(node.files, 'a.toml'), tomlDefinition('corrupt'));
    await mkdir(node.stateDir!);
    await writeFile(join(node.stateDir!, 'agent-state'), '{"format');
    await (await node.start()).stop();
    await node.start();
    const failing = () => node.run('failing', 'corrupt');
    await context.expect
      .poll(failing, POLL_OPTIONS)
      .toMatch(/agent-state.corrupt on corrupt\n.*maintenance mode was lost/);
    await rm(join(node.stateDir!, 'agent-state.corrupt'));
    await context.expect.poll(failing, POLL_OPTIONS).toBe('No failing instances reported.\n');
  });

  it('is reported for a corrupt saved registration until the service registers again', async (context) => {
    const node = await setUpNode(context, 'saved');
    const body = { name: 'saved', port: 80, keep: true };
    const first = await node.start();
    await first.api.registrations.register('api', body);
    await first.stop();
    const name = (await readdir(node.stateDir!)).find((entry) => entry.endsWith('.json'))!;
    await writeFile(join(node.stateDir!, name), '');
    const { api } = await node.start();
    await context.expect.poll(() => node.run('failing'), POLL_OPTIONS).toContain(`${name} on saved\n  cannot restore`);
    await api.registrations.register('api', body);
    await context.expect.poll(() => node.run('failing'), POLL_OPTIONS).not.toContain(name);
  });
});

it('caps the problems in a node record, but still lists the services of the omitted problems', () => {
  const problems = Array.from({ length: 100 }, (_, index) => ({
    subject: `f${index}`,
    reason: 'x',
    services: [`s${index}`],
  }));
  const stored = JSON.parse(serializeNodeRecord({ ...EMPTY_RECORD, problems })).problems;
  expect(stored).toHaveLength(NODE_PROBLEMS_MAX);
  expect(stored.at(-1)).toMatchObject({ subject: '81 more problems', services: expect.arrayContaining(['s99']) });
});

it("shows a team only its own services' problems and the node-wide problems on their nodes", () => {
  const problems = [['pay'], ['shop'], []].map((services) => ({ subject: services.join(), reason: 'x', services }));
  const list = (running: string, readable: string): string[] => {
    const node = { processes: [{ state: 'alive', process: 'agent', services: { [running]: 1 }, problems }] };
    return findTeamProblems(node as unknown as NodeStatus, (prefix) => prefix.startsWith(readable)).map(
      ({ subject }) => subject,
    );
  };
  expect(list('pay', '/services/')).toEqual(['pay', 'shop', '']);
  expect(list('pay', '/services/shop/')).toEqual(['shop']);
  expect(list('shop', '/services/shop/')).toEqual(['shop', '']);
});

it('reports agents at different addresses that share a node ID until only one remains', async ({ onTestFinished }) => {
  const start = (address: string, service: string): NodeReporter => {
    const reporter = new NodeReporter(client, {
      node: 'clone',
      role: 'agent',
      identity: '',
      log: createRecordingLog(),
    });
    reporter.addSources({ services: () => ({ [service]: 1 }), details: () => ({ address, meta: {}, checks: [] }) });
    reporter.begin();
    onTestFinished(() => reporter.close());
    return reporter;
  };
  const failing = async () => (await rosterctl(['--endpoints', store.endpoint, 'failing', 'cloned'])).stdout;
  start('10.0.0.1', 'cloned');
  start('10.0.0.2', 'unrelated');
  const clone = start('10.0.0.3', 'cloned');
  await expect.poll(failing, POLL_OPTIONS).toContain('node ID on clone\n  the agents at 10.0.0.1, 10.0.0.3 share');
  await clone.close();
  await expect.poll(failing, POLL_OPTIONS).toBe('No failing instances reported.\n');
});

it('reports agents with different state directories that register the same instances', async (context) => {
  const { files, run } = await setUpNode(context, 'twin');
  await writeFile(join(files, 'a.toml'), tomlDefinition('twin'));
  const start = async (ip: string) => {
    const reporter = new NodeReporter(client, { node: 'twin', role: 'agent', identity: ip, log: createRecordingLog() });
    const options = { hostname: 'twin', files, address: [{ kind: 'ip', ip }], ttlSeconds: 3, verifyMs: 50 } as const;
    const agent = await startAgent(options, { client, reporter });
    let closed: Promise<void> | undefined;
    const stop = (): Promise<void> => (closed ??= agent.close());
    context.onTestFinished(stop);
    await agent.ready;
    return stop;
  };
  const stopFirst = await start('10.0.0.1');
  await start('10.0.0.2');
  await expect.poll(() => run('failing', 'twin'), POLL_OPTIONS).toContain('node ID on twin\n  another running agent');
  await stopFirst();
  await expect.poll(() => run('failing', 'twin'), POLL_OPTIONS).toBe('No failing instances reported.\n');
});

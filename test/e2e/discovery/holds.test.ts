/**
 * Tests outage protection end to end, using the real processes and their flags. Ports stay open unless a test closes
 * them.
 */
import { execFile } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { AlarmAction, AlarmType } from '../../../core/wire/messages.ts';
import { MARKERS_PREFIX } from '../../../model/services/hold-marker.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { LAST_RELEASED } from '../../support/released-versions.ts';
import { rosterctlMain, rosterMain } from '../../support/roster.ts';
import { SOAK_ONLY, TIER } from '../../support/tier.ts';
import { CTL_TIMEOUT_FLAGS } from '../../support/timeouts.ts';
import { buildVersion, hasCommit } from '../cluster/releases.ts';
import { TestProcess } from './harness.ts';

const { commit, version } = LAST_RELEASED;
const cleanups: (() => unknown)[] = [];
let store: EmbeddedStore;
let client: Client;
let directory: string;
let nameCounter = 0;

beforeEach(async () => {
  [store, directory] = await Promise.all([
    startEmbedded({ 'quota-manual-disarm': true }),
    mkdtemp(join(tmpdir(), 'roster-holds-')),
  ]);
  client = new Client({ endpoints: [store.endpoint] });
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  client.close();
  await store.stop();
  await rm(directory, { recursive: true, force: true });
});

const ctl = (...args: string[]) =>
  promisify(execFile)(process.execPath, [rosterctlMain, ...CTL_TIMEOUT_FLAGS, '--endpoints', store.endpoint, ...args]);
const countKeys = async (prefix: string) => (await client.getPrefix(prefix)).kvs.length;

async function save(path: string, text: string) {
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text);
}

function run(main: string, program: string, flags: string[]) {
  const actor = new TestProcess(process.execPath, [main, program, '--endpoints', store.endpoint, ...flags]);
  cleanups.push(() => actor.kill('SIGKILL'));
  return actor;
}

/** Starts an agent with one instance of the service `name`. */
async function startHost(name: string, flags: string[] = [], main = rosterMain) {
  const server = createServer((socket) => socket.on('error', () => {}).end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  cleanups.push(() => server.close());
  const number = ++nameCounter;
  const services = join(directory, `services${number}`);
  const { port } = server.address() as AddressInfo;
  await save(join(services, 'a.toml'), `[[service]]\nname = "${name}"\nid = "a"\nport = ${port}\n`);
  const identity = ['--hostname', `host${number}`, '--ip', '127.0.0.1', '--allow-loopback', '--ttl', '3'];
  const start = (...more: string[]) =>
    run(main, 'registrator', [...identity, '--no-docker', '--files', services, ...flags, ...more]);
  return { agent: start(), start, server, file: join(services, 'a.toml') };
}

/** Starts a renderer. The returned `list` function reads the names of the services that have an instance. */
async function startRenderer(flags: string[] = [], setting = '', main = rosterMain) {
  const confDir = join(directory, `confd${++nameCounter}`);
  const dest = join(confDir, 'list');
  await save(join(confDir, 'templates', 'list.tmpl'), '{{range lsdir "/services"}}{{.}} {{end}}');
  const resource = `[template]\nsrc = "list.tmpl"\ndest = "${dest}"\nkeys = ["/services"]\n${setting}\n`;
  await save(join(confDir, 'conf.d', 'list.toml'), resource);
  const actor = run(main, 'confd', ['--confdir', confDir, '--watch', ...flags]);
  return { actor, list: async () => (await readFile(dest, 'utf8').catch(() => 'no file')).trim() };
}

async function startDns(flags: string[] = [], main = rosterMain) {
  const address = `127.0.0.1:${await freePort()}`;
  const identity = ['--hostname', `dns${++nameCounter}`, '--ip', '127.0.0.1', '--no-docker'];
  const actor = run(main, 'registrator', [...identity, '--dns-listen', address, ...flags]);
  const resolver = new Resolver({ timeout: 3_000, tries: 1 });
  resolver.setServers([address]);
  const has = (name: string) =>
    resolver.resolveSrv(`${name}.service.roster`).then(
      () => true,
      ({ code }) => (code === 'ENOTFOUND' || code === 'ENODATA' ? false : code),
    );
  return { actor, has };
}

it('holds by default, but not with `--max-hold 0`, `hold = false` or `--once`', async () => {
  const [byDefault, limited, optedOut] = await Promise.all([
    startRenderer(),
    startRenderer(['--max-hold', '0']),
    startRenderer([], 'hold = false'),
  ]);
  const lists = () => Promise.all([byDefault, limited, optedOut].map(({ list }) => list()));
  const { agent } = await startHost('web');
  await expect.poll(lists).toEqual(['web', 'web', 'web']);
  const job = await startHost('job', ['--once']);
  await expect.poll(byDefault.list).toBe('job web');
  expect([await job.agent.exited, await countKeys(MARKERS_PREFIX)]).toEqual([0, 1]);
  await agent.kill('SIGKILL');
  await expect.poll(lists).toEqual(['web', '', '']);
});

it('probes before the first DNS answer, unless `--no-hold-probes` is set', async () => {
  const [probing, nonProbing] = await Promise.all([startDns(), startDns(['--no-hold-probes'])]);
  const { agent, server } = await startHost('web');
  await expect.poll(() => Promise.all([probing.has('other'), nonProbing.has('web')])).toEqual([false, true]);
  await expect.poll(() => countKeys(MARKERS_PREFIX)).toBe(1);
  server.close();
  await agent.kill('SIGKILL');
  await Promise.all([probing, nonProbing].map(({ actor }) => actor.waitForLog('expired together')));
  expect([await probing.has('web'), await nonProbing.has('web')]).toEqual([false, true]);
});

it.each(['removed', 'removed after a restart', 'stopped after a restart'])(
  'does not hold an instance that was %s while the store was full',
  async (how) => {
    const renderer = await startRenderer();
    const { agent, start, file } = await startHost('web');
    await expect.poll(async () => [await renderer.list(), await countKeys(MARKERS_PREFIX)]).toEqual(['web', 1]);
    const { header } = await client.put('/other', '');
    await client.call(rpcs.alarm, {
      action: AlarmAction.values.ACTIVATE,
      alarm: AlarmType.values.NOSPACE,
      memberID: header!.member_id,
    });
    await expect(client.put('/other', '')).rejects.toMatchObject({ code: 'NoSpace' });
    if (how !== 'removed') await agent.kill('SIGUSR2');
    const current = how === 'removed' ? agent : start('--on-stop=release');
    if (how !== 'removed') await current.waitForLog('database space exceeded');
    await (how.startsWith('stopped') ? current.kill('SIGTERM') : rm(file));
    await expect.poll(renderer.list).toBe('');
  },
);

it('keeps working without holds when users have permissions only on /services', SOAK_ONLY, async () => {
  await ctl('role', 'add', 'old');
  await ctl('role', 'grant-permission', 'old', 'readwrite', '/services', '--prefix');
  for (const user of ['root', 'old']) {
    await ctl('user', 'add', `${user}:secret`);
    if (user === 'root') await ctl('role', 'add', 'root');
    await ctl('user', 'grant-role', user, user);
  }
  await ctl('auth', 'enable');
  const credentials = ['--user', 'old:secret'];
  const [renderer, dns, { agent }] = await Promise.all([
    startRenderer(['--username', 'old', '--password', 'secret']),
    startDns(credentials),
    startHost('web', credentials),
  ]);
  const outputs = () => Promise.all([renderer.list(), dns.has('web')]);
  await expect.poll(outputs).toEqual(['web', true]);
  await Promise.all([renderer.actor, dns.actor, agent].map((actor) => actor.waitForLog('/_roster/holds/')));
  await agent.kill('SIGKILL');
  await expect.poll(outputs).toEqual(['', false]);
});

it.skipIf(!hasCommit(commit))(`interoperates with ${version} agents and readers`, async () => {
  const old = buildVersion(commit);
  cleanups.push(old.remove);
  const readers = await Promise.all(
    [rosterMain, old.main].map((main) => Promise.all([startRenderer([], '', main), startDns([], main)])),
  );
  const outputs = () =>
    Promise.all(readers.map(([{ list }, { has }]) => Promise.all([list(), has('new'), has('old')])));
  const hosts = await Promise.all([startHost('new'), startHost('old', [], old.main)]);
  await expect.poll(outputs).toEqual([
    ['new old', true, true],
    ['new old', true, true],
  ]);
  await expect.poll(() => countKeys(MARKERS_PREFIX)).toBe(2);
  await Promise.all(hosts.map(({ agent }) => agent.kill('SIGKILL')));
  await expect.poll(() => countKeys('/services/')).toBe(0);
  await expect.poll(outputs).toEqual([
    ['new old', true, true],
    ['new old', true, true],
  ]);
});

it.skipIf(TIER !== 'soak' || !hasCommit(commit))(
  `preserves a hold in the state directories across an upgrade from ${version} and a downgrade`,
  async () => {
    const old = buildVersion(commit);
    cleanups.push(old.remove);
    const { agent } = await startHost('web');
    await expect.poll(() => countKeys(MARKERS_PREFIX)).toBe(1);
    for (const [index, main] of [old.main, rosterMain, old.main].entries()) {
      const [renderer, dns] = await Promise.all([
        startRenderer(['--state-dir', join(directory, 'renderer')], '', main),
        startDns(['--state-dir', join(directory, 'agent')], main),
      ]);
      await expect.poll(() => Promise.all([renderer.list(), dns.has('web')])).toEqual(['web', true]);
      if (index === 0) await agent.kill('SIGKILL');
      for (const { actor } of [renderer, dns]) {
        await actor.waitForLog('holding those that are reachable');
        await actor.kill('SIGTERM');
      }
    }
  },
);

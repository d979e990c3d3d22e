import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../client/index.ts';
import { del, guarded, unchanged } from '../../../client/kv/txn.ts';
import { AddressGuard, REFRESH_MS } from '../../../confd/routes/address-guard.ts';
import { rosterError } from '../../../core/errors.ts';
import type { RequestOp } from '../../../core/wire/messages.ts';
import type { CatalogInstance } from '../../../model/holds/tracked-instance.ts';
import { ADDRESS_GRACE_MS, AddressHolders } from '../../../model/routes/address-holders.ts';
import { ADDRESS_USERS_PREFIX } from '../../../model/traffic/address-record.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { rosterMain, startRoster } from '../../support/roster.ts';

const TEMPLATE = '{{range routes}}{{.Host}}={{range .Routes}}{{range .Servers}}{{.Port}}{{end}}{{end}} {{end}}';
const POLL = { timeout: 30_000 };

it("no renderer serves a route to another user's address, and route list says why", async () => {
  const store = await startRoster();
  const directory = mkdtempSync(join(tmpdir(), 'roster-addresses-'));
  onTestFinished(async () => {
    await store.stop();
    rmSync(directory, { recursive: true });
  });
  const ctl = async (command: string) => {
    const flags = ['--endpoints', store.endpoint, '--dial-timeout=60s', '--command-timeout=60s'];
    return rosterctl([...flags, ...command.split(' ')]);
  };
  const users = ['ann:pw --preset agent', 'bob:pw --preset agent', 'lb:pw --preset load-balancer', 'root:pw'];
  for (const command of [...users.map((user) => `user add ${user}`), 'user grant-role root root', 'auth enable']) {
    const { code, stderr } = await ctl(command);
    expect(code, stderr).toBe(0);
  }
  const connect = (user: string) => {
    const client = new Client({ endpoints: [store.endpoint], user, password: 'pw' });
    onTestFinished(() => client.close());
    return (name: string, port?: number, fields = {}) =>
      port === undefined
        ? client.delete(`/catalog/${name}/1`)
        : client.put(`/catalog/${name}/1`, JSON.stringify({ ip: '10.0.0.1', port, ...fields }));
  };
  const startRenderer = (name: string) => {
    const confDir = join(directory, name);
    const dest = join(confDir, 'out');
    for (const part of ['conf.d', 'templates']) mkdirSync(join(confDir, part), { recursive: true });
    writeFileSync(join(confDir, 'templates', 'routes'), TEMPLATE);
    writeFileSync(join(confDir, 'conf.d', 'routes.toml'), `[template]\nsrc = "routes"\ndest = "${dest}"\n`);
    const flags = `--watch --node ${store.endpoint} --username lb --password pw --publish state --node-name ${name} --state-dir ${confDir}/state`;
    const renderer = new TestProcess(process.execPath, [
      rosterMain,
      'confd',
      '--confdir',
      confDir,
      ...flags.split(' '),
    ]);
    onTestFinished(() => renderer.kill('SIGKILL'));
    return () => (existsSync(dest) ? readFileSync(dest, 'utf8') : undefined);
  };
  const [ann, bob] = [connect('ann'), connect('bob')];
  await bob('exporter', 1);
  await ann('shop', 1, { routes: ['shop.test'] });
  await bob('blog', 2, { routes: ['blog.test'] });
  const first = startRenderer('lb1');
  await expect.poll(first, POLL).toBe('blog.test=2 shop.test=1 ');

  await bob('sneak', 1, { routes: ['sneak.test'] });
  const listRoutes = async () => (await ctl('--user root:pw route list')).stdout;
  await expect.poll(listRoutes, POLL).toMatch(/sneak.*rejected.*10\.0\.0\.1:1 belongs to shop, which another user/s);
  expect(first()).toBe('blog.test=2 shop.test=1 sneak.test= ');
  const readTraffic = async (prefix: string) =>
    (await ctl(`--user root:pw get --prefix /_roster/traffic/${prefix}`)).stdout;
  await expect.poll(() => readTraffic('sneak/'), POLL).toContain('belongs to another service, which');
  expect(await readTraffic('/addresses/')).toContain('10.0.0.1:1\n{"users":["ann"]}');

  // The holder's agent restarts, which makes its instance the younger one.
  await ann('shop');
  await expect.poll(first, POLL).toBe('blog.test=2 shop.test= sneak.test= ');
  const early = startRenderer('lb3');
  await expect.poll(early, POLL).toContain('sneak');
  expect(early()).toBe('blog.test=2 shop.test= sneak.test= ');
  await ann('shop', 1, { routes: ['shop.test'] });
  await expect.poll(first, POLL).toBe('blog.test=2 shop.test=1 sneak.test= ');
  const second = startRenderer('lb2');
  await expect.poll(second, POLL).toBeDefined();
  expect(second()).toBe(first());
  expect((await ctl('--user root:pw route list')).stderr).toBe('');
}, 180_000);

const create = (name: string, created: number, modified: number) =>
  ({
    name,
    id: '1',
    ip: '10.0.0.1',
    port: 1,
    protocol: 'tcp',
    routes: ['a.test'],
    created,
    modified,
  }) as unknown as CatalogInstance;

it('a failed lookup keeps the known users, and does not hold up the render', async () => {
  const fail = () => Promise.reject(rosterError('NoLeader'));
  const lookUpUsers = async (instances: readonly CatalogInstance[]) =>
    instances.some(({ modified }) => modified > 1) ? fail() : instances.map(({ name }) => name);
  const holders = new AddressHolders<CatalogInstance>(() => 0);
  const store = { write: async () => 'failed' as const };
  const guard = new AddressGuard(holders, { store, lookUpUsers, onChange: () => {} });
  onTestFinished(() => guard.close());
  holders.update('a', [create('a', 1, 1)]);
  await guard.load();
  for (const modified of [1, 2]) {
    holders.update('b', [create('b', 2, modified)]);
    expect(guard.isLoaded).toBe(false);
    await guard.load();
    expect([guard.isLoaded, guard.taken]).toMatchObject([true, [{ service: 'b' }]]);
  }
});

const RECORD = { key: `${ADDRESS_USERS_PREFIX}10.0.0.1:1`, text: '{"users":["a"]}', created: 1, modified: 1 };

it('deletes the record of an address that has been unused for a minute', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const written: RequestOp[] = [];
  const write = async (operations: readonly RequestOp[]) => {
    written.push(...operations);
    return 'sent' as const;
  };
  const holders = new AddressHolders<CatalogInstance>(() => Date.now());
  const guard = new AddressGuard(holders, { store: { write }, lookUpUsers: async () => ['a'], onChange: () => {} });
  onTestFinished(() => guard.close());
  guard.adopt([RECORD], true);
  for (const instances of [[create('a', 1, 1)], []]) {
    holders.update('a', instances);
    await guard.load();
  }
  await vi.advanceTimersByTimeAsync(ADDRESS_GRACE_MS - REFRESH_MS);
  expect(written).toEqual([]);
  await vi.advanceTimersByTimeAsync(2 * REFRESH_MS);
  expect(written).toEqual([guarded(unchanged(RECORD.key, 1), del(RECORD.key))]);
});

it('follows a decision that another load balancer records later', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const store = { write: async () => 'sent' as const };
  const holders = new AddressHolders<CatalogInstance>(() => Date.now());
  const onChange = vi.fn();
  const guard = new AddressGuard(holders, { store, lookUpUsers: async () => ['b'], onChange });
  onTestFinished(() => guard.close());
  holders.update('b', [create('b', 1, 1)]);
  await guard.load();
  guard.adopt([RECORD], false);
  await vi.advanceTimersByTimeAsync(1);
  expect(guard.taken).toMatchObject([{ service: 'b' }]);
  expect(onChange).toHaveBeenCalled();
});

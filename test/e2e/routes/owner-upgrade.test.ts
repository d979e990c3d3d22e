import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/index.ts';
import { OWNERS_PREFIX } from '../../../model/routes/owner-record.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { RELEASED_COMMITS } from '../../support/released-versions.ts';
import { rosterMain, startRoster } from '../../support/roster.ts';
import { buildVersion, hasCommit } from '../cluster/releases.ts';
import { TestProcess } from '../discovery/harness.ts';

const COMMIT = RELEASED_COMMITS['0.5.0'];
const TEMPLATE = '{{range routes}}{{.Host}}={{range .Routes}}{{range .Servers}}{{.Port}}{{end}}{{end}}{{end}}';
const POLL = { timeout: 60_000 };

it.skipIf(!hasCommit(COMMIT))('the service that 0.5.0 served owns the route, with the users of 0.5.0', async () => {
  const old = buildVersion(COMMIT);
  const store = await startRoster();
  const directory = mkdtempSync(join(tmpdir(), 'roster-owners-'));
  const client = new Client({ endpoints: [store.endpoint], user: 'root', password: 'pw' });
  onTestFinished(async () => {
    client.close();
    await store.stop();
    old.remove();
    rmSync(directory, { recursive: true, force: true });
  });
  const flags = ['--endpoints', store.endpoint, '--dial-timeout=60s', '--command-timeout=60s'];
  const ctl = (command: string) => rosterctl([...flags, '--user', 'root:pw', ...command.split(' ')]);
  const users = ['lb:pw --preset load-balancer', 'plain:pw --preset renderer', 'root:pw'];
  for (const command of [...users.map((user) => `user add ${user}`), 'user grant-role root root', 'auth enable'])
    await promisify(execFile)(process.execPath, [join(old.main, '../../ctl/main.js'), ...flags, ...command.split(' ')]);

  const startRenderer = (name: string, main = rosterMain, user = 'lb') => {
    const confDir = join(directory, name);
    const dest = join(confDir, 'out');
    for (const part of ['conf.d', 'templates']) mkdirSync(join(confDir, part), { recursive: true });
    writeFileSync(join(confDir, 'templates', 'routes'), TEMPLATE);
    writeFileSync(join(confDir, 'conf.d', 'routes.toml'), `[template]\nsrc = "routes"\ndest = "${dest}"\n`);
    const args = `confd --confdir ${confDir} --watch --node ${store.endpoint} --username ${user} --password pw --publish state --node-name ${name} --state-dir ${confDir}/state`;
    const renderer = new TestProcess(process.execPath, [main, ...args.split(' ')]);
    onTestFinished(() => renderer.kill('SIGKILL'));
    return { renderer, read: () => (existsSync(dest) ? readFileSync(dest, 'utf8') : undefined) };
  };
  const register = (name: string, port: number) =>
    client.put(`/catalog/${name}/1`, JSON.stringify({ ip: '10.0.0.1', port, routes: ['a.test'] }));
  await register('shop', 1);
  await register('staging', 2);
  const before = startRenderer('lb1', old.main);
  await expect.poll(before.read, POLL).toBe('a.test=1');
  await before.renderer.kill('SIGTERM');

  // The owner's agent restarts in the same upgrade.
  await client.delete('/catalog/shop/1');
  const upgraded = startRenderer('lb1');
  await expect.poll(upgraded.read, POLL).toBe('a.test=');
  await expect.poll(async () => (await client.getPrefix(OWNERS_PREFIX)).kvs, POLL).toHaveLength(1);
  const [added, plain] = [startRenderer('lb2'), startRenderer('lb3', rosterMain, 'plain')];
  await expect.poll(added.read, POLL).toBeDefined();
  expect(added.read()).toBe('a.test=');
  await register('shop', 1);
  const readAll = () => [upgraded, added, plain].map(({ read }) => read());
  await expect.poll(readAll, POLL).toEqual(['a.test=1', 'a.test=1', 'a.test=2']);
  const list = async () => (await ctl('route list shop -w json')).stdout;
  await expect.poll(list, POLL).toContain('"status":"active on lb1 and lb2; conflict on lb3"');
  expect((await ctl('doctor')).stdout).toMatch(/record route owners.*lb3.*--preset\s+load-balancer/s);

  expect(await ctl('route move a.test staging')).toMatchObject({ code: 0, stderr: expect.stringContaining('lb3') });
  await expect.poll(readAll, POLL).toEqual(['a.test=2', 'a.test=2', 'a.test=2']);
});

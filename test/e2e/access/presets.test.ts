/**
 * Runs real processes under each role preset. Releases are covered by test/ctl/commands/releases/teams.test.ts, which
 * also runs against etcd.
 */

import { readdirSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../client/index.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';
import { TestDeployment } from '../fleet/deployment.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const USERS = {
  agent: 'agent',
  renderer: 'renderer --prefix /config/web',
  application: 'application --prefix /config/web',
  publisher: 'publisher --prefix /config/web',
  viewer: 'viewer --prefix /config/web',
  backup: 'backup',
  'api-agent': 'agent --service api --node api-host',
  'api-renderer': 'renderer --service api --node api-proxy',
  'api-application': 'application --service api',
  'api-viewer': 'viewer --service api',
};

let store: EmbeddedStore;
let fixture: TestDeployment;
const ctl = (line: string, user = 'root') => fixture.ctl(`--command-timeout=30s ${line}`, {}, `${user}:pw`);

async function runOk(line: string, user?: string): Promise<string> {
  const { code, stdout, stderr } = await ctl(line, user);
  expect({ line, code, stderr }).toEqual({ line, code: 0, stderr: '' });
  return stdout;
}

function login(user: string) {
  const client = connect({ endpoints: [store.endpoint], user, password: 'pw', timeoutMs: 30_000 });
  onTestFinished(() => client.close());
  return client;
}

beforeAll(async () => {
  store = await startEmbedded();
  fixture = new TestDeployment(store.endpoint);
  for (const line of ['user add root:pw', 'auth enable']) await fixture.prepare(line);
  for (const [name, flags] of Object.entries(USERS)) await runOk(`user add ${name}:pw --preset ${flags}`);
});
afterAll(async () => {
  await fixture?.close();
  await store?.stop();
});

describe('a preset is sufficient', () => {
  it.each([
    ['web', ''],
    ['api', 'api-'],
  ])('to register, render, resolve and inspect %s', async (name, team) => {
    const emitWarning = vi.spyOn(process, 'emitWarning');
    onTestFinished(() => emitWarning.mockRestore());
    fixture.users = { agent: `${team}agent:pw`, renderer: `${team}renderer:pw`, operator: `${team}viewer:pw` };
    const port = await freePort();
    const broken = { name, id: 'broken', port: await freePort(), check: { tcp: true, fall: 1, grace: 0 } };
    const agent = await fixture.startAgent(`${name}-host`, [{ name, id: 'good', port }, broken]);
    fixture.write(`${name}-proxy/templates/t`, `{{range service "${name}"}}{{.Port}}{{end}}`);
    fixture.write(
      `${name}-proxy/conf.d/t.toml`,
      `[template]\nsrc = "t"\ndest = "${fixture.directory}/${name}"\nkeys = ["/services/${name}/"]`,
    );
    const renderer = await fixture.startRenderer(`${name}-proxy`);
    await expect.poll(() => fixture.read(name), POLL_OPTIONS).toBe(`${port}`);
    expect((await login(`${team}application`).resolve(name)).pick().port).toBe(port);
    await fixture.waitForOutput(`failing ${name}`, /refused/i);
    await expect.poll(() => runOk(`get --prefix /_roster/holds/instances/${name}/`), POLL_OPTIONS).toContain('good');
    expect((await ctl(`service drain ${name} good --force`)).code).toBe(0);
    await fixture.waitForOutput(`service get ${name}`, /drain/i);
    for (const line of [`service get ${name}`, ...(team === '' ? ['service list', 'node list', 'doctor'] : [])]) {
      await runOk(line, `${team}viewer`);
    }
    await renderer.stop();
    await agent.stop();
    const warnings = [...agent.warnings, ...renderer.warnings, ...emitWarning.mock.calls.map(String)];
    expect(warnings.filter((text) => /permi|denied|cannot/.test(text))).toEqual([]);
  });

  it('for an application that also registers itself', async () => {
    await runOk('user add shop:pw --preset application --prefix /config/shop --service db');
    expect((await ctl('user add shop --preset agent --service shop')).code).toBe(0);
    const client = login('shop');
    await client.config('/config/shop/', { service: 'shop' });
    const instance = await client.register('shop', { port: 80, address: '127.0.0.1', hold: true });
    for (const prefix of ['holds/instances', 'reads']) {
      await expect.poll(() => runOk(`get --prefix /_roster/${prefix}/shop/`), POLL_OPTIONS).not.toBe('');
    }
    await instance.close();
  });

  it('for an application that reads typed values', async () => {
    await runOk('user add typed:pw --preset application --prefix /config/typed');
    await runOk('put /_roster/schemas//config/typed/ {"properties":{"pool":{"type":"integer"}}}');
    await runOk('put /config/typed/pool 5');
    expect((await login('typed').config('/config/typed/', { typed: true })).value).toEqual({ pool: 5 });
  });

  it('to view releases', async () => {
    await runOk('config publish /config/web/ pool=1 -m first', 'publisher');
    for (const command of ['config status', 'config show', 'history']) await runOk(`${command} /config/web/`, 'viewer');
  });

  it('to save, archive and report backups', async () => {
    const stop = new AbortController();
    onTestFinished(() => stop.abort());
    const running = fixture.ctl(
      `backup ${fixture.directory}/b --every 1h --archive --report`,
      { signal: stop.signal },
      'backup:pw',
    );
    const readChecklist = async () => (await ctl('doctor --production', 'viewer')).stdout;
    await expect.poll(readChecklist, POLL_OPTIONS).toMatch(/pass +Recent backup/);
    await runOk('put key archived');
    const listArchives = () => readdirSync(`${fixture.directory}/b`).filter((name) => name.startsWith('changes-'));
    await expect
      .poll(() => listArchives().some((name) => fixture.read(`b/${name}`).includes('archived')), POLL_OPTIONS)
      .toBe(true);
    stop.abort();
    expect(await running).toMatchObject({ code: 0, stderr: '' });
  });
});

describe('a preset denies', () => {
  // One column per entry in USERS.
  it.each([
    ['/secret/x', '- - - - - r - - - -'],
    ['/config/web-admin/x', '- - - - - r - - - -'],
    ['/config/web/x', '- r r rw r r - - - -'],
    ['/_roster/releases//config/web/x', '- r r rw r r - - - -'],
    ['/_roster/releases//config/db/x', '- - - - - r - - - -'],
    ['/_roster/schemas//config/web/x', '- - r rw r r - - - -'],
    ['/services/api/x', 'rw r r r r r rw r r r'],
    ['/services/api-admin/x', 'rw r r r r r - - - -'],
    ['/_roster/holds/instances/db/x', 'rw r r r r r r r r r'],
    ['/_roster/overrides/api/x', 'rw r r - r r rw r r r'],
    ['/_roster/nodes/other/x', 'rw rw - r r r - r - r'],
    ['/_roster/renderers/other/x', '- w - - - r - - - -'],
    ['/_roster/renderers/api-proxy/x', '- w - - - r - rw - -'],
    ['/_roster/backups/x', '- - - - - rw - - - -'],
  ])('all access to %s except %s', async (key, expected) => {
    const markIfAllowed = (call: Promise<unknown>, mark: string) =>
      call.then(
        () => mark,
        (error) => (error.code === 'PermissionDenied' ? '' : Promise.reject(error)),
      );
    const access = Object.keys(USERS).map(async (user) => {
      const { etcd } = login(user);
      return (await markIfAllowed(etcd.get(key), 'r')) + (await markIfAllowed(etcd.delete(key), 'w')) || '-';
    });
    expect((await Promise.all(access)).join(' ')).toBe(expected);
  });

  it('administrative operations', async () => {
    for (const user of Object.keys(USERS)) {
      for (const line of [`user add ${user} --preset backup`, 'compaction 1', 'auth disable']) {
        expect((await ctl(line, user)).stderr).toContain('permission denied');
      }
    }
  });

  it('snapshots to any user who lacks either the backup role or read access to all keys', async () => {
    const save = async (user: string) => (await ctl(`snapshot save ${fixture.directory}/s.db`, user)).stderr;
    for (const line of ['user add all:pw', 'role add backup', 'user grant-role all backup']) await runOk(line);
    await runOk('role grant-permission --prefix backup readwrite ');
    for (const user of ['all', 'viewer', 'agent']) expect(await save(user)).toContain('permission denied');
    await runOk('role revoke-permission --prefix roster:backup ');
    expect(await save('backup')).toContain('permission denied');
    await ctl('user add backup --preset backup');
    expect(await save('backup')).toBe('');
  });
});

describe('user add --preset', () => {
  it('is idempotent, and warns about permissions outside the requested scope', async () => {
    const before = await runOk('auth status');
    expect(await ctl(`user add viewer:other --preset ${USERS.viewer}`)).toMatchObject({
      code: 0,
      stderr: 'User viewer already exists, and keeps its password and roles\n',
    });
    expect((await ctl('user add application --preset application')).stderr).toContain(
      'keeps its earlier, additional permissions',
    );
    expect(await runOk('auth status', 'viewer')).toBe(before);
  });

  it('grants access to all renderer reports if there is no team scope, or on request', async () => {
    for (const [i, flags] of ['viewer', 'renderer', 'viewer --service api --prefix /_roster/renderers/'].entries()) {
      await runOk(`user add wide${i}:pw --preset ${flags}`);
      await runOk('get --prefix /_roster/renderers/', `wide${i}`);
    }
    // These commands narrow the permissions again.
    await runOk('role revoke-permission --prefix roster:viewer:wide0 /_roster/renderers/');
    await runOk('role grant-permission --prefix roster:renderer:wide1 write /_roster/renderers/');
    for (const user of ['wide0', 'wide1']) expect((await ctl('get /_roster/renderers/a/b', user)).code).toBe(1);
  });

  it("does not let a new user inherit a deleted user's broader role", async () => {
    const add = (prefix: string) => `user add bob:pw --preset publisher --prefix ${prefix}`;
    for (const line of [add('/secret'), 'user delete bob', add('/secret'), 'user delete bob']) await runOk(line);
    expect(await ctl(add('/other'))).toMatchObject({ code: 1, stderr: expect.stringContaining('delete it first') });
    expect(await runOk('user list')).not.toContain('bob');
    for (const line of ['role delete roster:publisher:bob', add('/other')]) await runOk(line);
  });

  it.each([
    ['--preset admin', 'must be one of'],
    ['--service web', 'requires --preset'],
    ['--preset backup --prefix /a/', 'does not apply'],
    ['--preset publisher', 'requires --prefix'],
    ['--preset publisher --prefix /', 'reserved'],
    ['--preset agent --prefix /_roster/overrides', 'reserved'],
    ['--preset viewer --prefix=', 'cannot be empty'],
    ['--preset agent --service a,b', 'one name per --service'],
    ['--preset agent', 'failed to ask password'],
  ])('rejects %s, and creates nothing', async (flags, message) => {
    const before = await runOk('auth status');
    expect((await ctl(`user add new ${flags}`)).stderr).toContain(message);
    expect(await runOk('auth status')).toBe(before);
  });
});

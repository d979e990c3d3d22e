import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { type Outcome, rosterctl } from '../../run-ctl.ts';
import { type Store, stores } from '../../stores.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

/** Tests configuration releases against Roster and etcd. */
describe.each(stores)('config publish on %s', (_name, start) => {
  let store: Store;
  let client: Client;
  const makeTempDir = createTempDirFactory();
  const run = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  const publish = (...args: string[]) => run('config', 'publish', ...args);
  const readValues = async (prefix = '/config/web/') => {
    const { kvs } = await client.getPrefix(prefix);
    return Object.fromEntries(kvs.map(({ key, value }) => [key.slice(prefix.length), Buffer.from(value).toString()]));
  };
  const currentRevision = async () => (await client.range({ key: 'x' })).header!.revision;
  const successOutcome = (text: string): Outcome => ({ code: 0, stdout: expect.stringContaining(text), stderr: '' });

  beforeAll(async () => {
    store = await start();
    client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
  });
  afterEach(() => client.delete('/', { prefix: true }));
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  /** Publishes three releases: (1) port 8080 and host db1, (2) port 9090 and pool 20, (3) pool 50. */
  async function publishThreeReleases(): Promise<void> {
    await client.put('/config/web/port', '8080');
    await client.put('/config/web/db/host', 'db1');
    await publish('/config/web/', '-m', 'First release');
    await publish('/config/web/', 'port=9090', 'db/pool=20', '-m', 'More connections');
    await publish('/config/web/', 'db/pool=50', '-m', 'For the sale');
  }

  it('publishes the current keys, then applies changes atomically', async () => {
    await client.put('/config/web/port', '8080');
    expect(await publish('/config/web', '-m', 'First')).toEqual(
      successOutcome('Published release 1 of /config/web/: 1 key, no changes.\n'),
    );
    const before = await currentRevision();
    const change = '+ /config/web/db/pool  "20"\n~ /config/web/port\n    "8080" -> "9090"\n';
    expect(await publish('/config/web/', 'port=9090', 'db/pool=20', '--plan')).toEqual({
      code: 2,
      stdout: `${change}Plan only: nothing was changed.\n`,
      stderr: '',
    });
    expect(await currentRevision()).toBe(before);
    expect(await publish('/config/web/', 'port=9090', 'db/pool=20', '-m', 'More')).toEqual({
      code: 0,
      stdout: `${change}Published release 2 of /config/web/ to all instances.\n`,
      stderr: '',
    });
    expect(await currentRevision()).toBe(before + 1);
    expect(await readValues()).toEqual({ port: '9090', 'db/pool': '20' });

    // Repeating the command is a no-op.
    expect(await publish('/config/web/', 'port=9090', 'db/pool=20', '-m', 'More')).toEqual(
      successOutcome('Nothing to publish: the stable release (2) already has these values.\n'),
    );
    expect(await currentRevision()).toBe(before + 1);
  });

  it('rolls back to a release, and compares and shows releases', async () => {
    await publishThreeReleases();
    expect(await publish('/config/web/@1', '-m', 'Port is blocked')).toEqual(
      successOutcome('Published release 4 of /config/web/ to all instances (rollback to release 1).\n'),
    );
    expect(await readValues()).toEqual({ port: '8080', 'db/host': 'db1' });
    expect((await run('config', 'show', '/config/web/@2')).stdout).toBe(
      'db/host = "db1"\ndb/pool = "20"\nport = "9090"\n',
    );
    const rows = JSON.parse((await run('diff', '/config/web/@2', '/config/web/@3', '-w', 'json')).stdout);
    expect(rows).toEqual([{ change: '~', key: 'db/pool', from: '20', to: '50' }]);
    expect(JSON.parse((await run('diff', '/config/web/@3', '-w', 'json')).stdout)).toHaveLength(2);
    expect((await run('diff', '/config/web/@1')).code).toBe(0);
  });

  it('history lists releases, or key changes with --changes', async () => {
    await publishThreeReleases();
    await publish('/config/web/@2');
    await client.put('/config/web/port', '1');
    const history = JSON.parse((await run('history', '/config/web/', '-w', 'json')).stdout);
    expect(history).toMatchObject({ prefix: '/config/web/', changed: ['/config/web/port'] });
    expect(history.releases.map((row: object) => Object.values(row).slice(3, -1))).toEqual([
      ['', 2, true],
      ['For the sale', false],
      ['More connections', false],
      ['First release', false],
    ]);
    const { stdout } = await run('history', '/config/web/');
    expect(stdout).toMatch(/^RELEASE {2}TIME {6}AUTHOR .*\n {4}\* 4 {2}.*\(rollback to release 2\)\n/);
    expect(stdout).toContain('\nDrift (changed outside a release): /config/web/port\n');
    expect((await run('history', '/config/web/', '--changes')).stdout).toMatch(/^REVISION/);
    expect((await run('history', '/config/')).stdout).toMatch(/^REVISION/);
  });

  it('overwrites drift only with --force, and otherwise includes it in the next release', async () => {
    await publishThreeReleases();
    await client.put('/config/web/port', '1');
    expect(await publish('/config/web/@1', '-m', 'Back')).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('changed outside a release'),
      stderr: expect.stringContaining('found 1 conflict: nothing was changed'),
    });
    expect(await publish('/config/web/', 'db/pool=51', '-m', 'More')).toEqual(
      successOutcome('Drift included in this release: /config/web/port\nPublished release 4'),
    );
    await client.put('/config/web/port', '2');
    await client.put('/config/web/new', '2');
    expect((await publish('/config/web/@4', '--force')).code).toBe(0);
    expect(await readValues()).toEqual({ port: '1', 'db/host': 'db1', 'db/pool': '51' });
  });

  it('allows concurrent publishes unless they change the same option', async () => {
    await publishThreeReleases();
    const names = Array.from({ length: 6 }, (_, i) => `own-${i}`);
    const outcomes = await Promise.all(names.map((name) => publish('/config/web/', `${name}=1`, '-m', name)));
    expect(outcomes.map(({ code, stderr }) => [code, stderr])).toEqual(names.map(() => [0, '']));
    expect(await readValues()).toMatchObject(Object.fromEntries(names.map((name) => [name, '1'])));
    const history = JSON.parse((await run('history', '/config/web/', '-w', 'json')).stdout);
    expect(history.releases).toHaveLength(9);

    const conflicting = await Promise.all(names.map((name) => publish('/config/web/', `one=${name}`, '-m', name)));
    const { one } = await readValues();
    // A publisher succeeds only if it read the store after the previous publish, so no value is overwritten blindly.
    for (const { code, stderr } of conflicting) if (code !== 0) expect(stderr).toContain(' published release ');
    expect(names).toContain(one);
  });

  it('preserves binary values and leases, and retains 50 releases', async () => {
    const lease = (await client.leaseGrant(600)).ID;
    await client.put('/config/web/logo', new Uint8Array([0x89, 0xff, 0]), { lease });
    await client.put('/config/web/n', '0');
    for (let n = 1; n <= 52; n++) await publish('/config/web/', `n=${n}`, '-m', `${n}`);
    await publish('/config/web/', 'logo=x', '-m', 'text');
    expect((await client.get('/config/web/logo'))!.lease).toBe(lease);
    await publish('/config/web/@52', '-m', 'bytes');
    const logo = await client.get('/config/web/logo');
    expect([...logo!.value]).toEqual([0x89, 0xff, 0]);
    expect((await client.getPrefix('/_roster/releases//config/web/')).kvs).toHaveLength(50);
    expect(await publish('/config/web/@4')).toMatchObject({
      code: 3,
      stderr: 'Error: /config/web/ has no release 4: releases 5 to 54 are available\n',
    });
  });

  it('copies named options from another configuration', async () => {
    await publishThreeReleases();
    await client.put('/config/test/port', '1');
    expect(await publish('/config/test/', '--from', '/config/web/', '-m', 'x')).toMatchObject({ code: 128 });
    expect(await publish('/config/test/', '--from', '/config/web/', 'none', '-m', 'x')).toMatchObject({ code: 3 });
    expect((await publish('/config/test/', '--from', '/config/web/@2', 'db/*', '-m', 'x')).code).toBe(0);
    expect(await readValues('/config/test/')).toEqual({ port: '1', 'db/host': 'db1', 'db/pool': '20' });
  });

  it('suggests corrections for likely typos', async () => {
    await client.put('/config/web/port', '8080');
    await publish('/config/web/', '-m', 'First');
    const corrections = { '/config/web@1': '/config/web/@1', 'config/web': '/config/web' };
    for (const [typed, text] of Object.entries({ ...corrections, '/config/web/port=9090': '/config/web/ port=9090' })) {
      for (const command of ['publish', 'status']) {
        expect(await run('config', command, typed, '-m', 'x')).toMatchObject({
          code: 3,
          stderr: expect.stringMatching(`no keys found under .*\nhint: did you mean ${text}\\?`),
        });
      }
    }
    expect((await run('diff', '/config/web@1', '/config/web/')).stderr).toContain('did you mean /config/web/@1?');
    expect((await run('config', 'undo', '/config/web/')).stderr).toContain('config rollback');
    expect(await publish('/config/wbe/', 'port=1', '-m', 'x')).toEqual(
      successOutcome(
        'Published release 1 of /config/wbe/ to all instances.\n/config/wbe/ is a new prefix: it had no keys before this release.\n',
      ),
    );
  });

  it('apply creates a release when given a message', async () => {
    const path = await makeTempDir({ port: '8080', 'db/host': 'db1' });
    const apply = (...flags: string[]) => run('apply', path, '--prefix', '/config/web/', ...flags);
    expect(await apply('-m', 'From git')).toEqual(
      successOutcome('Published release 1 of /config/web/ to all instances.\n'),
    );
    expect(await apply('-m', 'From git')).toEqual(successOutcome('Nothing to change.\n'));
    await publish('/config/web/', 'port=9090', '-m', 'By hand');
    // A pipeline must not reapply a value that was manually overridden.
    expect(await apply('-m', 'From git')).toMatchObject({ code: 1, stdout: expect.stringContaining('1 conflict') });
    expect((await apply('-m', 'From git', '--force')).stdout).toContain('Published release 3 of /config/web/');
  });

  it('reports invalid input and changes nothing', async () => {
    await publishThreeReleases();
    const before = await currentRevision();
    const cases: [string[], number, string][] = [
      [['-m', 'x'], 128, 'config publish requires a prefix'],
      [['/config/web/', 'port=1'], 128, 'a release requires a message; add -m MESSAGE'],
      [['/config/web/', 'port', '-m', 'x'], 128, 'port: expected NAME=VALUE'],
      [['/config/web/', '/port=1', '-m', 'x'], 128, '/port: option names must be relative to /config/web/'],
      [['/config/web/', 'a=1', 'a=2', '-m', 'x'], 128, 'a is specified more than once'],
      [['/config/web/', '--delete', 'none', '-m', 'x'], 3, '/config/web/none does not exist'],
      [['/config/web/@1', 'port=1', '-m', 'x'], 128, 'cannot modify /config/web/@1'],
      [['/config/web/@9', '-m', 'x'], 3, '/config/web/ has no release 9: releases 1 to 3 are available'],
      [['/config/none/', '-m', 'x'], 3, 'no keys found under /config/none/'],
      [['/config/', '-m', 'x'], 1, '/config/ overlaps /config/web/, which already has releases'],
      [['/config/web/db/', '-m', 'x'], 1, '/config/web/db/ overlaps /config/web/, which already has releases'],
      [['/', '-m', 'x'], 128, 'keys under /_roster/ are reserved for Roster'],
    ];
    for (const [args, code, text] of cases) {
      expect(await publish(...args), args.join(' ')).toMatchObject({ code, stderr: expect.stringContaining(text) });
    }
    expect(await currentRevision()).toBe(before);
  });

  it('rejects a release with too many changes or too much data for one transaction', async () => {
    const options = Array.from({ length: 1_001 }, (_, i) => `n${i}=1`);
    for (const flags of [[], ['--plan']]) {
      expect(await publish('/config/web/', ...options, '-m', 'x', ...flags)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('1,001 changes; a release is limited to 1,000 changes'),
      });
    }
    for (const name of ['a', 'b']) await client.put(`/config/web/${name}`, 'x'.repeat(300_000));
    expect(await publish('/config/web/', '-m', 'x')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('a release is limited to'),
    });
  });

  it('history shows key changes to a user who cannot read releases', async () => {
    await publishThreeReleases();
    for (const line of [
      'user add root:x',
      'user grant-role root root',
      'user add mira:x',
      'role add web',
      'role grant-permission web read /config/web/ --prefix',
      'user grant-role mira web',
      'auth enable',
    ]) {
      expect((await run(...line.split(' '))).stderr, line).toBe('');
    }
    try {
      const history = await run('--user', 'mira:x', 'history', '/config/web/');
      expect(history).toMatchObject({ code: 0, stdout: expect.stringMatching(/^REVISION/) });
    } finally {
      await run('--user', 'root:x', 'auth', 'disable');
    }
  });
});

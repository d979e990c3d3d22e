import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { type Config, connect, type RosterClient } from '../../../../client/index.ts';
import { temporaryFolders } from '../../folders.ts';
import { rosterctl } from '../../run-ctl.ts';
import { type Store, stores } from '../../stores.ts';

const P = '/config/web/';
const schema = z.object({ port: z.string(), pool: z.coerce.number<string>().max(40) });
type Values = z.infer<typeof schema>;

/** Tests canary releases against Roster and etcd. */
describe.each(stores)('a canary on %s', (kind, start) => {
  let store: Store;
  let client: RosterClient;
  const folder = temporaryFolders();
  const programs = new Map<string, Config<Values>>();
  const run = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  const publish = (...args: string[]) => run('config', 'publish', ...args);
  const status = async () => JSON.parse((await run('config', 'status', P, '-w', 'json')).stdout);
  const settled = () => expect.poll(async () => (await run('config', 'status', P)).code, { timeout: 60_000 }).toBe(0);
  const pools = () => Object.fromEntries([...programs].map(([name, config]) => [name, config.value.pool]));

  beforeAll(async () => {
    store = await start();
    client = connect({ endpoints: [store.endpoint], timeoutMs: 30_000 });
  });
  beforeEach(async () => {
    await publish(P, 'port=8080', 'pool=10', '-m', 'First');
    for (let i = 0; i < 8; i++) {
      const [name, labels] = [`web-${i}`, { zone: i < 3 ? 'a' : 'b' }];
      programs.set(name, await client.config(P, { schema, instance: name, labels }));
    }
    // config status also succeeds before every instance has reported, so wait for all of them first.
    await vi.waitUntil(async () => (await status()).programs.length === programs.size, { timeout: 60_000 });
    await settled();
  });
  afterEach(async () => {
    for (const config of programs.values()) config.close();
    programs.clear();
    await client.etcd.delete('/', { prefix: true });
    await expect.poll(async () => (await client.etcd.getPrefix('/')).kvs.length, { timeout: 60_000 }).toBe(0);
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it('runs on the requested share of instances, and changes the keys only once promoted', async () => {
    const before = await client.etcd.getPrefix(P);
    const { stdout } = await publish(P, 'pool=20', '-m', 'For the sale', '--canary', '25%');
    expect(stdout).toMatch(
      /on 2 of 8 instances \(web-\d, web-\d\)\.\nOther instances stay on release 1\.\n {2}To promote/,
    );
    const { kvs } = await client.etcd.getPrefix(P);
    expect(kvs).toEqual(before.kvs);
    await settled();
    expect(Object.values(pools()).sort()).toEqual([10, 10, 10, 10, 10, 10, 20, 20]);
    expect((await status()).programs.filter(({ runs }: { runs: number }) => runs === 2)).toHaveLength(2);
    expect(await publish(P, 'pool=30', '-m', 'x')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('canary in progress for release 2 of /config/web/'),
    });
    const path = await folder({ port: '1' });
    expect(await run('apply', path, '--prefix', P, '--force', '-m', 'From git')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('canary in progress for release 2 of /config/web/'),
    });

    // An instance that starts mid-canary is assigned by the same rule.
    const late = await client.config(P, { schema, instance: 'web-0' });
    expect(late.value.pool).toBe(programs.get('web-0')!.value.pool);
    late.close();

    await publish(`${P}@2`, '--canary', 'zone=a');
    await settled();
    expect(pools()).toMatchObject({ 'web-0': 20, 'web-1': 20, 'web-2': 20, 'web-3': 10, 'web-7': 10 });
    expect((await publish(`${P}@2`)).stdout).toContain('Published release 2 of /config/web/ to all instances.');
    await settled();
    expect(new Set(Object.values(pools()))).toEqual(new Set([20]));
    expect(await client.get(`${P}pool`)).toBe('20');
  });

  it('reports which instance rejected it, and is aborted by republishing the stable release', async () => {
    await publish(P, 'pool=50', '-m', 'For the sale', '--canary', 'instance=web-7');
    await expect
      .poll(async () => (await run('config', 'status', P)).stdout, { timeout: 60_000 })
      .toMatch(
        /^Release 1: running on 7 of 7 instances\.\nRelease 2 \(canary\): running on 0 of 1 instances\.\n {2}web-7 is running release 1 because it rejected release 2: .*pool/,
      );
    expect(pools()['web-7']).toBe(10);
    expect((await publish(`${P}@1`)).stdout).toBe(
      'Aborted the canary for release 2. Release 1 is active for all instances.\n',
    );
    await settled();
    const history = JSON.parse((await run('history', P, '-w', 'json')).stdout);
    expect(history.releases[0]).toMatchObject({ release: 2, only: '1 of 8, ended' });
    // The aborted release number is not reused.
    expect((await publish(P, 'pool=12', '-m', 'Less')).stdout).toContain('Published release 3 of /config/web/');
  });

  it('counts as a rollback when republished only if it was promoted, not if it was aborted', async () => {
    await publish(P, 'pool=20', '-m', 'For the sale', '--canary', '2');
    await publish(`${P}@1`);
    expect((await publish(`${P}@2`)).stdout).toContain(
      'release 3 of /config/web/ to all instances (copy of release 2).',
    );
    await publish(P, 'pool=30', '-m', 'More', '--canary', '2');
    await publish(`${P}@4`);
    await publish(P, 'pool=40', '-m', 'Even more');
    expect((await publish(`${P}@4`)).stdout).toContain('to all instances (rollback to release 4).');
    const { stdout } = await run('history', P);
    expect(stdout.match(/\((?:copy|rollback)[^)]*\)/g)?.map((label) => label.replace(/\s+/g, ' '))).toEqual([
      '(rollback to release 4)',
      '(copy of release 2)',
    ]);
  });

  it('fits in 80 columns in history, with the message below its row if the columns are wide', async () => {
    await publish(
      P,
      'pool=20',
      '-m',
      'Raise the pool size for the sale',
      '--canary',
      '2',
      '--author',
      'alexandra@build-host',
    );
    await run('config', 'abort', P, '--author', 'alexandra@build-host');
    const lines = (await run('history', P)).stdout.split('\n');
    expect(lines.slice(0, 3)).toEqual([
      expect.stringMatching(/^RELEASE +TIME +AUTHOR +TARGET$/),
      expect.stringMatching(/^ +2 .* alexandra@build-host \(unverified\) {2}2 of 8, ended$/),
      '           Raise the pool size for the sale',
    ]);
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
  });

  it('shows its publisher in history separately from the user who promoted it', async () => {
    await publish(P, 'pool=20', '-m', 'For the sale', '--canary', '2', '--author', 'ann');
    expect(await publish(`${P}@2`, '--author', 'bob')).toMatchObject({ code: 0 });
    const { releases } = JSON.parse((await run('history', P, '-w', 'json')).stdout);
    expect(releases[0]).toMatchObject({ release: 2, by: 'ann', message: 'For the sale' });
    expect(releases[0].editors).toEqual(kind === 'Roster' ? ['bob'] : undefined);
  });

  it('is promoted after the --promote-after delay, or aborted if an instance rejects the release', async () => {
    const trial = ['--canary', '2', '--promote-after', '4s'];
    const good = await publish(P, 'pool=20', '-m', 'good', ...trial);
    expect(good).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('Published release 2 of /config/web/ to all instances.'),
    });
    await settled();
    const bad = await publish(P, 'pool=99', '-m', 'bad', ...trial);
    expect(bad).toMatchObject({ code: 1, stderr: expect.stringMatching(/web-\d rejected release 3: .*pool/) });
    await settled();
    expect(new Set(Object.values(pools()))).toEqual(new Set([20]));
  });

  it('accepts --everyone-after as an alias of --promote-after', async () => {
    const promoted = await publish(P, 'pool=20', '-m', 'good', '--canary', '2', '--everyone-after', '4s');
    expect(promoted).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('Published release 2 of /config/web/ to all instances.'),
    });
    await settled();
    expect(new Set(Object.values(pools()))).toEqual(new Set([20]));
  });

  it.each(['config publish', 'apply'])('validates --promote-after and its alias in %s', async (line) => {
    const command = line.split(' ');
    const args = line === 'apply' ? [await folder({ pool: '20' }), '--prefix', P, '--force'] : [P, 'pool=20'];
    const errorOf = async (...flags: string[]) => {
      const { code, stderr } = await run(...command, ...args, '-m', 'why', ...flags);
      expect(code).not.toBe(0);
      return stderr;
    };
    expect(await errorOf('--canary', '1', '--promote-after', '1s', '--everyone-after', '1s')).toContain(
      '--everyone-after is an alias of --promote-after; specify only one',
    );
    for (const flag of ['--promote-after', '--everyone-after']) {
      expect(await errorOf(flag, '1s')).toContain(`${flag} requires --canary`);
      expect(await errorOf('--canary', '1', flag, 'soon')).toContain(`${flag} soon: expected a duration`);
    }
    expect(JSON.parse((await run('history', P, '-w', 'json')).stdout).releases).toHaveLength(1);
    const { stdout: help } = await run(...command, '--help');
    expect(help).toContain('--promote-after <duration>');
    expect(help.match(/--everyone-after/g)).toHaveLength(1);
  });

  it('can be started by apply, which manages the keys once it is promoted', async () => {
    const apply = async (files: Record<string, string>, ...more: string[]) =>
      run('apply', await folder(files), '--prefix', P, '--prune', '-m', 'From git', ...more);
    expect(await apply({ port: '8080', pool: '10', zone: 'a' })).toMatchObject({ code: 0 });
    await settled();
    const tried = await apply({ port: '8080', pool: '20', mode: 'fast' }, '--canary', 'instance=web-1');
    expect(tried).toMatchObject({ code: 0, stdout: expect.stringContaining('on 1 of 8 instances (web-1)') });
    await settled();
    expect(pools()).toMatchObject({ 'web-1': 20, 'web-2': 10 });
    await publish(`${P}@3`);
    await settled();
    // The promoted values do not conflict, and apply may prune the keys that it wrote.
    const bad = await apply({ port: '8080', pool: '90' }, '--canary', '1', '--everyone-after', '1m');
    expect(bad).toMatchObject({ code: 1, stderr: expect.stringMatching(/web-\d rejected release 4: .*pool/) });
    expect(await apply({ port: '8080', pool: '30' })).toMatchObject({ code: 0 });
    const { kvs } = await client.etcd.getPrefix(P);
    expect(kvs.map(({ key }) => key)).toEqual([`${P}pool`, `${P}port`]);
    const unexplained = await run('apply', '.', '--prefix', P, '--canary', '1');
    expect(unexplained).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('requires a release message; add -m'),
    });
  });

  it('starts an instance on the last valid release when the current values are invalid, and reports it', async () => {
    await publish(P, 'pool=20', '-m', 'More');
    await settled();
    const start = () => client.config(P, { schema, instance: 'late' });
    const told = async () => (await run('config', 'status', P)).stdout;
    // A key is changed manually, outside a release.
    await client.put(`${P}pool`, '70');
    let late = await start();
    expect(late.value.pool).toBe(20);
    expect(late.problem?.message).toContain('/config/web/pool');
    await expect
      .poll(told, { timeout: 60_000 })
      .toContain('late is running release 2 but rejected the current values: ');
    late.close();
    // The latest release is itself invalid.
    await publish(P, 'pool=80', '-m', 'Too many');
    late = await start();
    expect(late.value.pool).toBe(20);
    await expect.poll(told, { timeout: 60_000 }).toContain('late is running release 2 because it rejected release 3: ');
    await publish(P, 'pool=30', '-m', 'Fewer');
    await expect.poll(() => late.value.pool).toBe(30);
    await settled();
    late.close();
  });

  it('reports when no instance matches, and lists the prefixes that have releases', async () => {
    expect(await publish(P, 'pool=20', '-m', 'x', '--canary', 'zone=c')).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('no instance matches zone=c (8 subscribed)'),
    });
    expect((await run('config', 'status', '/config/none/')).stderr).toContain('prefixes with releases: /config/web/');
  });
});

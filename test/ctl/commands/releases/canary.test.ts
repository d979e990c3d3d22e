import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { type Config, connect, type RosterClient } from '../../../../client/index.ts';
import { formatSubscriberKey } from '../../../../model/releases/report.ts';
import { rosterctl } from '../../run-ctl.ts';
import { type Store, tieredStores } from '../../stores.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

const PREFIX = '/config/web/';
const schema = z.object({ port: z.string(), pool: z.coerce.number<string>().max(40) });
type Values = z.infer<typeof schema>;

/** Tests canary releases against Roster and etcd. */
describe.each(tieredStores)('a canary on %s', (kind, start) => {
  let store: Store;
  let client: RosterClient;
  const makeTempDir = createTempDirFactory();
  const instances = new Map<string, Config<Values>>();
  const run = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  const publish = (...args: string[]) => run('config', 'publish', ...args);
  const readStatus = async () => JSON.parse((await run('config', 'status', PREFIX, '-w', 'json')).stdout);
  const waitUntilSettled = () =>
    expect.poll(async () => (await run('config', 'status', PREFIX)).code, { timeout: 60_000 }).toBe(0);
  const readPoolSizes = () => Object.fromEntries([...instances].map(([name, config]) => [name, config.value.pool]));

  beforeAll(async () => {
    store = await start();
    client = connect({ endpoints: [store.endpoint], timeoutMs: 30_000 });
  });
  beforeEach(async () => {
    await publish(PREFIX, 'port=8080', 'pool=10', '-m', 'First');
    for (let i = 0; i < 8; i++) {
      const [name, labels] = [`web-${i}`, { zone: i < 3 ? 'a' : 'b' }];
      instances.set(name, await client.config(PREFIX, { schema, instance: name, labels }));
    }
    // config status also succeeds before every instance has reported, so wait for all of them first.
    await vi.waitUntil(async () => (await readStatus()).programs.length === instances.size, { timeout: 60_000 });
    await waitUntilSettled();
  });
  afterEach(async () => {
    for (const config of instances.values()) config.close();
    instances.clear();
    await client.etcd.delete('/', { prefix: true });
    await expect.poll(async () => (await client.etcd.getPrefix('/')).kvs.length, { timeout: 60_000 }).toBe(0);
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it('runs on the requested share of instances, and changes the keys only once promoted', async () => {
    const before = await client.etcd.getPrefix(PREFIX);
    const { stdout } = await publish(PREFIX, 'pool=20', '-m', 'For the sale', '--canary', '25%');
    expect(stdout).toMatch(
      /on 2 of 8 instances \(web-\d, web-\d\)\.\nOther instances stay on release 1\.\n {2}To promote/,
    );
    const { kvs } = await client.etcd.getPrefix(PREFIX);
    expect(kvs).toEqual(before.kvs);
    await waitUntilSettled();
    expect(Object.values(readPoolSizes()).sort()).toEqual([10, 10, 10, 10, 10, 10, 20, 20]);
    expect((await readStatus()).programs.filter(({ runs }: { runs: number }) => runs === 2)).toHaveLength(2);
    expect(await publish(PREFIX, 'pool=30', '-m', 'x')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('canary in progress for release 2 of /config/web/'),
    });
    const path = await makeTempDir({ port: '1' });
    expect(await run('apply', path, '--prefix', PREFIX, '--force', '-m', 'From git')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('canary in progress for release 2 of /config/web/'),
    });

    // An instance that starts mid-canary is assigned by the same rule.
    const late = await client.config(PREFIX, { schema, instance: 'web-0' });
    expect(late.value.pool).toBe(instances.get('web-0')!.value.pool);
    late.close();

    await publish(`${PREFIX}@2`, '--canary', 'zone=a');
    await waitUntilSettled();
    expect(readPoolSizes()).toMatchObject({ 'web-0': 20, 'web-1': 20, 'web-2': 20, 'web-3': 10, 'web-7': 10 });
    expect((await publish(`${PREFIX}@2`)).stdout).toContain('Published release 2 of /config/web/ to all instances.');
    await waitUntilSettled();
    expect(new Set(Object.values(readPoolSizes()))).toEqual(new Set([20]));
    expect(await client.get(`${PREFIX}pool`)).toBe('20');
  });

  it('warns if processes share a name, even if that keeps a label from matching', async () => {
    const plan = (selector: string) => publish(PREFIX, 'pool=20', '--canary', selector, '--plan');
    expect(await plan('1')).toMatchObject({ code: 2, stderr: '' });
    for (const id of ['first', 'second']) {
      const report = { runs: 1, labels: {}, process: id, node: 'host' };
      await client.etcd.put(formatSubscriberKey(PREFIX, 'worker', id), JSON.stringify(report));
    }
    const stderr = expect.stringContaining('Warning: several processes share an instance name: worker\n');
    expect(await plan('1')).toMatchObject({ code: 2, stderr });
    expect(await plan('zone=c')).toMatchObject({ code: 3, stderr });
  });

  it('reports which instance rejected it, and is aborted by republishing the stable release', async () => {
    await publish(PREFIX, 'pool=50', '-m', 'For the sale', '--canary', 'instance=web-7');
    await expect
      .poll(async () => (await run('config', 'status', PREFIX)).stdout, { timeout: 60_000 })
      .toMatch(
        /^Release 1: running on 7 of 7 instances\.\nRelease 2 \(canary\): running on 0 of 1 instances\.\n {2}web-7 is running release 1 because it rejected release 2: .*pool/,
      );
    expect(readPoolSizes()['web-7']).toBe(10);
    expect((await publish(`${PREFIX}@1`)).stdout).toBe(
      'Aborted the canary for release 2. Release 1 is active for all instances.\n',
    );
    await waitUntilSettled();
    const history = JSON.parse((await run('history', PREFIX, '-w', 'json')).stdout);
    expect(history.releases[0]).toMatchObject({ release: 2, only: '1 of 8, ended' });
    // The aborted release number is not reused.
    expect((await publish(PREFIX, 'pool=12', '-m', 'Less')).stdout).toContain('Published release 3 of /config/web/');
  });

  it('counts as a rollback when republished only if it was promoted, not if it was aborted', async () => {
    await publish(PREFIX, 'pool=20', '-m', 'For the sale', '--canary', '2');
    await publish(`${PREFIX}@1`);
    expect((await publish(`${PREFIX}@2`)).stdout).toContain(
      'release 3 of /config/web/ to all instances (copy of release 2).',
    );
    await publish(PREFIX, 'pool=30', '-m', 'More', '--canary', '2');
    await publish(`${PREFIX}@4`);
    await publish(PREFIX, 'pool=40', '-m', 'Even more');
    expect((await publish(`${PREFIX}@4`)).stdout).toContain('to all instances (rollback to release 4).');
    const { stdout } = await run('history', PREFIX);
    expect(stdout.match(/\((?:copy|rollback)[^)]*\)/g)?.map((label) => label.replace(/\s+/g, ' '))).toEqual([
      '(rollback to release 4)',
      '(copy of release 2)',
    ]);
  });

  it('fits its history entry in 80 columns, moving the message below the row if needed', async () => {
    await publish(
      PREFIX,
      'pool=20',
      '-m',
      'Raise the pool size for the sale',
      '--canary',
      '2',
      '--author',
      'alexandra@build-host',
    );
    await run('config', 'abort', PREFIX, '--author', 'alexandra@build-host');
    const lines = (await run('history', PREFIX)).stdout.split('\n');
    expect(lines.slice(0, 3)).toEqual([
      expect.stringMatching(/^RELEASE +TIME +AUTHOR +TARGET$/),
      expect.stringMatching(/^ +2 .* alexandra@build-host \(unverified\) {2}2 of 8, ended$/),
      '           Raise the pool size for the sale',
    ]);
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
  });

  it('shows its publisher in history separately from the user who promoted it', async () => {
    await publish(PREFIX, 'pool=20', '-m', 'For the sale', '--canary', '2', '--author', 'ann');
    expect(await publish(`${PREFIX}@2`, '--author', 'bob')).toMatchObject({ code: 0 });
    const { releases } = JSON.parse((await run('history', PREFIX, '-w', 'json')).stdout);
    expect(releases[0]).toMatchObject({ release: 2, by: 'ann', message: 'For the sale' });
    expect(releases[0].editors).toEqual(kind === 'Roster' ? ['bob'] : undefined);
  });

  it('is promoted after the --promote-after delay, or aborted if an instance rejects the release', async () => {
    const canaryFlags = ['--canary', '2', '--promote-after', '4s'];
    const good = await publish(PREFIX, 'pool=20', '-m', 'good', ...canaryFlags);
    expect(good).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('Published release 2 of /config/web/ to all instances.'),
    });
    await waitUntilSettled();
    const bad = await publish(PREFIX, 'pool=99', '-m', 'bad', ...canaryFlags);
    expect(bad).toMatchObject({ code: 1, stderr: expect.stringMatching(/web-\d rejected release 3: .*pool/) });
    await waitUntilSettled();
    expect(new Set(Object.values(readPoolSizes()))).toEqual(new Set([20]));
  });

  it.each(['config publish', 'apply'])('validates --promote-after in %s', async (line) => {
    const command = line.split(' ');
    const args =
      line === 'apply' ? [await makeTempDir({ pool: '20' }), '--prefix', PREFIX, '--force'] : [PREFIX, 'pool=20'];
    const runExpectingError = async (...flags: string[]) => {
      const { code, stderr } = await run(...command, ...args, '-m', 'why', ...flags);
      expect(code).not.toBe(0);
      return stderr;
    };
    expect(await runExpectingError('--promote-after', '1s')).toContain('--promote-after requires --canary');
    expect(await runExpectingError('--canary', '1', '--promote-after', 'soon')).toContain(
      '--promote-after soon: expected a duration',
    );
    expect(JSON.parse((await run('history', PREFIX, '-w', 'json')).stdout).releases).toHaveLength(1);
    const { stdout: help } = await run(...command, '--help');
    expect(help).toContain('--promote-after <duration>');
  });

  it('can be started by apply, which manages the keys once it is promoted', async () => {
    const apply = async (files: Record<string, string>, ...flags: string[]) =>
      run('apply', await makeTempDir(files), '--prefix', PREFIX, '--prune', '-m', 'From git', ...flags);
    expect(await apply({ port: '8080', pool: '10', zone: 'a' })).toMatchObject({ code: 0 });
    await waitUntilSettled();
    const canary = await apply({ port: '8080', pool: '20', mode: 'fast' }, '--canary', 'instance=web-1');
    expect(canary).toMatchObject({ code: 0, stdout: expect.stringContaining('on 1 of 8 instances (web-1)') });
    await waitUntilSettled();
    expect(readPoolSizes()).toMatchObject({ 'web-1': 20, 'web-2': 10 });
    await publish(`${PREFIX}@3`);
    await waitUntilSettled();
    // The promoted values do not conflict, and apply may prune the keys that it wrote.
    const bad = await apply({ port: '8080', pool: '90' }, '--canary', '1', '--promote-after', '1m');
    expect(bad).toMatchObject({ code: 1, stderr: expect.stringMatching(/web-\d rejected release 4: .*pool/) });
    expect(await apply({ port: '8080', pool: '30' })).toMatchObject({ code: 0 });
    const { kvs } = await client.etcd.getPrefix(PREFIX);
    expect(kvs.map(({ key }) => key)).toEqual([`${PREFIX}pool`, `${PREFIX}port`]);
    const withoutMessage = await run('apply', '.', '--prefix', PREFIX, '--canary', '1');
    expect(withoutMessage).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('requires a release message; add -m'),
    });
  });

  it('starts an instance on the last valid release when the current values are invalid, and reports it', async () => {
    await publish(PREFIX, 'pool=20', '-m', 'More');
    await waitUntilSettled();
    const start = () => client.config(PREFIX, { schema, instance: 'late' });
    const readStatusText = async () => (await run('config', 'status', PREFIX)).stdout;
    // A key is changed manually, outside a release.
    await client.put(`${PREFIX}pool`, '70');
    let late = await start();
    expect(late.value.pool).toBe(20);
    expect(late.problem?.message).toContain('/config/web/pool');
    await expect
      .poll(readStatusText, { timeout: 60_000 })
      .toContain('late is running release 2 but rejected the current values: ');
    late.close();
    // The latest release is itself invalid.
    await publish(PREFIX, 'pool=80', '-m', 'Too many');
    late = await start();
    expect(late.value.pool).toBe(20);
    await expect
      .poll(readStatusText, { timeout: 60_000 })
      .toContain('late is running release 2 because it rejected release 3: ');
    await publish(PREFIX, 'pool=30', '-m', 'Fewer');
    await expect.poll(() => late.value.pool).toBe(30);
    await waitUntilSettled();
    late.close();
  });

  it('reports when no instance matches, and lists the prefixes that have releases', async () => {
    expect(await publish(PREFIX, 'pool=20', '-m', 'x', '--canary', 'zone=c')).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('no instance matches zone=c (8 subscribed)'),
    });
    expect((await run('config', 'status', '/config/none/')).stderr).toContain('prefixes with releases: /config/web/');
  });
});

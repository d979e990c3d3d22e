import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { CredentialCalls } from '../../../../client/etcd/credentials.ts';
import { Client } from '../../../../client/index.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { ACCESS_PAGE_BYTES } from '../../../../server/api/rpc/access-export.ts';
import { hasRow, readAccessHistory } from '../../../../server/storage/snapshot/access-archive.ts';
import { listBackupFiles } from '../../../../server/storage/snapshot/backup-directory.ts';
import { readArchivedChanges } from '../../../../server/storage/snapshot/change-archive.ts';
import { frameRecord } from '../../../../server/storage/snapshot/record-file.ts';
import { buildVersion, hasCommit } from '../../../e2e/cluster/releases.ts';
import { TestMember } from '../../../server/api/security/member.ts';
import { RELEASED_COMMITS } from '../../../support/released-versions.ts';
import { startRoster } from '../../../support/roster.ts';
import { rosterctl } from '../../run-ctl.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

/** Tests that `backup --archive` carries users, roles and credentials into a restore. */

const makeTempDir = createTempDirFactory();
const UNKNOWN_REVOCATIONS = 'cannot know what was revoked after the snapshot';
const ARCHIVE_FLAGS = ['--every', '1h', '--archive'];

function connect(endpoint: string) {
  const client = new Client({ endpoints: [endpoint], user: 'root', password: 'pw', timeoutMs: 30_000 });
  onTestFinished(() => client.close());
  const ctl = async (line: string) => {
    const { code, stdout, stderr } = await rosterctl([
      '--endpoints',
      endpoint,
      '--user',
      'root:pw',
      ...line.split(' '),
    ]);
    expect(code, stderr).toBe(0);
    return stdout;
  };
  return { client, ctl, calls: new CredentialCalls(client) };
}

async function setUp(endpoint: string) {
  for (const line of ['user add root:pw', 'user grant-role root root', 'auth enable'])
    expect(await rosterctl(['--endpoints', endpoint, ...line.split(' ')])).toMatchObject({ code: 0 });
  const store = connect(endpoint);
  await store.ctl('user add app:pw');
  await store.client.put('/k', '1');
  await store.calls.createToken({ name: 'ci', user: 'app', ttlSeconds: 0 });
  return { ...store, endpoint, directory: await makeTempDir() };
}

async function startStore() {
  const member = await TestMember.start();
  onTestFinished(() => member.stop());
  return setUp(member.endpoint);
}

type Store = Awaited<ReturnType<typeof setUp>>;

/** Resolves once the archive's state after the newest snapshot is the store's. */
async function waitForArchive({ client, directory }: Store): Promise<void> {
  const isCurrent = async () => {
    const snapshotMs = (await listBackupFiles(directory, 'snapshot')).at(-1)?.timeMs ?? Number.POSITIVE_INFINITY;
    const history = await readAccessHistory(directory, snapshotMs, Number.POSITIVE_INFINITY);
    const { rows } = await client.call(rpcs.accessExport, {});
    const isEqual = history !== undefined && rows.every(({ name, value }) => hasRow(history.latest.rows, name, value));
    return isEqual && snapshotMs < Date.now();
  };
  await expect.poll(isCurrent, { timeout: 60_000 }).toBe(true);
}

async function startArchiver(store: Store, user = 'root:pw'): Promise<() => Promise<unknown>> {
  const interrupt = new AbortController();
  const args = ['--endpoints', store.endpoint, '--user', user, 'backup', store.directory, ...ARCHIVE_FLAGS];
  const running = rosterctl(args, { signal: interrupt.signal });
  const stop = () => {
    interrupt.abort();
    return running;
  };
  onTestFinished(async () => {
    await stop();
  });
  await waitForArchive(store);
  return stop;
}

async function restore(source: string, ...flags: string[]) {
  const member = new TestMember(await makeTempDir(), []);
  const result = await rosterctl([
    'snapshot',
    'restore',
    source,
    '--data-dir',
    join(member.directory, 'data'),
    ...flags,
  ]);
  expect(result).toMatchObject({ code: 0, stderr: '' });
  await member.start();
  onTestFinished(() => member.stop());
  const store = connect(member.endpoint);
  const tokens = (await store.calls.list()).filter(({ revoked_ms }) => revoked_ms === 0).map(({ name }) => name);
  const { users } = await store.client.call(rpcs.userList, {});
  return { ...store, stdout: result.stdout, tokens, users };
}

async function revokeEverything({ calls, ctl }: Store): Promise<void> {
  await calls.revokeToken('ci');
  await calls.revokeHost('stolen');
  await calls.revokeCertificate({ name: 'alice', issued_before: 1 });
  await ctl('user delete app');
  await ctl('user add new:pw');
  await calls.createToken({ name: 'new', user: 'new', ttlSeconds: 0 });
}

const REVOCATIONS = { hosts: [{ name: 'stolen' }], certificates: [{ name: 'alice' }] };

it('restores the changes to users and credentials that followed the snapshot', async () => {
  const store = await startStore();
  await startArchiver(store);
  await revokeEverything(store);
  await waitForArchive(store);

  const restored = await restore(store.directory);
  expect(restored).toMatchObject({ tokens: ['new'], users: ['new', 'root'] });
  expect(await restored.calls.listRevocations()).toMatchObject(REVOCATIONS);
  expect(restored.stdout).toMatch(/certificates are restored up to \S+Z\. Repeat any later ones\.\n$/);

  const bare = await restore((await listBackupFiles(store.directory, 'snapshot'))[0]!.path);
  expect(bare).toMatchObject({ tokens: ['ci'], stdout: expect.stringContaining(UNKNOWN_REVOCATIONS) });
});

it('returns users to the time of --until, but keeps later revocations', async () => {
  const store = await startStore();
  await startArchiver(store);
  await store.calls.createToken({ name: 'kept', user: 'root', ttlSeconds: 0 });
  await waitForArchive(store);
  const untilMs = Date.now();
  await expect.poll(() => Date.now()).toBeGreaterThan(untilMs);
  await revokeEverything(store);
  await waitForArchive(store);

  const restored = await restore(store.directory, '--until', new Date(untilMs).toISOString());
  expect(restored).toMatchObject({ tokens: ['kept'], users: ['app', 'root'] });
  expect(await restored.calls.listRevocations()).toMatchObject(REVOCATIONS);
  expect(restored.stdout).toMatch(/Repeat those that you still need\.\n {2}user app\n$/);
});

it('catches up after a restart, and never applies an archive to a newer snapshot', async () => {
  const store = await startStore();
  await (await startArchiver(store))();
  await store.calls.revokeToken('ci');
  await (await startArchiver(store))();
  expect((await restore(store.directory)).tokens).toEqual([]);

  await store.ctl('user delete app');
  await store.ctl(`backup ${store.directory}`);
  expect(await restore(store.directory)).toMatchObject({
    users: ['root'],
    stdout: expect.stringContaining(UNKNOWN_REVOCATIONS),
  });
  await store.ctl(`backup ${store.directory} --keep 1`);
  expect(await listBackupFiles(store.directory, 'access')).toEqual([]);
});

it('archives more than one page of rows', async () => {
  const store = await startStore();
  for (const name of ['a', 'b', 'c']) {
    await store.client.call(rpcs.roleAdd, { name });
    const perm = { permType: 0, key: 'k'.repeat(ACCESS_PAGE_BYTES / 2), range_end: '' };
    await store.client.call(rpcs.roleGrantPermission, { name, perm });
  }
  expect((await store.client.call(rpcs.accessExport, {})).next).toBe('authRoles/c');
  await startArchiver(store);
  const restored = await restore(store.directory);
  expect(restored.users).toEqual(['app', 'root']);
  expect((await restored.client.call(rpcs.roleList, {})).roles).toEqual(['a', 'b', 'c']);
});

it('keeps the users in the backups of a store that is rebuilt empty', async () => {
  const server = await startRoster(['--bcrypt-cost', '4']);
  onTestFinished(() => server.stop());
  const store = await setUp(server.endpoint);
  await startArchiver(store);
  await server.kill();
  await rm(server.dataDir, { recursive: true });
  await server.start();
  const findEarlier = async () => (await readdir(store.directory)).find((name) => name.startsWith('before-reset-'));
  await expect.poll(findEarlier, { timeout: 60_000 }).toBeDefined();
  await waitForArchive(store);
  const restored = await restore(join(store.directory, (await findEarlier())!));
  expect(restored).toMatchObject({ users: ['app', 'root'], stdout: expect.stringContaining('are restored up to') });
  expect(await restored.client.call(rpcs.authStatus, {})).toMatchObject({ enabled: true });
});

it('rejects an archive with a newer format', async () => {
  const store = await startStore();
  await (await startArchiver(store))();
  const { path } = (await listBackupFiles(store.directory, 'access')).at(-1)!;
  // Field 1 has the value 2.
  await writeFile(path, frameRecord(Uint8Array.of(8, 2)));
  const result = await rosterctl(['snapshot', 'restore', store.directory, '--data-dir', await makeTempDir()]);
  expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('has format 2') });
});

it.skipIf(!hasCommit(RELEASED_COMMITS['0.5.0']))(
  "restores and continues 0.5.0's archive, with its grants",
  async () => {
    const old = buildVersion(RELEASED_COMMITS['0.5.0']);
    onTestFinished(old.remove);
    const store = await startStore();
    const runOld = (user: string, args: string[]) => {
      const main = join(old.folder, 'dist/ctl/main.js');
      const child = spawn(process.execPath, [main, '--endpoints', store.endpoint, '--user', user, ...args], {
        stdio: 'ignore',
      });
      onTestFinished(() => void child.kill('SIGKILL'));
      return child;
    };
    expect(await once(runOld('root:pw', ['user', 'add', 'saver:pw', '--preset', 'backup']), 'exit')).toEqual([0, null]);
    const archiver = runOld('saver:pw', ['backup', store.directory, ...ARCHIVE_FLAGS]);
    await expect.poll(() => listBackupFiles(store.directory, 'snapshot'), { timeout: 60_000 }).toHaveLength(1);
    const { revision } = (await store.client.put('/k', '2')).header!;
    const readLast = async () => {
      let last = 0;
      for await (const changes of readArchivedChanges(store.directory, revision - 1, Date.now()))
        last = changes.revision;
      return last;
    };
    await expect.poll(readLast).toBe(revision);
    archiver.kill('SIGKILL');
    await once(archiver, 'exit');

    const restored = await restore(store.directory);
    expect(restored).toMatchObject({ tokens: ['ci'], stdout: expect.stringContaining(UNKNOWN_REVOCATIONS) });
    expect(await restored.ctl('get /k --print-value-only')).toBe('2\n');

    await startArchiver(store, 'saver:pw');
    await store.calls.revokeToken('ci');
    await waitForArchive(store);
    expect((await restore(store.directory)).tokens).toEqual([]);
  },
);

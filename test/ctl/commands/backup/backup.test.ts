import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { listBackupFiles } from '../../../../server/storage/snapshot/backup-directory.ts';
import { readArchiveFile } from '../../../../server/storage/snapshot/change-archive.ts';
import { startRoster } from '../../../support/roster.ts';
import { rosterctl } from '../../run-ctl.ts';
import { type Store, stores } from '../../stores.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

const makeTempDir = createTempDirFactory();

/** Returns the time at which `key` was written at `revision`, or 0 if unknown. */
async function fetchWriteTime(client: Client, key: string, revision: number): Promise<number> {
  const response = await client.authors({ changes: [{ key, revision }] }).catch(() => undefined);
  return response?.authors[0]?.time_ms ?? 0;
}

/** Restores a store from `source`, and returns its key-value pairs and their write times. */
async function restoreAndRead(
  source: string,
  ...flags: string[]
): Promise<{ stdout: string; pairs: Record<string, string>; writeTimes: Record<string, number> }> {
  const tempDir = await mkdtemp(join(tmpdir(), 'roster-restored-'));
  const dataDir = join(tempDir, 'data');
  try {
    const { code, stdout, stderr } = await rosterctl(['snapshot', 'restore', source, '--data-dir', dataDir, ...flags]);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    const store = await startRoster(['--data-dir', dataDir]);
    const client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
    try {
      const { kvs } = await client.getPrefix('');
      const pairs = Object.fromEntries(kvs.map(({ key, value }) => [key, Buffer.from(value).toString()]));
      const times: Record<string, number> = {};
      for (const { key, mod_revision } of kvs) times[key] = await fetchWriteTime(client, key, mod_revision);
      return { stdout, pairs, writeTimes: times };
    } finally {
      client.close();
      await store.stop();
    }
  } finally {
    await rm(tempDir, { recursive: true, force: true });
  }
}

describe.each(stores)('backup of %s', (name, start) => {
  let store: Store;
  let client: Client;
  const backup = (args: string[], signal?: AbortSignal) =>
    rosterctl(['backup', ...args], { env: { ETCDCTL_ENDPOINTS: store.endpoint }, ...(signal && { signal }) });

  beforeAll(async () => {
    store = await start();
    client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it('saves verified snapshots and retains the requested number', async () => {
    const path = await makeTempDir({ 'notes.txt': 'not of backup' });
    for (const value of ['1', '2', '3']) {
      await client.put('/b', value);
      const { code, stdout, stderr } = await backup([path, '--keep', '2']);
      expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
      expect(stdout).toMatch(/^saved snapshot-\d{8}T\d{6}Z-\d+\.db: revision \d+, /);
    }
    const files = await listBackupFiles(path, 'snapshot');
    expect(files.map(({ revision }) => revision)).toHaveLength(2);
    expect(await readdir(path)).toHaveLength(3);
    expect((await restoreAndRead(path)).pairs).toEqual({ '/b': '3' });

    // If the newest snapshot is corrupt, the previous one is restored.
    const newest = files.at(-1)!.path;
    const content = await readFile(newest);
    content[content.length >> 1]! ^= 1;
    await writeFile(newest, content);
    const { stdout, pairs } = await restoreAndRead(path);
    expect(stdout).toContain(`skipped ${newest}: `);
    expect(pairs).toEqual({ '/b': '2' });
    const checked = await rosterctl(['snapshot', 'status', path]);
    expect(checked).toEqual({
      code: 0,
      stdout: (await rosterctl(['snapshot', 'status', files[0]!.path])).stdout,
      stderr: expect.stringMatching(/^skipped .*\nthe newest valid snapshot is .*\.db\n$/),
    });
    await client.delete('/b');
  });

  it('reports when the next snapshot is due, and locks the directory while waiting', async () => {
    const path = await makeTempDir();
    expect(await backup([path])).toMatchObject({ code: 0, stderr: '' });
    const [first] = await listBackupFiles(path, 'snapshot');
    const interrupt = new AbortController();
    let output = '';
    const running = rosterctl(['backup', path, '--every', '1h'], {
      env: { ETCDCTL_ENDPOINTS: store.endpoint },
      signal: interrupt.signal,
      onStdout: (text) => {
        output = text;
      },
    });
    try {
      const due = new Date(first!.timeMs + 3_600_000).toISOString().replace('.000', '');
      await expect
        .poll(() => output)
        .toBe(`the newest snapshot is ${basename(first!.path)}; the next one is due at ${due}\n`);
      expect(await backup([path])).toEqual({
        code: 1,
        stdout: '',
        stderr: `Error: the backup directory ${path} is in use by this process\n`,
      });
    } finally {
      interrupt.abort();
    }
    expect(await running).toMatchObject({ code: 0, stderr: '' });
    expect(await readdir(path)).toEqual([basename(first!.path)]);
  });

  it('restores to any point in time from snapshots and archived changes', async () => {
    const path = await makeTempDir();
    const interrupt = new AbortController();
    const readLastArchivedRevision = async () => {
      let last = 0;
      for (const file of await listBackupFiles(path, 'changes')) {
        for await (const { revision } of readArchiveFile(file.path)) last = revision;
      }
      return last;
    };
    const put = async (key: string, value: string) => (await client.put(key, value)).header!.revision;
    const oldest = await put('/before', '1');
    const running = backup([path, '--every', '1h', '--archive'], interrupt.signal);
    // The timestamp in a snapshot's name is its completion time, rounded up to the second.
    const isComplete = async () => ((await listBackupFiles(path, 'snapshot'))[0]?.timeMs ?? Date.now()) < Date.now();
    await expect.poll(isComplete).toBe(true);

    await expect.poll(readLastArchivedRevision).toBe(await put('/port', '80'));
    const firstAt = Date.now() + 1;
    await expect.poll(() => Date.now()).toBeGreaterThan(firstAt);
    await client.txn({
      success: ['/x', '/y'].map((key) => {
        return {
          request_put: {
            key,
            value: Buffer.from('1'),
            lease: 0n,
            prev_kv: false,
            ignore_value: false,
            ignore_lease: false,
          },
        };
      }),
    });
    const good = await put('/port', '81');
    await expect.poll(readLastArchivedRevision).toBe(good);
    const deleteAt = Date.now() + 1;
    await expect.poll(() => Date.now()).toBeGreaterThan(deleteAt);
    await client.delete('/', { prefix: true });
    const last = await put('/after', '1');
    await expect.poll(readLastArchivedRevision).toBe(last);
    interrupt.abort();
    expect(await running).toMatchObject({ code: 0, stderr: '' });

    const before = await restoreAndRead(path, '--until', new Date(deleteAt).toISOString());
    expect(before.pairs).toEqual({ '/before': '1', '/port': '81', '/x': '1', '/y': '1' });
    // Write times are restored from both the snapshot and the archive.
    expect(before.writeTimes['/port']! > 0).toBe(name === 'Roster');
    expect(before.writeTimes['/before']).toBe(await fetchWriteTime(client, '/before', oldest));
    expect(before.writeTimes['/port']).toBe(await fetchWriteTime(client, '/port', good));
    expect(before.stdout).toMatch(/^replayed 3 archived revisions, up to .*\nrestored /);
    const first = await restoreAndRead(path, '--until', new Date(firstAt).toISOString());
    expect(first.stdout).toMatch(/^replayed 1 archived revision, up to /);
    expect((await restoreAndRead(path)).pairs).toEqual({ '/after': '1' });
    await client.delete('/', { prefix: true });
  });

  it('resumes an archive, and saves a snapshot if changes were compacted in the meantime', async () => {
    const path = await makeTempDir();
    const run = async (until: () => Promise<boolean>) => {
      const interrupt = new AbortController();
      const running = backup([path, '--every', '1h', '--archive'], interrupt.signal);
      await expect.poll(until).toBe(true);
      interrupt.abort();
      return running;
    };
    const countSnapshots = async () => (await listBackupFiles(path, 'snapshot')).length;
    await client.put('/c', '1');
    await run(async () => (await countSnapshots()) === 1);
    await client.put('/c', '2');
    const { header } = await client.put('/c', '3');
    await client.compact(header!.revision, { physical: true });
    // The timestamp in a snapshot's name has one-second resolution, so wait until it has passed.
    const saved = (await listBackupFiles(path, 'snapshot'))[0]!.timeMs;
    await expect.poll(() => Date.now()).toBeGreaterThan(saved);
    const second = await run(async () => (await countSnapshots()) === 2);
    expect(second.stderr).toMatch(/^revisions \d+ to \d+ were compacted before they could be archived/);
    expect((await restoreAndRead(path)).pairs).toEqual({ '/c': '3' });
    const { stderr } = await rosterctl([
      'snapshot',
      'restore',
      path,
      '--until',
      new Date(saved).toISOString(),
      '--data-dir',
      join(path, 'none'),
    ]);
    expect(stderr).toBe('');
    await client.delete('/c');
  });

  it('rejects invalid arguments and unusable paths', async () => {
    const runForStderr = async (...args: string[]) => (await backup(args)).stderr;
    expect(await runForStderr()).toContain('backup requires exactly one directory');
    expect(await runForStderr('/tmp', '--archive')).toContain('--archive requires --every');
    expect(await runForStderr('/tmp', '--every', 'often')).toContain('invalid argument "often" for "--every" flag');
    expect(await runForStderr('/dev/null/x')).toContain('cannot use /dev/null/x: ');
    const empty = await makeTempDir();
    const restore = await rosterctl(['snapshot', 'restore', empty, '--data-dir', join(empty, 'data')]);
    expect(restore).toMatchObject({ code: 1, stderr: expect.stringContaining('contains no valid snapshot') });
    expect((await rosterctl(['snapshot', 'restore', empty, '--until', 'noon'])).stderr).toContain(
      'is not a valid time',
    );
    const missing = join(empty, 'none');
    expect(await rosterctl(['snapshot', 'restore', missing, '--data-dir', join(empty, 'data')])).toMatchObject({
      code: 1,
      stderr: `Error: cannot read the snapshot ${missing}: no such file or directory\n`,
    });
  });
});

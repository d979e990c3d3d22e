import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { startEmbedded } from '../../../support/embedded.ts';
import { rosterctl } from '../../run-ctl.ts';
import { type Store, stores } from '../../stores.ts';
import { createTempDirFactory, writeFiles } from '../../temp-dirs.ts';

/** Tests rosterctl apply against Roster and etcd. */
describe.each(stores)('apply on %s', (_name, start) => {
  let store: Store;
  let client: Client;
  const makeTempDir = createTempDirFactory();
  const apply = (path: string, ...flags: string[]) =>
    rosterctl(['apply', path, '--prefix', '/config/web/', ...flags], { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  const currentRevision = async () => (await client.range({ key: 'x' })).header!.revision;
  const readValues = async (prefix = '/config/') => {
    const { kvs } = await client.getPrefix(prefix);
    return Object.fromEntries(kvs.map(({ key, value }) => [key, Buffer.from(value).toString()]));
  };

  beforeAll(async () => {
    store = await start();
    client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
  });
  afterEach(() => client.delete('/', { prefix: true }));
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it('writes nothing if the store rejects a later transaction', async () => {
    const path = await makeTempDir({ a: '1', b: '2', c: 'x'.repeat(1_600_000) });
    expect(await apply(path)).toMatchObject({ code: 1, stderr: expect.stringContaining('request size limit') });
    expect(await readValues()).toEqual({});
  });

  it('prints the plan with exit code 2, then applies all changes in one transaction', async () => {
    await client.put('/config/web/other', 'of somebody else');
    const path = await makeTempDir({ port: '8080', 'db/host': 'db1', 'nginx.conf': 'listen 80;\nend\n' });
    const summary = '3 to create, 0 to change, 0 to delete, 0 unchanged\n';
    const plan = `+ /config/web/db/host  "db1"\n+ /config/web/nginx.conf  "listen 80;\\nend\\n"\n+ /config/web/port  "8080"\n\n${summary}`;
    const before = await currentRevision();
    expect(await apply(path, '--plan')).toEqual({
      code: 2,
      stdout: `${plan}Plan only: nothing was changed.\n`,
      stderr: '',
    });
    expect((await apply(path, '--plan', '--keys-only')).stdout).toBe(
      `${plan.replace(/ {2}".*"$/gm, '')}Plan only: nothing was changed.\n`,
    );
    expect(await currentRevision()).toBe(before);

    expect(await apply(path)).toEqual({
      code: 0,
      stdout: `${plan}Changed 3 keys in 1 transaction.\n`,
      stderr: '',
    });
    const { kvs } = await client.getPrefix('/config/web/');
    expect(kvs.filter(({ mod_revision }) => mod_revision === before + 1)).toHaveLength(3);
    const after = await currentRevision();
    const applied = {
      '/config/web/db/host': 'db1',
      '/config/web/nginx.conf': 'listen 80;\nend\n',
      '/config/web/other': 'of somebody else',
      '/config/web/port': '8080',
    };
    expect(await readValues()).toEqual(applied);

    // A second run writes nothing.
    expect(await apply(path)).toMatchObject({ code: 0, stdout: expect.stringContaining('Nothing to change.\n') });
    expect(await apply(path, '--plan')).toMatchObject({ code: 0 });
    expect(await currentRevision()).toBe(after);
  });

  it('requires --force to prune everything when the directory is empty', async () => {
    const path = await makeTempDir({ port: '8080' });
    await apply(path);
    await rm(join(path, 'port'));
    expect(await apply(path, '--prune')).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining('contains no files: nothing was deleted'),
    });
    expect(await readValues()).toEqual({ '/config/web/port': '8080' });
    expect((await apply(path, '--prune', '--force')).code).toBe(0);
    expect(await readValues()).toEqual({});
  });

  it('deletes only keys that it manages, and only with --prune', async () => {
    await client.put('/config/web/same', 'was there before');
    await client.put('/config/webshop', 'neighbour');
    const path = await makeTempDir({ old: '1', edited: '1', same: 'was there before', stays: '1' });
    expect((await apply(path)).code).toBe(0);
    // A second directory applied to a nested prefix keeps its own records.
    const inner = await makeTempDir({ key: '1' });
    expect((await apply(inner, '--prefix', '/config/web/inner')).code).toBe(0);
    await client.put('/config/web/edited', 'by hand');
    for (const name of ['old', 'edited', 'same']) await rm(join(path, name));

    expect((await apply(path)).stdout).toContain('No longer in the directory: 3 keys.');
    expect(Object.keys(await readValues())).toHaveLength(6);

    const rejected = await apply(path, '--prune');
    expect(rejected).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('found 1 conflict: nothing was changed'),
    });
    expect(rejected.stdout).toContain(
      '1 conflict:\n- /config/web/edited  "by hand"\n    modified since the last apply',
    );
    expect(Object.keys(await readValues())).toHaveLength(6);

    const pruned = await apply(path, '--prune', '--force');
    expect(pruned.stdout).toContain('Keeping 1 key not managed by rosterctl apply.\n');
    expect(await readValues()).toEqual({
      '/config/web/inner/key': '1',
      '/config/web/same': 'was there before',
      '/config/web/stays': '1',
      '/config/webshop': 'neighbour',
    });
  });

  it('does not overwrite out-of-band changes, and accepts them once they are in the directory', async () => {
    await client.put('/config/web/theirs', 'a');
    const path = await makeTempDir({ port: '1', gone: '1', theirs: 'b' });
    expect((await apply(path)).stdout).toContain('already exists and is not managed by rosterctl apply');
    await writeFile(join(path, 'theirs'), 'a');
    expect((await apply(path)).code).toBe(0);

    await client.put('/config/web/port', '2');
    await client.delete('/config/web/gone');
    await writeFiles(path, { port: '3', new: '1' });
    const before = await readValues();
    const rejected = await apply(path);
    expect(rejected).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('found 2 conflicts: nothing was changed\nhint: '),
    });
    expect(rejected.stdout).toContain('+ /config/web/gone  "1"\n    deleted since the last apply\n');
    expect(rejected.stdout).toContain('~ /config/web/port\n    "2" -> "3"\n    modified since the last apply');
    expect(await readValues()).toEqual(before);
    expect((await apply(path, '--plan')).code).toBe(1);

    // Once the out-of-band value is copied into the directory, the next change no longer conflicts.
    await writeFile(join(path, 'port'), '2');
    await rm(join(path, 'gone'));
    expect((await apply(path)).code).toBe(0);
    await writeFiles(path, { port: '4', theirs: 'c' });
    expect((await apply(path)).code).toBe(0);
    expect(await readValues()).toEqual({ '/config/web/new': '1', '/config/web/port': '4', '/config/web/theirs': 'c' });

    await client.put('/config/web/port', '5');
    expect((await apply(path, '--force')).code).toBe(0);
    expect(await readValues()).toMatchObject({ '/config/web/port': '4' });
  });

  it('handles editor backups, hidden files and Kubernetes volume symlinks', async () => {
    const path = await makeTempDir({
      '.git/config': 'x',
      '.hidden': 'x',
      'port~': 'x',
      '#port#': 'x',
      '..2026_01_01/port': '80\n',
      'README.md': 'x',
      'docs/page.md': 'x',
      empty: '',
      'a b/ü': 'one\r\n',
      binary: Uint8Array.of(0, 0xff, 10),
    });
    await mkdir(join(path, 'no-files'));
    await symlink('..2026_01_01', join(path, '..data'));
    await symlink('..data/port', join(path, 'port'));
    await writeFile(Buffer.from(`${path}/latin\xe9`, 'latin1'), 'x');
    expect((await apply(path, '--trim', '--exclude', 'README*', '--exclude', 'docs')).code).toBe(0);
    const { kvs } = await client.getPrefix('/config/web/');
    expect(kvs.map(({ key, value }) => [key, Buffer.from(value).toString('latin1')])).toEqual([
      ['/config/web/a b/\xc3\xbc', 'one'],
      ['/config/web/binary', '\0\xff\n'],
      ['/config/web/empty', ''],
      ['/config/web/latin\xe9', 'x'],
      ['/config/web/port', '80'],
    ]);
    await apply(path);
    expect((await readValues())['/config/web/port']).toBe('80\n');
  });

  it('creates one key per setting with --flatten', async () => {
    const path = await makeTempDir({
      'web.yaml': 'port: 8080\ntls:\n  names: [a, b]\n',
      'db.TOML': 'host = "db1"',
      'limits.JSON': '{"open": 12}',
      'motd.txt': 'hi',
    });
    expect((await apply(path, '--flatten')).code).toBe(0);
    const expected = {
      '/config/web/db/host': 'db1',
      '/config/web/limits/open': '12',
      '/config/web/motd.txt': 'hi',
      '/config/web/web/port': '8080',
      '/config/web/web/tls/names/0': 'a',
      '/config/web/web/tls/names/1': 'b',
    };
    expect(await readValues()).toEqual(expected);
    await client.delete('/', { prefix: true });
    expect((await apply(join(path, 'web.yaml'), '--flatten')).code).toBe(0);
    expect(Object.keys(await readValues())).toEqual([
      '/config/web/port',
      '/config/web/tls/names/0',
      '/config/web/tls/names/1',
    ]);
  });

  it('splits a large change set into multiple transactions and warns about it', async () => {
    const files = Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`k${i}`, `${i}`]));
    const path = await makeTempDir(files);
    const { stdout } = await apply(path);
    expect(stdout).toContain('The changes do not fit in one transaction, so clients may briefly see a partial update.');
    expect(stdout).toMatch(/\nChanged 300 keys in 5 transactions\.\n$/);
    expect(Object.keys(await readValues())).toHaveLength(300);
    expect((await apply(path)).stdout).toContain('Nothing to change.');
  });

  it('never mixes the contents of two directories that are applied concurrently', async () => {
    const names = Array.from({ length: 20 }, (_, i) => `k${i}`);
    const dirs = await Promise.all(
      ['a', 'b'].map((value) => makeTempDir(Object.fromEntries(names.map((name) => [name, value])))),
    );
    for (let round = 0; round < 5; round++) {
      const outcomes = await Promise.all(dirs.map((path) => apply(path)));
      expect(outcomes.some(({ code }) => code === 0)).toBe(true);
      expect(new Set(Object.values(await readValues())).size).toBe(1);
    }
  });

  it('names the file that cannot be applied', async () => {
    const outside = await makeTempDir({ secret: 'x' });
    const path = await makeTempDir({ port: '1' });
    const applyForError = async (...flags: string[]) => {
      const { code, stderr } = await apply(path, ...flags);
      return { code, stderr: stderr.replaceAll(path, 'DIR').replaceAll(outside, 'OUTSIDE') };
    };
    await symlink(join(outside, 'secret'), join(path, 'leak'));
    expect(await applyForError()).toEqual({
      code: 1,
      stderr:
        'Error: DIR/leak links to OUTSIDE/secret, which is outside the directory; use --outside-links to allow this\n',
    });
    expect((await apply(path, '--outside-links')).code).toBe(0);
    await rm(join(path, 'leak'));
    await symlink('.', join(path, 'loop'));
    expect((await applyForError()).stderr).toBe(
      'Error: DIR/loop is a symbolic link to one of its parent directories\n',
    );
    await rm(join(path, 'loop'));
    await writeFiles(path, { 'a/b': '1', 'a.yaml': 'b: 2' });
    expect((await applyForError('--flatten')).stderr).toContain('DIR/a/b and DIR/a.yaml both map to the key a/b');
    await writeFile(join(path, 'a.yaml'), 'b: [');
    expect((await applyForError('--flatten')).stderr).toMatch(/^Error: DIR\/a\.yaml: /);
    expect((await apply(join(path, 'none'))).stderr).toContain('no such file or directory');
    expect((await apply(join(path, 'port'))).stderr).toContain('is not a directory');
    expect((await apply(path, '--prefix', '/roster/')).stderr).toContain('keys under /roster/ are reserved for Roster');
  });
});

it('requires permissions only on the prefix and its records, and uses distinct exit codes for authentication failures and diffs', async () => {
  const store = await startEmbedded();
  const dir = await mkdtemp(join(tmpdir(), 'rosterctl-apply-'));
  const ctl = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  try {
    await writeFiles(dir, { port: '80' });
    for (const line of [
      'user add root:r',
      'user grant-role root root',
      'user add ci:c',
      'role add ci',
      'role grant-permission ci readwrite /config/ --prefix',
      'role grant-permission ci readwrite /roster/apply/ --prefix',
      'user grant-role ci ci',
      'auth enable',
    ]) {
      expect(await ctl(...line.split(' '))).toMatchObject({ code: 0 });
    }
    const applyAs = async (user: string, ...flags: string[]) =>
      (await ctl('apply', dir, '--user', user, ...flags)).code;
    expect(await applyAs('ci:wrong', '--prefix', '/config/', '--plan')).toBe(1);
    expect(await applyAs('ci:c', '--prefix', '/config/', '--plan')).toBe(2);
    expect(await applyAs('ci:c', '--prefix', '/config/')).toBe(0);
    expect(await applyAs('ci:c', '--prefix', '/other/')).toBe(1);
  } finally {
    await store.stop();
    await rm(dir, { recursive: true });
  }
});

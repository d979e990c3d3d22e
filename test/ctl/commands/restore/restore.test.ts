import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { startEmbedded } from '../../../support/embedded.ts';
import { startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { putMany } from '../../put-many.ts';
import { type RunOptions, rosterctl } from '../../run-ctl.ts';

/** Tests rosterctl restore against Roster and etcd. */

interface Store {
  readonly endpoint: string;
  stop(): Promise<void>;
}

const etcd = findPeer('etcd');
const stores: [string, () => Promise<Store>][] = [['Roster', () => startEmbedded()]];
if (etcd !== undefined) stores.push(['etcd', () => startEtcd(etcd)]);

describe.each(stores)('restore on %s', (_name, start) => {
  let store: Store;
  let client: Client;
  const restore = (line: string, options: RunOptions = {}) =>
    rosterctl(['restore', ...line.split(' ')], { env: { ETCDCTL_ENDPOINTS: store.endpoint }, ...options });
  const currentRevision = async () => (await client.range({ key: 'x' })).header!.revision;
  const readValues = async () => {
    const { kvs } = await client.getPrefix('/');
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

  it('prints a plan, then creates, changes and deletes keys in one transaction', async () => {
    for (const [key, value] of Object.entries({ '/a/gone': '1', '/a/port': '80', '/a/same': 's', '/b': 'kept' })) {
      await client.put(key, value);
    }
    await client.put('/a/conf', 'one\nlisten 80;\nend\n');
    const before = await readValues();
    const goodRevision = await currentRevision();
    await client.delete('/a/gone');
    await client.put('/a/port', '81');
    await client.put('/a/conf', 'one\nlisten 81;\nend\n');
    await client.put('/a/new', '1');
    await client.put('/b', 'changed');
    const badState = await readValues();

    const plan = [
      `Changes to restore revision ${goodRevision} (current revision: ${await currentRevision()}):`,
      '',
      '~ /a/conf',
      '    line 2:',
      '    - listen 81;',
      '    + listen 80;',
      '+ /a/gone  "1"',
      '- /a/new  "1"',
      '~ /a/port',
      '    "81" -> "80"',
      '',
      '1 to create, 2 to change, 1 to delete, 1 unchanged',
      '',
    ].join('\n');
    expect(await restore(`--prefix /a/ --rev ${goodRevision} --dry-run`)).toEqual({
      code: 0,
      stdout: `${plan}Dry run: nothing was changed.\n`,
      stderr: '',
    });
    expect(await restore(`--prefix /a/ --rev ${goodRevision} --plan`)).toEqual({
      code: 2,
      stdout: `${plan}Plan only: nothing was changed.\n`,
      stderr: '',
    });
    expect(await restore(`--prefix /a/ --rev ${goodRevision}`)).toEqual({
      code: 1,
      stdout: plan,
      stderr: expect.stringContaining('standard input is not a terminal: nothing was changed'),
    });
    expect(await readValues()).toEqual(badState);

    const revisionBefore = await currentRevision();
    expect(await restore(`--prefix /a/ --rev ${goodRevision} --yes`)).toEqual({
      code: 0,
      stdout: `${plan}Changed 4 keys in 1 transaction.\n`,
      stderr: '',
    });
    expect(await readValues()).toEqual({ ...before, '/b': 'changed' });
    expect(await currentRevision()).toBe(revisionBefore + 1);
    expect((await restore(`--prefix /a/ --rev ${goodRevision} --yes`)).stdout).toMatch(
      /, 4 unchanged\nNothing to change\.\n$/,
    );
    expect((await restore(`/b --rev ${goodRevision} --yes`)).stdout).toContain('~ /b\n    "changed" -> "kept"\n');
    expect(await readValues()).toEqual(before);
  });

  it('prompts on a terminal, and skips keys that change in the meantime', async () => {
    await client.put('/a/1', 'old');
    await client.put('/a/2', 'old');
    const goodRevision = await currentRevision();
    await client.delete('/a', { prefix: true });
    const line = `--prefix /a --rev ${goodRevision}`;

    const declined = await restore(line, { answer: async () => 'n\r' });
    expect(declined).toMatchObject({ code: 0, stdout: expect.stringMatching(/\nNothing was changed\.\n$/) });
    expect(await readValues()).toEqual({});

    const answer = async () => {
      await client.put('/a/2', 'theirs');
      return 'y\r';
    };
    const raced = await restore(line, { answer });
    expect(raced).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/\nChanged 1 key in 1 transaction\.\n$/),
    });
    expect(raced.stderr).toContain('skipped: /a/2\nError: 1 key changed after the plan was computed and was skipped\n');
    expect(await readValues()).toEqual({ '/a/1': 'old', '/a/2': 'theirs' });
  });

  it('reattaches keys to live leases, and skips keys whose lease has expired', async () => {
    const live = (await client.leaseGrant(600)).ID;
    const revoked = (await client.leaseGrant(600)).ID;
    await client.put('/l/live', '1', { lease: live });
    await client.put('/l/ended', '1', { lease: revoked });
    const goodRevision = await currentRevision();
    await client.delete('/l/live');
    await client.leaseRevoke(revoked);

    const first = await restore(`--prefix /l --rev ${goodRevision} --yes`);
    expect(first.stdout).toContain(
      'Skipping 1 key whose lease has expired. Use --without-lease to restore such keys.\n',
    );
    const restored = await client.getPrefix('/l');
    expect(restored.kvs.map(({ key, lease }) => ({ key, lease }))).toEqual([{ key: '/l/live', lease: live }]);

    const second = await restore(`--prefix /l --rev ${goodRevision} --yes --without-lease`);
    expect(second.stdout).toContain(
      'Restoring 1 key whose lease has expired. Keys restored without a lease never expire.',
    );
    expect((await client.get('/l/ended'))?.lease).toBe(0n);
    await client.leaseRevoke(live);
  });

  it('restores more keys than fit in one page or one transaction', async () => {
    const values = Array.from({ length: 700 }, (_, i) => ({ key: `/many/${i}`, value: `${i}`.repeat(200) }));
    await putMany(client, values);
    const before = await readValues();
    const goodRevision = await currentRevision();
    await client.delete('/many', { prefix: true });
    const { stdout } = await restore(`--prefix /many --rev ${goodRevision} --yes`);
    expect(stdout).toContain('... and 650 more changes (use --all to show everything)\n\n700 to create,');
    expect(stdout).toMatch(/\nChanged 700 keys in \d+ transactions\.\n$/);
    expect(await readValues()).toEqual(before);
  });

  it('rejects compacted and future revisions, and reports the available range', async () => {
    await client.put('/c', '1');
    const old = await currentRevision();
    await client.put('/c', '2');
    await client.compact(old + 1);
    expect(await restore(`--prefix /c --rev ${old}`)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(
        `revision ${old} has been compacted: the oldest available revision is ${old + 1}`,
      ),
    });
    expect(await restore('--prefix /c --rev 999999')).toMatchObject({
      code: 128,
      stderr: expect.stringContaining(
        `revision 999999 does not exist yet: the store is at revision ${await currentRevision()}`,
      ),
    });
    expect((await restore('--rev 3')).stderr).toContain('restore requires one key or --prefix');
    expect((await restore('/c --rev 0')).code).toBe(128);
  });
});

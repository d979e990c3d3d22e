import { Writable } from 'node:stream';
import { afterEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { PutRequest } from '../../../../core/wire/messages.ts';
import { LeaseMirror } from '../../../../ctl/commands/migrate/leases.ts';
import type { Migration } from '../../../../ctl/commands/migrate/migration.ts';
import type { MigrationSide } from '../../../../ctl/commands/migrate/side.ts';
import { verifyMigration } from '../../../../ctl/commands/migrate/verify.ts';
import type { Context } from '../../../../ctl/context/context.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { startRoster } from '../../../support/roster.ts';
import { putMany } from '../../put-many.ts';
import { type RunOptions, rosterctl } from '../../run-ctl.ts';

/** Tests rosterctl migrate between real servers. */

interface Store {
  server: EmbeddedStore;
  endpoint: string;
  client: Client;
}

const etcd = findPeer('etcd');
const oldestEtcd = findPeer('etcd-oldest');
const stores: Store[] = [];
afterEach(async () => {
  for (const { client, server } of stores.splice(0)) {
    client.close();
    await server.stop();
  }
});

async function connectStore(starting: Promise<EmbeddedStore>): Promise<Store> {
  const server = await starting;
  const { endpoint } = server;
  const client = new Client({ endpoints: [endpoint], timeoutMs: 30_000, dialTimeoutMs: 30_000 });
  stores.push({ server, endpoint, client });
  return stores.at(-1)!;
}

const env = { ETCDCTL_DIAL_TIMEOUT: '30s', ETCDCTL_COMMAND_TIMEOUT: '30s' };
const migrate = (from: Store, to: Store, line = '', options: RunOptions = {}) =>
  rosterctl(
    ['migrate', '--from', from.endpoint, '--to', to.endpoint, ...line.split(' ').filter((word) => word !== '')],
    { env, ...options },
  );

/** Returns the value and lease of each key. */
async function readState({ client }: Store, prefix = ''): Promise<Record<string, string>> {
  const { kvs } = await client.getPrefix(prefix);
  return Object.fromEntries(kvs.map(({ key, value, lease }) => [key, `${Buffer.from(value)} ${lease}`]));
}

/** Issues a continuous stream of puts, deletes and transactions until `done` is called. */
function startWriter({ client }: Store): { done(): Promise<number> } {
  let stopped = false;
  const run = async (): Promise<number> => {
    const lease = (await client.leaseGrant(600)).ID;
    let n = 0;
    for (; !stopped; n++) {
      const key = `/live/${(n * 7) % 50}`;
      if (n % 5 === 0) await client.delete(key);
      else if (n % 5 === 1) await client.put(key, `leased ${n}`, { lease });
      else if (n % 5 === 2) {
        const pairs = ['a', 'b', 'c'].map((name) => ({ key: `${key}/${name}`, value: Buffer.from(`${n}`) }));
        await client.txn({
          success: pairs.map((pair) => ({ request_put: { ...createDefaultMessage(PutRequest), ...pair } })),
        });
      } else await client.put(key, `${n}`);
    }
    return n;
  };
  const running = run();
  return {
    done() {
      stopped = true;
      return running;
    },
  };
}

const seedKeys = Array.from({ length: 1_500 }, (_, i) => ({ key: `/old/${i}`, value: `value ${i}` }));

describe('rosterctl migrate', () => {
  it.skipIf(etcd === undefined).each(['etcd to Roster', 'Roster to etcd'])(
    'copies a store under concurrent writes: %s',
    async (direction) => {
      const servers = [await connectStore(startEtcd(etcd)), await connectStore(startEmbedded())];
      const [from, to] = direction === 'etcd to Roster' ? [servers[0]!, servers[1]!] : [servers[1]!, servers[0]!];
      await putMany(from.client, seedKeys);
      const writer = startWriter(from);
      const live = await migrate(from, to);
      const equal = expect.stringMatching(/\nEQUAL: revision \d+ of .* and revision \d+ of /);
      expect(live).toMatchObject({ code: 0, stderr: '', stdout: equal });
      expect(await writer.done()).toBeGreaterThan(0);

      // If no writes happened during the comparison, as can occur on a slow machine, the first run already completed
      // the migration and the second run needs --overwrite.
      const last = await migrate(from, to, live.stdout.includes('\nMigration complete.') ? '--overwrite' : '');
      expect(last).toMatchObject({ code: 0, stderr: '', stdout: equal });
      expect(last.stdout).toMatch(/\nMigration complete\. .* has no new changes, so you can switch clients to .*\.\n/);
      const moved = await readState(to);
      expect(moved).toEqual(await readState(from));
      expect(Object.keys(moved).length).toBeGreaterThan(1_500);
      const [lease] = (await from.client.leases()).leases;
      expect((await to.client.leaseTimeToLive(lease!.ID)).grantedTTL).toBe(600);

      expect(await migrate(from, to)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining(`${to.endpoint} is not empty: nothing was changed\nhint: use an empty target`),
      });
    },
  );

  it("records the original author in each copied key's reason, even across a second migration", async () => {
    const [from, to, last] = [
      await connectStore(startEmbedded()),
      await connectStore(startEmbedded()),
      await connectStore(startEmbedded()),
    ];
    const put = (key: string, author: string, reason?: string) =>
      rosterctl(
        ['--endpoints', from.endpoint, 'put', key, '1', '--author', author, ...(reason ? ['-m', reason] : [])],
        {
          env,
        },
      );
    await put('/a', 'ann@laptop', 'more load');
    await put('/b', 'bob@desk');
    const readReason = async ({ endpoint }: Store, key: string) => {
      const { stdout } = await rosterctl(['--endpoints', endpoint, 'history', key, '-w', 'json'], { env });
      return JSON.parse(stdout).changes.at(-1).author.reason;
    };
    const interrupt = new AbortController();
    let resolveFollowing = () => {};
    const following = new Promise<void>((resolve) => {
      resolveFollowing = resolve;
    });
    const onStdout = (text: string) => {
      if (text.includes('until interrupted.\n')) resolveFollowing();
    };
    const running = migrate(from, to, '--follow', { signal: interrupt.signal, onStdout });
    await following;
    await put('/c', 'cleo@phone', 'a late change');
    await expect.poll(async () => (await readState(to, '/c'))['/c'], { timeout: 60_000 }).toBe('1 0');
    interrupt.abort();
    await running;

    const copied = `copied from ${from.endpoint}; written there by`;
    const timestampPattern = 'on \\d{4}-\\d\\d-\\d\\d \\d\\d:\\d\\d:\\d\\d UTC';
    const expected = {
      '/a': new RegExp(`^${copied} ann@laptop\\? ${timestampPattern}: more load$`),
      '/b': new RegExp(`^${copied} bob@desk\\? ${timestampPattern}$`),
      '/c': new RegExp(`^${copied} cleo@phone\\? ${timestampPattern}: a late change$`),
    };
    for (const [key, text] of Object.entries(expected)) expect(await readReason(to, key)).toMatch(text);
    expect(await migrate(to, last)).toMatchObject({ code: 0 });
    for (const [key, text] of Object.entries(expected)) expect(await readReason(last, key)).toMatch(text);
  });

  it('keeps replicating across a target restart, and resumes after an interruption and a compaction', async () => {
    const target = await startRoster();
    const [from, to] = [await connectStore(startEmbedded()), await connectStore(Promise.resolve(target))];
    await from.client.put('/a', '1');
    const interrupt = new AbortController();
    let resolveFollowing = () => {};
    const following = new Promise<void>((resolve) => {
      resolveFollowing = resolve;
    });
    const onStdout = (text: string) => {
      if (text.includes('until interrupted.\n')) resolveFollowing();
    };
    const running = migrate(from, to, '--follow', { signal: interrupt.signal, onStdout });
    await following;
    await target.kill();
    await from.client.put('/b', '2');
    await from.client.delete('/a');
    await target.start();
    await expect.poll(() => readState(to, '/'), { timeout: 60_000 }).toEqual({ '/b': '2 0' });
    interrupt.abort();
    // If the restart is slow, the migration is briefly reported as stale.
    const stderr = /^(?:migration is (?:stale: .*|current)\n)*Interrupted\. Run the same command again to resume\.\n$/;
    expect(await running).toMatchObject({ code: 5, stderr: expect.stringMatching(stderr) });

    await from.client.put('/c', '2');
    await from.client.put('/c', '3');
    await from.client.compact(6);
    const { code, stdout } = await migrate(from, to);
    expect({ code, stdout }).toEqual({ code: 0, stdout: expect.stringContaining('Resuming from revision 4.\n') });
    expect(stdout).toContain('compacted revisions that had not been copied yet. Comparing all keys again.\n');
    expect(await readState(to)).toEqual({ '/b': '2 0', '/c': '3 0' });
  });

  it('writes each revision as one transaction, and splits a large revision into several', async () => {
    const [from, to] = [
      await connectStore(startRoster(['--max-txn-ops', '1000'])),
      await connectStore(startEmbedded()),
    ];
    const interrupt = new AbortController();
    const text = { stdout: '' };
    const onStdout = (stdout: string) => {
      text.stdout = stdout;
    };
    await from.client.put('/first', '1');
    const running = migrate(from, to, '--follow', { signal: interrupt.signal, onStdout });
    await expect.poll(() => text.stdout, { timeout: 60_000 }).toContain('until interrupted.');
    const before = (await to.client.range({ key: 'x' })).header!.revision;
    for (const i of [1, 2, 3]) await from.client.put('/small', `${i}`);
    await expect.poll(() => readState(to, '/small')).toEqual({ '/small': '3 0' });
    expect((await to.client.range({ key: 'x' })).header!.revision).toBe(before + 3);
    const puts = Array.from({ length: 300 }, (_, i) => ({
      request_put: { ...createDefaultMessage(PutRequest), key: `/large/${i}`, value: Buffer.from('x') },
    }));
    const { header } = await from.client.txn({ success: puts });
    const splitNotice = `Revision ${header!.revision} is too large for one transaction and was split into 3.\n`;
    await expect.poll(() => text.stdout, { timeout: 30_000 }).toContain(splitNotice);
    interrupt.abort();
    await running;
    expect(Object.keys(await readState(to, '/large/'))).toHaveLength(300);
  });

  it('copies one prefix to another, and rejects migrating a store onto itself', async () => {
    const [from, to] = [await connectStore(startEmbedded()), await connectStore(startEmbedded())];
    await putMany(
      from.client,
      ['/a/1', '/a/2', '/b'].map((key) => ({ key, value: key })),
    );
    expect((await migrate(from, to, '--prefix /a/ --dest-prefix /copy/')).code).toBe(0);
    expect(await readState(to)).toEqual({ '/copy/1': '/a/1 0', '/copy/2': '/a/2 0' });
    expect(await migrate(from, from, '--overwrite')).toMatchObject({
      code: 128,
      stderr: expect.stringContaining('are the same store'),
    });
    expect(Object.keys(await readState(from))).toEqual(['/a/1', '/a/2', '/b']);
  });

  it('requires --overwrite for a non-empty target', async () => {
    const [from, to] = [await connectStore(startEmbedded()), await connectStore(startEmbedded())];
    await from.client.put('/same', '1');
    await to.client.put('/same', '2');
    await to.client.put('/other', '1');
    expect((await migrate(from, to)).code).toBe(1);
    expect(await readState(to)).toEqual({ '/same': '2 0', '/other': '1 0' });
    expect((await migrate(from, to, '--overwrite')).code).toBe(0);
    expect(await readState(to)).toEqual({ '/same': '1 0' });
  });

  it('copies users, passwords, roles and the authentication status', async () => {
    const [from, to] = [await connectStore(startEmbedded()), await connectStore(startEmbedded())];
    const { client } = from;
    await client.put('/a', '1');
    for (const name of ['root', 'reader']) await client.call(rpcs.roleAdd, { name });
    const perm = { permType: 0, key: '/', range_end: '0' } as const;
    await client.call(rpcs.roleGrantPermission, { name: 'reader', perm });
    for (const [name, role] of [
      ['root', 'root'],
      ['ann', 'reader'],
    ] as const) {
      await client.call(rpcs.userAdd, { name, password: `${name}'s` });
      await client.call(rpcs.userGrantRole, { user: name, role });
    }
    const invalidHashRequest = { name: 'ann', password: '', hashedPassword: Buffer.from('x').toString('base64') };
    await expect(client.call(rpcs.userChangePassword, invalidHashRequest)).rejects.toThrow(
      'must be a base64-encoded bcrypt hash',
    );
    await client.call(rpcs.authEnable, {});
    const moved = await migrate(from, to, "--from-user root:root's");
    expect(moved).toMatchObject({ code: 0, stderr: '' });
    expect(moved.stdout).toContain('Copied 2 users and 2 roles.\n');
    expect(moved.stdout).toContain(`Enabled authentication on ${to.endpoint} to match the source.\n`);
    const get = (user: string) => rosterctl(['--endpoints', to.endpoint, '--user', user, 'get', '/a'], { env });
    expect(await get("ann:ann's")).toMatchObject({ code: 0, stdout: '/a\n1\n' });
    expect((await get('ann:wrong')).code).toBe(2);
    expect((await get(`ann:${'x'.repeat(10)}`)).code).toBe(2);
  });

  it.skipIf(oldestEtcd === undefined)('fails if it cannot enable authentication on the target', async () => {
    const [from, to] = [await connectStore(startEmbedded()), await connectStore(startEtcd(oldestEtcd!))];
    await from.client.put('/a', '1');
    await from.client.call(rpcs.userAdd, { name: 'root', password: 'pw' });
    await from.client.call(rpcs.userGrantRole, { user: 'root', role: 'root' });
    await from.client.call(rpcs.roleAdd, { name: 'root' });
    await from.client.call(rpcs.authEnable, {});
    const { code, stdout, stderr } = await migrate(from, to, '--from-user root:pw');
    expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('cannot enable authentication') });
    expect(stdout).not.toContain('Migration complete');
    expect(await readState(to)).toEqual({ '/a': '1 0' });
  });

  it('lists the differences between the stores', async () => {
    const sides = [await connectStore(startEmbedded()), await connectStore(startEmbedded())].map(
      ({ endpoint, client }): MigrationSide => ({
        name: endpoint,
        client,
        call: { signal: new AbortController().signal },
        prefix: '',
        range: { key: '\0', range_end: '\0' },
      }),
    );
    const [from, to] = [sides[0]!, sides[1]!];
    await from.client.put('/changed', 'here');
    await from.client.put('/missing', '1');
    await to.client.put('/changed', 'there');
    await to.client.put('/new', '1');
    const lines: string[] = [];
    const stderr = new Writable({ write: (_chunk, _encoding, done) => done() });
    const context = { print: (line: string) => lines.push(line), io: { stdout: {}, stderr } } as unknown as Context;
    const leases = new LeaseMirror(from, to);
    const { header } = await from.client.leaseGrant(600);
    await leases.mirrorAll();
    for (const { ID } of (await to.client.leases()).leases) await to.client.leaseRevoke(ID);
    const migration = { context, from, to, leases } as unknown as Migration;
    expect(await verifyMigration(migration, header!.revision)).toBe(false);
    expect(lines.map((line) => line.replace(/[0-9a-f]{32}/g, 'HASH'))).toEqual([
      `DIFFERENT: revision 3 of ${from.name} and revision 3 of ${to.name}`,
      '  hashes HASH and HASH',
      `  1 lease missing on ${to.name}`,
      `  3 keys out of sync; changes needed on ${to.name}:`,
      '  ~ /changed',
      '      "there" -> "here"',
      '  + /missing  "1"',
      '  - /new  "1"',
    ]);
  });

  it('accepts the etcdctl and etcdutl forms of the migrate command', async () => {
    for (const line of ['migrate', 'migrate --data-dir x', 'migrate --data-dir x --target-version 3.6 --force']) {
      const { code, stdout } = await rosterctl(line.split(' '));
      expect({ code, stdout }).toEqual({ code: 0, stdout: expect.stringContaining('Nothing to migrate') });
    }
    expect((await rosterctl(['migrate', '--from', 'a'])).stderr).toContain('migrate requires both --from and --to');
  });
});

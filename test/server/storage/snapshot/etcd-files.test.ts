import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readSnapshotStatus } from '../../../../server/storage/snapshot/status.ts';
import { startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { rosterMain, startRoster } from '../../../support/roster.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { RpcHarness } from '../../api/rpc/harness.ts';
import { downloadSnapshot } from './save-helpers.ts';

/** Exchanges snapshots between Debian's etcd and Roster, in both directions. */
const etcd = findPeer('etcd-oldest') ?? '';
const etcdctl = findPeer('etcdctl') ?? '';
const execute = promisify(execFile);

interface Server {
  readonly endpoint: string;
  stop(): Promise<void>;
}

let directory: string;
const servers: Server[] = [];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-etcd-files-'));
});
afterEach(async () => {
  for (const server of servers.splice(0)) await server.stop();
  rmSync(directory, { recursive: true, force: true });
});

function trackServer<S extends Server>(server: S): S {
  servers.push(server);
  return server;
}

/** Returns the output of `etcdctl`, which must succeed. */
async function ctl(args: readonly string[], endpoint = ''): Promise<string> {
  const env = { ...process.env, ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: endpoint };
  return (await execute(etcdctl, args, { env })).stdout;
}

const ROOT_FLAGS = ['--user', 'root:rootpw'];

async function post<T>({ endpoint }: Server, path: string, body: object): Promise<T> {
  const response = await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  return (await response.json()) as T;
}

const base64 = (text: string) => Buffer.from(text).toString('base64');

/** Returns the HashKV result for every revision starting at `from`. */
async function collectHashes({ endpoint }: Server, from: number): Promise<Record<number, string>> {
  const found: Record<number, string> = {};
  const status = JSON.parse(await ctl([...ROOT_FLAGS, 'endpoint', 'status', '-w', 'json'], endpoint));
  for (let revision = from; revision <= status[0].Status.header.revision; revision++) {
    const output = await ctl([...ROOT_FLAGS, 'endpoint', 'hashkv', '--rev', String(revision)], endpoint);
    found[revision] = output.trim().split(', ')[1]!;
  }
  return found;
}

/** Returns etcdctl's output for users, roles, leases and the keys attached to a lease. */
async function readAuthAndLeases(server: Server, lease: string): Promise<string[]> {
  const commands = ['user list', 'user get bob', 'role get reader', 'lease list', `lease timetolive ${lease} --keys`];
  const outputs: string[] = [];
  for (const command of commands) {
    const text = await ctl([...ROOT_FLAGS, ...command.split(' ')], server.endpoint);
    // etcd lists a lease's keys in random order.
    const sorted = text.replace(/(?<=keys\(\[)[^\]]*/, (keys) => keys.split(' ').sort().join(' '));
    outputs.push(sorted.replace(/remaining\(\d+s\)/, 'remaining'));
  }
  outputs.push(await ctl(['--user', 'bob:bobpw', 'get', '/app/1'], server.endpoint));
  return outputs;
}

/**
 * Writes keys with history, transactions, a compaction at the revision of a delete, leases, users and roles, and
 * enables authentication. `readable` is the first revision that etcd 3.4 can hash.
 */
async function populate(server: Server): Promise<{ firstHashableRevision: number; lease: string }> {
  const put = (key: string, value: string, lease = '0') => ({ key: base64(key), value: base64(value), lease });
  const range = (key: string) => ({ key: base64(`${key}/`), range_end: base64(`${key}0`) });
  const { ID: lease } = await post<{ ID: string }>(server, 'lease/grant', { TTL: 5000 });
  await post(server, 'lease/grant', { TTL: 6000 });
  for (let i = 0; i < 60; i++) await post(server, 'kv/put', put(`/app/${i % 20}`, `value ${i}`));
  const success = [1, 2, 3].map((i) => ({ request_put: put(`/txn/${i}`, 'x'.repeat(3000 * i)) }));
  await post(server, 'kv/txn', { success: [...success, { request_delete_range: { key: base64('/app/9') } }] });
  await post(server, 'kv/put', put('/leased', 'x', lease));
  const deleted = await post<{ header: { revision: string } }>(server, 'kv/deleterange', range('/txn'));
  await post(server, 'kv/put', put('/txn/1', 'again'));
  await post(server, 'kv/put', put('/app/9', 'again', lease));
  const compacted = Number(deleted.header.revision);
  await post(server, 'kv/compaction', { revision: compacted, physical: true });
  await post(server, 'kv/deleterange', { key: base64('/app/5') });
  for (const command of [
    'role add reader',
    'role grant-permission reader read /app/ /app0',
    'role grant-permission reader readwrite /x',
    'user add root:rootpw',
    'user grant-role root root',
    'user add bob:bobpw',
    'user grant-role bob reader',
    'auth enable',
  ]) {
    await ctl(command.split(' '), server.endpoint);
  }
  return { firstHashableRevision: compacted + 1, lease: BigInt(lease).toString(16) };
}

describe.skipIf(etcd === '' || etcdctl === '')('an etcd snapshot', () => {
  it('round-trips through Roster and back to etcd with the same users, roles, leases and HashKV at every revision', async () => {
    const first = trackServer(await startEtcd(etcd));
    const { firstHashableRevision, lease } = await populate(first);
    const expected = {
      hashes: await collectHashes(first, firstHashableRevision),
      administration: await readAuthAndLeases(first, lease),
    };
    expect(Object.keys(expected.hashes).length).toBeGreaterThan(2);
    const [fromEtcd, fromRoster] = [join(directory, 'etcd.snap'), join(directory, 'roster.snap')];
    await ctl([...ROOT_FLAGS, 'snapshot', 'save', fromEtcd], first.endpoint);
    await first.stop();

    const dataDir = join(directory, 'roster');
    await execute(process.execPath, [rosterMain, 'snapshot', 'restore', fromEtcd, '--data-dir', dataDir]);
    const roster = trackServer(await startRoster(['--data-dir', dataDir]));
    const readState = async (server: Server) => ({
      hashes: await collectHashes(server, firstHashableRevision),
      administration: await readAuthAndLeases(server, lease),
    });
    expect(await readState(roster)).toEqual(expected);
    await ctl([...ROOT_FLAGS, 'snapshot', 'save', fromRoster], roster.endpoint);

    const etcdDataDir = join(directory, 'etcd');
    await ctl(['snapshot', 'restore', fromRoster, '--data-dir', etcdDataDir]);
    const second = trackServer(await startEtcd(etcd, ['--data-dir', etcdDataDir]));
    expect(await readState(second)).toEqual(expected);
    // The server resumes after the last revision and can compact the pages that Roster wrote.
    await ctl([...ROOT_FLAGS, 'put', '/app/1', 'new'], second.endpoint);
    const next = Math.max(...Object.keys(expected.hashes).map(Number)) + 1;
    expect(Object.keys(await collectHashes(second, next))).toEqual([String(next)]);
    await ctl([...ROOT_FLAGS, 'compaction', String(next), '--physical'], second.endpoint);
    await ctl([...ROOT_FLAGS, 'defrag'], second.endpoint);
    expect(await ctl([...ROOT_FLAGS, 'get', '/app/1'], second.endpoint)).toBe('/app/1\nnew\n');
  });

  it("can be restored from a copy of the data directory's database file", async () => {
    const server = trackServer(await startEtcd(etcd, ['--data-dir', join(directory, 'live')]));
    const { firstHashableRevision, lease } = await populate(server);
    const expected = await collectHashes(server, firstHashableRevision);
    const users = await readAuthAndLeases(server, lease);
    await server.kill();
    const db = join(directory, 'db');
    copyFileSync(join(directory, 'live', 'member', 'snap', 'db'), db);
    const { hash, revision, totalKeys } = await readSnapshotStatus(db);
    expect(JSON.parse(await ctl(['snapshot', 'status', db, '-w', 'json']))).toMatchObject({
      hash,
      revision,
      totalKey: totalKeys,
    });
    const dataDir = join(directory, 'roster');
    const restore = [rosterMain, 'snapshot', 'restore', db, '--data-dir', dataDir];
    await expect(execute(process.execPath, restore)).rejects.toThrow('--skip-hash-check');
    await execute(process.execPath, [...restore, '--skip-hash-check']);
    const roster = trackServer(await startRoster(['--data-dir', dataDir]));
    // The last changes exist only in etcd's log, which is not part of the copy.
    const actual = await collectHashes(roster, firstHashableRevision);
    for (const [revision, actualHash] of Object.entries(actual))
      expect({ at: revision, hash: actualHash }).toEqual({ at: revision, hash: expected[Number(revision)] });
    expect(await readAuthAndLeases(roster, lease)).toEqual(users);
  });
});

type Change = (harness: RpcHarness) => void;

const KV = '/etcdserverpb.KV';
const key = fc.integer({ min: 0, max: 30 }).map((i) => `/k/${i}`);
/** Keys in the reserved range, where the v2 API stores its directories. */
const reservedKey = fc.integer({ min: 0, max: 9 }).map((i) => `\0roster/v2/dir/${i}/`);
const value = fc.integer({ min: 0, max: 9000 }).map((length) => Buffer.alloc(length, 'v'));
const noop: Change = () => {};
const changes: fc.Arbitrary<Change> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.tuple(fc.oneof(key, key, reservedKey), value).map(
      ([k, v]) =>
        (rig: RpcHarness) =>
          void rig.call(`${KV}/Put`, { key: k, value: v }),
    ),
  },
  {
    weight: 3,
    arbitrary: fc
      .oneof(key, reservedKey)
      .map((k) => (rig: RpcHarness) => void rig.call(`${KV}/DeleteRange`, { key: k })),
  },
  fc
    .nat(9)
    .map((ID) => (rig: RpcHarness) => void rig.call('/etcdserverpb.Lease/LeaseGrant', { ID: BigInt(ID), TTL: 100n })),
  fc.tuple(key, fc.nat(9)).map(
    ([k, id]) =>
      (rig: RpcHarness) =>
        void rig.call(`${KV}/Put`, { key: k, lease: BigInt(id) }),
  ),
  fc.nat(9).map((back) => (rig: RpcHarness) => {
    rig.call(`${KV}/Compact`, { revision: rig.context.machine.store.revision - back });
  }),
  fc.string({ minLength: 1 }).map((name) => (rig: RpcHarness) => void rig.call('/etcdserverpb.Auth/RoleAdd', { name })),
  fc.string({ minLength: 1 }).map((name) => (rig: RpcHarness) => {
    rig.call('/etcdserverpb.Auth/UserAdd', { name, options: { no_password: true } });
  }),
  fc.nat(3).map((id) => (rig: RpcHarness) => {
    rig.call('/etcdserverpb.Maintenance/Alarm', { action: 1, memberID: BigInt(id) * 99n, alarm: 2 });
  }),
  fc.constant(noop),
);

describe.skipIf(etcdctl === '')('a Roster snapshot of arbitrary state', () => {
  it('has the same status according to etcdctl', async () => {
    await fc.assert(
      fc.property(fc.array(changes, { maxLength: 150, size: 'max' }), async (steps) => {
        const rig = new RpcHarness();
        for (const step of steps) step(rig);
        const path = join(directory, 'any.snap');
        writeFileSync(path, await downloadSnapshot(rig));
        const { hash, revision, totalKeys, totalBytes } = await readSnapshotStatus(path);
        const status = JSON.parse(await ctl(['snapshot', 'status', path, '-w', 'json']));
        expect(status).toEqual({ hash, revision, totalKey: totalKeys, totalSize: totalBytes });
      }),
      { numRuns: scaleRuns(30) },
    );
  });
});

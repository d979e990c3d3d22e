import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import { revisionKey } from '../../../../core/mvcc/revision.ts';
import { UsageError } from '../../../../core/util/usage-error.ts';
import { AUTHOR_HEADER } from '../../../../core/wire/history.ts';
import * as m from '../../../../core/wire/messages.ts';
import { computeClusterId, computeMemberId } from '../../../../server/config/identity.ts';
import type { Storage } from '../../../../server/member/start/storage.ts';
import { runSnapshotCommand } from '../../../../server/programs/snapshot/snapshot.ts';
import { type RestoreOptions, restoreSnapshot } from '../../../../server/storage/snapshot/restore.ts';
import { readSnapshotStatus } from '../../../../server/storage/snapshot/status.ts';
import { BLOB_BYTES } from '../../../../server/storage/snapshot/streamer.ts';
import { RpcHarness } from '../../api/rpc/harness.ts';
import { buildDatabaseFile } from '../bbolt/database.ts';
import { computeKvHash, openRestored } from './restore-helpers.ts';
import { downloadSnapshot, receiveSnapshot } from './save-helpers.ts';

const URLS = ['http://127.0.0.1:2390', 'http://127.0.0.1:2391', 'http://127.0.0.1:2392'];

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-snapshots-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const KV = '/etcdserverpb.KV';

/** Creates a member with history, leases, an alarm and a compaction. */
function createSourceMember(putCount = 300): RpcHarness {
  const r = new RpcHarness();
  r.ok('/etcdserverpb.Lease/LeaseGrant', { ID: 5n, TTL: 100n });
  for (let i = 0; i < putCount; i++) {
    r.ok(`${KV}/Put`, { key: `k${i % 100}`, value: Buffer.alloc(500, i), lease: i % 10 === 0 ? 5n : 0n });
  }
  r.ok(`${KV}/DeleteRange`, { key: 'k7' });
  r.ok(`${KV}/Compact`, { revision: Math.min(50, putCount) });
  r.ok('/etcdserverpb.Maintenance/Alarm', { action: 1, memberID: 1n, alarm: m.AlarmType.values.NOSPACE });
  return r;
}

async function saveToFile(r: RpcHarness, name = 'snapshot.db'): Promise<string> {
  const path = join(directory, name);
  writeFileSync(path, await downloadSnapshot(r));
  return path;
}

function buildRestoreOptions(file: string, overrides: Partial<RestoreOptions> = {}): RestoreOptions {
  return {
    file,
    dataDir: join(directory, 'data'),
    name: 'a',
    'initial-cluster': `a=${URLS[0]}`,
    'initial-cluster-token': 'again',
    'initial-advertise-peer-urls': [URLS[0]!],
    skipHashCheck: false,
    bumpRevision: 0,
    ...overrides,
  };
}

/** Opens a restored directory with the server's storage. */
const open = (dataDir = join(directory, 'data')) => openRestored(dataDir);

/** Returns a hash of all key-value pairs for each revision starting at `from`. */
function hashRevisions({ store }: Storage['machine'], from: number): string[] {
  const digests: string[] = [];
  for (let revision = from; revision <= store.revision; revision++) {
    const read = store.range('\0', '\0', { revision });
    if (typeof read === 'string') throw new Error(read);
    const hash = createHash('sha256');
    for (const { key, create_revision, mod_revision, version, value, lease } of read.kvs) {
      hash.update(`${key} ${create_revision} ${mod_revision} ${version} ${lease} ${value.length}`).update(value);
    }
    digests.push(`${revision} ${read.count} ${hash.digest('hex')}`);
  }
  return digests;
}

describe('change authors', () => {
  const putAs = (r: RpcHarness, key: string, name: string) =>
    r.call(`${KV}/Put`, { key, value: Buffer.from(name) }, { [AUTHOR_HEADER]: name });
  const createMemberWithAuthors = () => {
    const r = new RpcHarness();
    r.node.propose({ cluster_version: { version: '3.7.0', release: '0.2.0' } }, () => {});
    r.settle();
    for (let i = 0; i < 300; i++) putAs(r, `k${i}`, `writer${i % 7}`);
    return r;
  };

  it('survive a restore', async () => {
    const r = createMemberWithAuthors();
    await restoreSnapshot(buildRestoreOptions(await saveToFile(r)));
    const storage = await open();
    const { store } = storage.machine;
    const { authors } = r.context.machine.store;
    for (let revision = 2; revision <= 301; revision++) {
      expect(store.authors.find(revision)).toMatchObject({ name: `writer${(revision - 2) % 7}`, time_ms: r.nowMs });
      expect(store.authors.find(revision)).toEqual(authors.find(revision));
    }
    await storage.close();
  });
});

describe('the Snapshot stream', () => {
  it('sends 32 KiB blobs with the remaining byte count, followed by their SHA-256', async () => {
    const r = createSourceMember();
    const parts = await receiveSnapshot(r, r.open('/etcdserverpb.Maintenance/Snapshot'));
    const blobs = parts.slice(0, -1);
    const total = blobs.reduce((sum, { blob }) => sum + blob.length, 0);
    expect(total % 512).toBe(0);
    expect(total).toBeGreaterThan(4 * BLOB_BYTES);
    let remaining = total;
    for (const [i, { blob, remaining_bytes, version, header }] of blobs.entries()) {
      if (i < blobs.length - 1) expect(blob.length).toBe(BLOB_BYTES);
      remaining -= blob.length;
      expect({ remaining_bytes, version, header }).toEqual({
        remaining_bytes: remaining,
        version: '3.7.0',
        header: undefined,
      });
    }
    const hash = createHash('sha256');
    for (const { blob } of blobs) hash.update(blob);
    expect(parts.at(-1)).toMatchObject({ remaining_bytes: 0, version: '3.7.0' });
    expect(Buffer.from(parts.at(-1)!.blob)).toEqual(hash.digest());
  });

  it('captures a single revision despite concurrent writes', async () => {
    const r = createSourceMember();
    r.ok('/etcdserverpb.Maintenance/Alarm', { action: 2, memberID: 1n, alarm: m.AlarmType.values.NOSPACE });
    const stream = r.open('/etcdserverpb.Maintenance/Snapshot');
    stream.handler.message({});
    for (let i = 0; stream.ended === undefined; i++) {
      r.ok(`${KV}/Put`, { key: `later${i}`, value: Buffer.alloc(2000) });
      r.settle();
      await new Promise((resolve) => setImmediate(resolve));
    }
    const path = join(directory, 'moment');
    writeFileSync(path, Buffer.concat((stream.sent as m.SnapshotResponse[]).map(({ blob }) => blob)));
    expect(await readSnapshotStatus(path)).toMatchObject({ revision: 302 });
  });

  it('waits for a slow client and stops when the client cancels', async () => {
    const r = createSourceMember(600);
    const stream = r.open('/etcdserverpb.Maintenance/Snapshot');
    stream.send = (response) => {
      stream.sent.push(response);
      return stream.sent.length !== 3;
    };
    stream.handler.message({});
    const settle = async () => {
      for (let i = 0; i < 50; i++) {
        r.settle();
        await new Promise((resolve) => setImmediate(resolve));
      }
    };
    await settle();
    expect(stream.sent).toHaveLength(3);
    stream.onDrain?.();
    await settle();
    expect(stream.ended).toBe('ok');
    const canceled = r.open('/etcdserverpb.Maintenance/Snapshot');
    canceled.handler.message({});
    await new Promise((resolve) => setImmediate(resolve));
    canceled.handler.cancel();
    await settle();
    expect(canceled.ended).toBeUndefined();
    expect(canceled.sent.length).toBeLessThan(8);
  });

  it('is limited to 16 concurrent streams', async () => {
    const r = createSourceMember(10);
    const streams = Array.from({ length: 17 }, () => r.open('/etcdserverpb.Maintenance/Snapshot'));
    for (const stream of streams) stream.handler.message({});
    expect(streams.map(({ ended }) => ended)).toEqual([...Array(16).fill(undefined), 'RequestTooManyRequests']);
    for (const stream of streams.slice(0, 16)) stream.handler.cancel();
    expect((await receiveSnapshot(r, r.open('/etcdserverpb.Maintenance/Snapshot'))).length).toBeGreaterThan(1);
  });
});

describe('status', () => {
  it('describes the file', async () => {
    const r = createSourceMember();
    const path = await saveToFile(r);
    const { hash, totalKeys, totalBytes, ...status } = await readSnapshotStatus(path);
    expect(status).toMatchObject({ revision: 302, version: '' });
    expect(status.facts).toMatchObject({ cluster_id: 77n, index: r.context.machine.appliedIndex });
    expect(await runSnapshotCommand(['status', path, '-write-out=json'])).toBe(
      `{"hash":${hash},"revision":302,"totalKey":${totalKeys},"totalSize":${totalBytes},"version":""}\n`,
    );
    expect(await runSnapshotCommand(['status', path])).toMatch(/^[0-9a-f]+, 302, \d+, \d+ kB, \n$/);
  });

  it("matches etcd's tools on a handcrafted file", async () => {
    const value = Buffer.from('0a0568656c6c6f1002180220012a05776f726c64', 'hex');
    const path = join(directory, 'hello');
    const key = [{ key: revisionKey(2, 0), value }];
    writeFileSync(
      path,
      buildDatabaseFile([
        { name: 'key', rows: key },
        { name: 'meta', rows: [] },
      ]),
    );
    expect(await readSnapshotStatus(path)).toMatchObject({ hash: 0x4cf651da, revision: 2, totalKeys: 1 });
  });

  it('handles a snapshot of an empty store, which can also be restored', async () => {
    const path = await saveToFile(new RpcHarness());
    expect(await readSnapshotStatus(path)).toMatchObject({ revision: 0 });
    await restoreSnapshot(buildRestoreOptions(path));
    const storage = await open();
    expect({ revision: storage.machine.store.revision, keyCount: storage.machine.store.keyCount }).toEqual({
      revision: 1,
      keyCount: 0,
    });
    await storage.close();
  });
});

describe('a restore', () => {
  it('keeps keys, history and leases, replaces members and IDs, and clears alarms', async () => {
    const r = createSourceMember();
    const path = await saveToFile(r);
    const initial = ['a', 'b', 'c'].map((name, i) => `${name}=${URLS[i]}`).join(',');
    const ids = URLS.map((url) => computeMemberId([url], 'again'));
    const hashes = [];
    for (const [i, name] of ['a', 'b', 'c'].entries()) {
      const dataDir = join(directory, name);
      const urls = [URLS[i]!];
      const flags = { dataDir, name, 'initial-cluster': initial, 'initial-advertise-peer-urls': urls };
      const restored = await restoreSnapshot(buildRestoreOptions(path, flags));
      const identity = { memberId: ids[i]!, clusterId: computeClusterId(ids) };
      expect(restored).toMatchObject({ identity, revision: 302, facts: { cluster_id: 77n } });
      const { machine, recovered, identity: found, isNew, close } = await open(dataDir);
      expect([found, isNew]).toMatchObject([identity, false]);
      expect(machine.membership.members.map((member) => [member.ID, member.name, member.peerURLs])).toEqual(
        ids.map((id, k) => [id, 'abc'[k], [URLS[k]]]).sort((x, y) => (x[0]! < y[0]! ? -1 : 1)),
      );
      expect(machine.membership.removed.size).toBe(0);
      expect(machine.membership.clusterVersion).toBe('');
      expect(machine.alarms.list()).toEqual([]);
      expect(machine.confState.voters).toEqual([...ids].sort((x, y) => (x < y ? -1 : 1)));
      expect({
        appliedIndex: machine.appliedIndex,
        prevIndex: recovered.prevIndex,
        prevTerm: recovered.prevTerm,
        recovered: recovered.entries,
      }).toEqual({ appliedIndex: 1, prevIndex: 1, prevTerm: 1, recovered: [] });
      expect(hashRevisions(machine, 50)).toEqual(hashRevisions(r.context.machine, 50));
      expect(machine.store.range('k', 'l', { revision: 49 })).toBe('Compacted');
      expect([...machine.lessor.timeToLive(5n)!.keys()].sort()).toEqual(
        [...r.context.machine.lessor.timeToLive(5n)!.keys()].sort(),
      );
      hashes.push(await computeKvHash(machine));
      await close();
    }
    expect(new Set(hashes.map(({ hash }) => hash)).size).toBe(1);
    expect(readdirSync(join(directory, 'a')).sort()).toEqual(['member', 'roster.json']);
  });

  it('can bump the revision past any that clients may have seen', async () => {
    const path = await saveToFile(createSourceMember());
    const output = await runSnapshotCommand(
      ['restore', path, '--data-dir', join(directory, 'data'), '--bump-revision', '1000', '--mark-compacted'].concat(
        '--initial-cluster-token=again',
      ),
    );
    expect(output).toContain('revision 1302');
    const { machine, close } = await open();
    expect({ revision: machine.store.revision, compactRevision: machine.store.compactRevision }).toEqual({
      revision: 1302,
      compactRevision: 1302,
    });
    expect(machine.store.range('k', 'l', { revision: 1301 })).toBe('Compacted');
    expect(machine.store.range('k', 'l', { revision: 1302, countOnly: true })).toMatchObject({ count: 99 });
    await close();
  });

  it('supports a separate WAL directory and cleans it up on failure', async () => {
    const path = await saveToFile(createSourceMember(10));
    const [dataDir, walDir] = [join(directory, 'data'), join(directory, 'disk', 'wal')];
    const damaged = join(directory, 'damaged.db');
    const bytes = readFileSync(path);
    bytes.fill(0, bytes.length - 32 - 4096);
    writeFileSync(damaged, bytes);
    mkdirSync(join(walDir, 'lost+found'), { recursive: true });
    await expect(restoreSnapshot(buildRestoreOptions(damaged, { walDir, skipHashCheck: true }))).rejects.toThrow(
      RosterError,
    );
    expect({ dataDir: existsSync(dataDir), walDir: readdirSync(walDir) }).toEqual({
      dataDir: false,
      walDir: ['lost+found'],
    });
    await runSnapshotCommand(['restore', path, '--data-dir', dataDir, '--wal-dir', walDir]);
    expect(readdirSync(walDir)).toContain('lost+found');
    expect(readdirSync(walDir).length).toBeGreaterThan(1);
    const { machine, recovered, close } = await open();
    expect({ revision: machine.store.revision, prevIndex: recovered.prevIndex }).toEqual({
      revision: 12,
      prevIndex: 1,
    });
    await close();
    const used = buildRestoreOptions(path, { walDir, dataDir: join(directory, 'other') });
    await expect(restoreSnapshot(used)).rejects.toThrow(`wal-dir "${walDir}" not empty`);
    expect(existsSync(used.dataDir)).toBe(false);
  });

  it('rejects conflicting flags and a non-empty directory', async () => {
    const path = await saveToFile(createSourceMember(10));
    const restore = (...extraArgs: string[]) =>
      runSnapshotCommand(['restore', path, '--data-dir', join(directory, 'x'), ...extraArgs]);
    await expect(restore('--bump-revision', '5')).rejects.toThrow(UsageError);
    await expect(restore('--mark-compacted')).rejects.toThrow(UsageError);
    await expect(restore('--initial-cluster', 'b=http://b:1')).rejects.toThrow(/couldn't find local name/);
    await expect(restore('another')).rejects.toThrow('requires one argument');
    await expect(runSnapshotCommand(['save'])).rejects.toThrow('use status or restore');
    expect(await runSnapshotCommand([])).toContain('--skip-hash-check');
    const dataDir = join(directory, 'used');
    mkdirSync(dataDir);
    writeFileSync(join(dataDir, 'f'), '');
    await expect(restoreSnapshot(buildRestoreOptions(path, { dataDir }))).rejects.toThrow(
      `data-dir "${dataDir}" not empty`,
    );
    expect(readdirSync(dataDir)).toEqual(['f']);
    mkdirSync(join(directory, 'empty'));
    await restoreSnapshot(buildRestoreOptions(path, { dataDir: join(directory, 'empty') }));
    expect(existsSync(join(directory, 'empty', 'roster.json'))).toBe(true);
  });
});

describe('a corrupt file', () => {
  const withHash = (bytes: Buffer) => Buffer.concat([bytes, createHash('sha256').update(bytes).digest()]);

  it('is rejected with a reason and leaves no files behind', async () => {
    const whole = readFileSync(await saveToFile(createSourceMember(100)));
    const file = whole.subarray(0, -32);
    const flipped = Buffer.from(whole);
    flipped[50_000]! ^= 1;
    const cases: [string, Buffer, RegExp][] = [
      ['a flipped bit', flipped, /SHA-256 mismatch/],
      [
        'truncated, with a new hash',
        withHash(file.subarray(0, 10_240)),
        /the file is truncated: found 10240 of \d+ bytes/,
      ],
      [
        'a lost page, with a new hash',
        withHash(Buffer.from(file).fill(0, 8 * 4096, 9 * 4096)),
        /page 8 has the header of page 0/,
      ],
      ['another kind of file', withHash(Buffer.alloc(4096, 'text')), /the file has no valid meta page/],
    ];
    const path = join(directory, 'damaged');
    for (const [what, bytes, reason] of cases) {
      writeFileSync(path, bytes);
      await expect(restoreSnapshot(buildRestoreOptions(path)), what).rejects.toThrow(reason);
      await expect(readSnapshotStatus(path), what).rejects.toThrow(reason);
      expect(existsSync(join(directory, 'data')), what).toBe(false);
    }
    await expect(readSnapshotStatus(join(directory, 'none'))).rejects.toThrow(/none: no such file or directory$/);
    await expect(readSnapshotStatus(directory)).rejects.toThrow('it is a directory, not a file');
  });

  it('requires --skip-hash-check if its hash is missing', async () => {
    const whole = readFileSync(await saveToFile(createSourceMember(100)));
    const path = join(directory, 'bare');
    writeFileSync(path, whole.subarray(0, -32));
    expect(await readSnapshotStatus(path)).toMatchObject({ revision: 102 });
    await expect(restoreSnapshot(buildRestoreOptions(path))).rejects.toThrow('--skip-hash-check');
    await restoreSnapshot(buildRestoreOptions(path, { skipHashCheck: true }));
  });
});

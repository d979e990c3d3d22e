import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { revisionKey, tombstoneKey } from '../../../../core/mvcc/revision.ts';
import { fromByteString } from '../../../../core/util/bytes.ts';
import { encode } from '../../../../core/wire/binary.ts';
import { KeyValue } from '../../../../core/wire/messages.ts';
import { computeSnapshotKvHash } from '../../../../server/storage/snapshot/kv-hash.ts';
import { readSnapshotStatus } from '../../../../server/storage/snapshot/status.ts';
import { RpcHarness } from '../../api/rpc/harness.ts';
import { buildDatabaseFile } from '../bbolt/database.ts';
import { computeKvHash, openRestored, readKeyValues, restoreInto } from './restore-helpers.ts';
import { downloadSnapshot } from './save-helpers.ts';

/** Covers data that appears only in etcd databases or only in Roster snapshots. */

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-etcd-form-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function keyValueRow(key: string, main: number, changes: Partial<KeyValue> = {}): { key: string; value: Uint8Array } {
  const head = { key, create_revision: main, mod_revision: main, version: 1, lease: 0n };
  return { key: revisionKey(main, 0), value: encode(KeyValue, { ...head, value: Buffer.from('v'), ...changes }) };
}

function tombstone(key: string, main: number): { key: string; value: Uint8Array } {
  return { key: tombstoneKey(main, 0), value: Buffer.concat([Buffer.from([0x0a, key.length]), Buffer.from(key)]) };
}

const revisionMarker = (name: string, main: number) => ({ key: name, value: fromByteString(revisionKey(main, 0)) });

/** Restores a database with these rows. */
async function restoreRows(key: { key: string; value: Uint8Array }[], meta: { key: string; value: Uint8Array }[] = []) {
  const path = join(directory, 'made.db');
  writeFileSync(
    path,
    buildDatabaseFile([
      { name: 'key', rows: key },
      { name: 'meta', rows: meta },
    ]),
  );
  const { revision } = await restoreInto(join(directory, 'data'), path, { skipHashCheck: true });
  return { revision, path, storage: await openRestored(join(directory, 'data')) };
}

describe('an etcd 3.8 snapshot', () => {
  /**
   * Contains six keys (one deleted at the revision that was later compacted) and a lease, with authentication enabled.
   */
  const fixture = fileURLToPath(new URL('fixtures/etcd-3.8.snap', import.meta.url));

  it('has the status and hash that etcdutl reports', async () => {
    expect(await readSnapshotStatus(fixture)).toMatchObject({ hash: 0xd31b87e5, revision: 9, version: '3.8.0' });
    expect(await computeSnapshotKvHash(fixture, 0)).toEqual({ hash: 3366920314, hashRevision: 9, compactRevision: 8 });
  });

  it('restores with the same HashKV as etcd', async () => {
    await restoreInto(join(directory, 'data'), fixture);
    const { machine, close } = await openRestored(join(directory, 'data'));
    expect(await computeKvHash(machine)).toMatchObject({ hash: 3366920314, revision: 9, compactRevision: 8 });
    expect(Object.keys(readKeyValues(machine))).toEqual(['k1', 'k3', 'k4', 'k5', 'k9', 'kl']);
    expect([...machine.lessor.timeToLive(machine.lessor.list()[0]!)!.keys()]).toEqual(['kl']);
    expect({ auth: machine.auth.enabled, users: machine.auth.userNames() }).toEqual({ auth: true, users: ['root'] });
    await close();
  });
});

describe('restoring an etcd database', () => {
  it('resumes a compaction that was in progress', async () => {
    const rows = [
      keyValueRow('a', 2),
      keyValueRow('a', 3, { create_revision: 2, version: 2 }),
      keyValueRow('b', 4),
      tombstone('b', 5),
      keyValueRow('c', 6),
    ];
    const marks = [revisionMarker('finishedCompactRev', 2), revisionMarker('scheduledCompactRev', 5)];
    const { revision, path, storage } = await restoreRows(rows, marks);
    const { machine, close } = storage;
    expect({ revision, compacted: machine.store.compactRevision }).toEqual({ revision: 6, compacted: 5 });
    expect(machine.store.range('a', '', { revision: 4 })).toBe('Compacted');
    expect(Object.keys(readKeyValues(machine))).toEqual(['a', 'c']);
    const { hash } = await computeSnapshotKvHash(path, 0);
    expect(await computeKvHash(machine)).toMatchObject({ hash });
    while (machine.work());
    expect(await computeKvHash(machine), 'when it has ended').toMatchObject({ hash });
    await close();
  });

  it('preserves a revision bump recorded in a row without a key-value pair', async () => {
    const bumped = { key: revisionKey(1002, 0), value: new Uint8Array(0) };
    const { revision, path, storage } = await restoreRows(
      [keyValueRow('a', 2), bumped],
      [revisionMarker('scheduledCompactRev', 1002)],
    );
    const { machine, close } = storage;
    expect(revision).toBe(1002);
    expect(readKeyValues(machine)).toEqual({ a: 'v' });
    expect(await computeKvHash(machine)).toMatchObject({
      hash: (await computeSnapshotKvHash(path, 0)).hash,
      revision: 1002,
    });
    await close();
  });

  it('accepts a key whose lease no longer exists', async () => {
    const { storage } = await restoreRows([keyValueRow('a', 2, { lease: 7n })]);
    expect(readKeyValues(storage.machine)).toEqual({ a: 'v' });
    await storage.close();
  });

  it.each<[string, { key: string; value: Uint8Array }[], RegExp]>([
    ['a key that is not a revision', [{ key: 'x', value: Buffer.from('y') }], /a row in bucket "key" has no revision/],
    [
      'a value that is not a key-value pair',
      [{ key: revisionKey(2, 0), value: Buffer.from([0x0a, 0x80]) }],
      /revision 2 cannot be read/,
    ],
  ])('fails with a descriptive error on %s', async (_name, rows, reason) => {
    await expect(restoreRows(rows)).rejects.toThrow(reason);
  });
});

describe('Roster-specific data', () => {
  const KV = '/etcdserverpb.KV';

  it('survives a snapshot and a restore', async () => {
    const rig = new RpcHarness();
    rig.ok(`${KV}/Put`, { key: 'a', value: Buffer.from('1') });
    rig.ok(`${KV}/Put`, { key: '\0roster/v2/dir/x/', value: Buffer.from('2') });
    rig.ok(`${KV}/Put`, { key: 'b', value: Buffer.from('3') });
    rig.ok(`${KV}/Put`, { key: '\0roster/v2/dir/y/', value: Buffer.from('4') });
    const path = join(directory, 'saved');
    const file = await downloadSnapshot(rig);
    writeFileSync(path, file);
    // etcd must not reuse the last revision, even though it cannot see what that revision wrote.
    expect(await readSnapshotStatus(path)).toMatchObject({ revision: 5 });
    await restoreInto(join(directory, 'data'), path);
    const { machine, close } = await openRestored(join(directory, 'data'));
    expect(readKeyValues(machine)).toEqual({ '\0roster/v2/dir/x/': '2', '\0roster/v2/dir/y/': '4', a: '1', b: '3' });
    expect(await computeKvHash(machine)).toEqual(await computeKvHash(rig.context.machine));
    await close();
  });

  it('excludes auth tokens, which belong to the old cluster', async () => {
    const rig = new RpcHarness();
    rig.context.machine.auth.tokens.add('t'.repeat(32), 'root', 1);
    const path = join(directory, 'saved');
    writeFileSync(path, await downloadSnapshot(rig));
    await restoreInto(join(directory, 'data'), path);
    const { machine, close } = await openRestored(join(directory, 'data'));
    expect({ before: rig.context.machine.auth.tokens.size, after: machine.auth.tokens.size }).toEqual({
      before: 1,
      after: 0,
    });
    await close();
  });
});

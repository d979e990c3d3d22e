/**
 * Restores well-formed snapshot files that contain mutated rows. The result must be a readable member or a RosterError.
 */
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decodeRows, encodeRows, placeOf, type StateRow } from '../../core/apply/state-rows.ts';
import { RosterError } from '../../core/errors.ts';
import { BUCKETS } from '../../core/mvcc/backend.ts';
import { defaults } from '../../core/wire/binary.ts';
import { AlarmType } from '../../core/wire/messages.ts';
import { SnapshotFacts } from '../../server/storage/snapshot/format.ts';
import { Rig } from '../server/api/rpc/rig.ts';
import { databaseFile } from '../server/storage/bbolt/database.ts';
import { format1File } from '../server/storage/snapshot/format-1.ts';
import { openRestored, restoreInto } from '../server/storage/snapshot/restored.ts';
import type { Chance } from './chance.ts';
import type { Target } from './runner.ts';
import { mustBe } from './wire-targets.ts';

/** Builds the snapshot rows for a member with history, leases, a role and an alarm. */
function someState(): StateRow[] {
  const rig = new Rig();
  const KV = '/etcdserverpb.KV';
  rig.ok('/etcdserverpb.Lease/LeaseGrant', { ID: 5n, TTL: 100n });
  for (let i = 0; i < 30; i++) {
    rig.ok(`${KV}/Put`, { key: `k${i % 10}`, value: Buffer.alloc(20, i), lease: i % 5 === 0 ? 5n : 0n });
  }
  rig.ok(`${KV}/DeleteRange`, { key: 'k7' });
  rig.ok(`${KV}/Compact`, { revision: 10 });
  rig.ok('/etcdserverpb.Auth/RoleAdd', { name: 'r' });
  rig.ok('/etcdserverpb.Auth/RoleGrantPermission', { name: 'r', perm: { permType: 2, key: 'a', range_end: 'b' } });
  rig.ok('/etcdserverpb.Maintenance/Alarm', { action: 1, memberID: 1n, alarm: AlarmType.values.NOSPACE });
  rig.context.machine.commit(() => {});
  rig.settle();
  const reader = rig.context.machine.read();
  const rows = decodeRows(reader.read('', Number.MAX_SAFE_INTEGER).rows);
  reader.close();
  if (rows instanceof RosterError) throw rows;
  return rows;
}

/** Changes, removes or adds some rows, and usually keeps the result sorted. */
function nearly(chance: Chance, rows: readonly StateRow[]): StateRow[] {
  const oneIn = chance.pick([8, 40, 150]);
  const changed = rows.flatMap((row): StateRow[] => {
    if (!chance.one(oneIn)) return [row];
    const { bucket, key, value } = row;
    const other = chance.pick(rows);
    switch (chance.int(6)) {
      case 0:
        return [];
      case 1:
        return [row, { ...row, key: chance.mutated(Buffer.from(key, 'latin1')).toString('latin1') }];
      case 2:
        return [{ ...row, key: chance.mutated(Buffer.from(key, 'latin1')).toString('latin1') }];
      case 3:
        return [{ ...row, bucket: chance.one(4) ? chance.int(30) : other.bucket }];
      case 4:
        return [{ ...row, value: other.value }];
      default:
        return [{ bucket, key, value: chance.mutated(value) }];
    }
  });
  if (chance.one(10)) return changed;
  const place = (row: StateRow) => placeOf(row.bucket, row.key);
  const sorted = changed.sort((a, b) => (place(a) < place(b) ? -1 : 1));
  return sorted.filter((row, i) => i === 0 || place(row) !== place(sorted[i - 1]!));
}

/** Reads all revisions and leases of the restored member. */
async function use(dataDir: string): Promise<void> {
  const storage = await openRestored(dataDir);
  try {
    const { store, lessor } = storage.machine;
    for (let revision = 1; revision <= store.revision; revision++) {
      const read = store.range('\0', '\0', { revision });
      mustBe(typeof read === 'object' || read.length > 0, 'a range returned neither rows nor an error');
    }
    for (const id of lessor.list()) mustBe(lessor.has(id), 'the list contains an unknown lease');
  } finally {
    await storage.close();
  }
}

let state: StateRow[] | undefined;

export const restore: Target = {
  name: 'restore',
  executions: 4,
  share: 0.0005,
  async run(chance) {
    state ??= someState();
    const rows = nearly(chance, state);
    const body = chance.one(2)
      ? format1File(defaults(SnapshotFacts), [encodeRows(rows)])
      : databaseFile(BUCKETS.map((name, bucket) => ({ name, rows: rows.filter((row) => row.bucket === bucket) })));
    const folder = mkdtempSync(join(tmpdir(), 'roster-fuzz-'));
    const file = join(folder, 'file');
    try {
      writeFileSync(file, Buffer.concat([body, createHash('sha256').update(body).digest()]));
      await restoreInto(join(folder, 'data'), file, { bumpRevision: chance.one(4) ? 1000 : 0 });
      await use(join(folder, 'data'));
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  },
};

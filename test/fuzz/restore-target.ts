/**
 * Restores well-formed snapshot files that contain mutated rows. The result must be a readable member or a RosterError.
 */
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decodeRows, encodeRowPosition, encodeRows, type StateRow } from '../../core/apply/state-rows.ts';
import { RosterError } from '../../core/errors.ts';
import { BUCKETS } from '../../core/mvcc/backend.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import { AlarmType } from '../../core/wire/messages.ts';
import { SnapshotFacts } from '../../server/storage/snapshot/format.ts';
import { RpcHarness } from '../server/api/rpc/harness.ts';
import { buildDatabaseFile } from '../server/storage/bbolt/database.ts';
import { buildFormat1File } from '../server/storage/snapshot/format-1.ts';
import { openRestored, restoreInto } from '../server/storage/snapshot/restore-helpers.ts';
import type { InputGenerator } from './generator.ts';
import type { Target } from './runner.ts';
import { assertThat } from './wire-targets.ts';

/** Builds the snapshot rows for a member with history, leases, a role and an alarm. */
function buildSampleRows(): StateRow[] {
  const harness = new RpcHarness();
  const KV = '/etcdserverpb.KV';
  harness.ok('/etcdserverpb.Lease/LeaseGrant', { ID: 5n, TTL: 100n });
  for (let i = 0; i < 30; i++) {
    harness.ok(`${KV}/Put`, { key: `k${i % 10}`, value: Buffer.alloc(20, i), lease: i % 5 === 0 ? 5n : 0n });
  }
  harness.ok(`${KV}/DeleteRange`, { key: 'k7' });
  harness.ok(`${KV}/Compact`, { revision: 10 });
  harness.ok('/etcdserverpb.Auth/RoleAdd', { name: 'r' });
  harness.ok('/etcdserverpb.Auth/RoleGrantPermission', { name: 'r', perm: { permType: 2, key: 'a', range_end: 'b' } });
  harness.ok('/etcdserverpb.Maintenance/Alarm', { action: 1, memberID: 1n, alarm: AlarmType.values.NOSPACE });
  harness.context.machine.commit(() => {});
  harness.settle();
  const reader = harness.context.machine.read();
  const rows = decodeRows(reader.read('', Number.MAX_SAFE_INTEGER).rows);
  reader.close();
  if (rows instanceof RosterError) throw rows;
  return rows;
}

/** Changes, removes or adds some rows, and usually keeps the result sorted. */
function mutateRows(gen: InputGenerator, rows: readonly StateRow[]): StateRow[] {
  const oneIn = gen.pick([8, 40, 150]);
  const changed = rows.flatMap((row): StateRow[] => {
    if (!gen.oneIn(oneIn)) return [row];
    const { bucket, key, value } = row;
    const other = gen.pick(rows);
    switch (gen.int(6)) {
      case 0:
        return [];
      case 1:
        return [row, { ...row, key: gen.mutate(Buffer.from(key, 'latin1')).toString('latin1') }];
      case 2:
        return [{ ...row, key: gen.mutate(Buffer.from(key, 'latin1')).toString('latin1') }];
      case 3:
        return [{ ...row, bucket: gen.oneIn(4) ? gen.int(30) : other.bucket }];
      case 4:
        return [{ ...row, value: other.value }];
      default:
        return [{ bucket, key, value: gen.mutate(value) }];
    }
  });
  if (gen.oneIn(10)) return changed;
  const toSortKey = (row: StateRow) => encodeRowPosition(row.bucket, row.key);
  const sorted = changed.sort((a, b) => (toSortKey(a) < toSortKey(b) ? -1 : 1));
  return sorted.filter((row, i) => i === 0 || toSortKey(row) !== toSortKey(sorted[i - 1]!));
}

/** Reads all revisions and leases of the restored member. */
async function readRestoredState(dataDir: string): Promise<void> {
  const storage = await openRestored(dataDir);
  try {
    const { store, lessor } = storage.machine;
    for (let revision = 1; revision <= store.revision; revision++) {
      const read = store.range('\0', '\0', { revision });
      assertThat(typeof read === 'object' || read.length > 0, 'a range returned neither rows nor an error');
    }
    for (const id of lessor.list()) assertThat(lessor.has(id), 'the list contains an unknown lease');
  } finally {
    await storage.close();
  }
}

let state: StateRow[] | undefined;

export const restoreTarget: Target = {
  name: 'restore',
  executions: 14,
  weight: 0.0005,
  async run(gen) {
    state ??= buildSampleRows();
    const rows = mutateRows(gen, state);
    const body = gen.oneIn(2)
      ? buildFormat1File(createDefaultMessage(SnapshotFacts), [encodeRows(rows)])
      : buildDatabaseFile(BUCKETS.map((name, bucket) => ({ name, rows: rows.filter((row) => row.bucket === bucket) })));
    const directory = mkdtempSync(join(tmpdir(), 'roster-fuzz-'));
    const file = join(directory, 'file');
    try {
      writeFileSync(file, Buffer.concat([body, createHash('sha256').update(body).digest()]));
      await restoreInto(join(directory, 'data'), file, { bumpRevision: gen.oneIn(4) ? 1000 : 0 });
      await readRestoredState(join(directory, 'data'));
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  },
};

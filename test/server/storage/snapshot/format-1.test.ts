import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import { readSnapshotStatus } from '../../../../server/storage/snapshot/status.ts';
import { openRestored, readKeyValues, restoreInto } from './restore-helpers.ts';

/**
 * Snapshots in the Roster 0.1 format must always remain restorable. The fixture was saved by that version. It contains
 * keys with history and a compaction, leases, users and roles with authentication enabled, and v2 directories.
 */
const FIXTURE = fileURLToPath(new URL('fixtures/format-1.snap', import.meta.url));

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-format-1-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const restore = (file: string, skipHashCheck = false) => restoreInto(join(directory, 'data'), file, { skipHashCheck });

describe('a Roster 0.1 snapshot', () => {
  it('has the status that version 0.1 reported', async () => {
    expect(await readSnapshotStatus(FIXTURE)).toMatchObject({
      hash: 0x2f4d68e8,
      revision: 12,
      totalKeys: 30,
      totalBytes: 1536,
      version: '3.7.0',
      facts: { cluster_id: 0x65ab6007cf6ff544n, member_id: 0xa759d8e1c4eeb940n, server_version: '0.1.0' },
    });
  });

  it('restores with all its data', async () => {
    expect(await restore(FIXTURE)).toMatchObject({ revision: 12 });
    const { machine, close } = await openRestored(join(directory, 'data'));
    expect(readKeyValues(machine)).toMatchObject({
      '/app/k0': 'value4',
      '/app/k1': 'value5',
      '/app/k2': 'value6',
      '/app/leased': 'here',
      '/config/port': '80',
    });
    expect(machine.store.range('/', '0', { revision: 5 })).toBe('Compacted');
    const leased = machine.lessor.list().map((id) => [...machine.lessor.timeToLive(id)!.keys()].join());
    expect(leased.sort()).toEqual(['', '/app/leased', '/config/port']);
    expect({ enabled: machine.auth.enabled, users: machine.auth.userNames(), roles: machine.auth.roleNames() }).toEqual(
      {
        enabled: true,
        users: ['bob', 'root'],
        roles: ['reader'],
      },
    );
    await close();
  });
});

describe('a corrupt Roster 0.1 snapshot', () => {
  const whole = readFileSync(FIXTURE);
  const file = whole.subarray(0, -32);
  const withHash = (bytes: Buffer) => Buffer.concat([bytes, createHash('sha256').update(bytes).digest()]);
  const flipBit = (at: number) => {
    const copy = Buffer.from(file);
    copy[at]! ^= 1;
    return copy;
  };
  const cases: [string, Buffer, RegExp][] = [
    ['a flipped bit', Buffer.concat([flipBit(700), whole.subarray(-32)]), /SHA-256 mismatch/],
    ['truncated', whole.subarray(0, 1000), /has no integrity hash/],
    ['an empty file', Buffer.alloc(0), /has no integrity hash|no valid meta page/],
    ['a truncated file with a recomputed hash', withHash(file.subarray(0, 1024)), /the file is truncated in the chunk/],
    ['a flipped bit with a recomputed hash', withHash(flipBit(700)), /checksum mismatch in/],
    ['a corrupt header', withHash(flipBit(20)), /header/],
    [
      'a newer format',
      withHash(Buffer.concat([file.subarray(0, 8), Buffer.from([0, 0, 0, 2]), file.subarray(12)])),
      /format 2/,
    ],
    ['trailing bytes', withHash(Buffer.concat([file, Buffer.alloc(512)])), /extra bytes after the trailer/],
  ];

  it.each(cases)('is rejected with a reason and leaves no files behind: %s', async (_name, bytes, reason) => {
    const path = join(directory, 'damaged');
    writeFileSync(path, bytes);
    await expect(restore(path)).rejects.toThrow(reason);
    await expect(readSnapshotStatus(path)).rejects.toThrow(reason);
    expect(existsSync(join(directory, 'data'))).toBe(false);
  });

  it('requires --skip-hash-check if its hash is missing, and still has its checksums verified', async () => {
    const path = join(directory, 'bare');
    writeFileSync(path, flipBit(700));
    await expect(restore(path)).rejects.toThrow('--skip-hash-check');
    await expect(restore(path, true)).rejects.toThrow(/checksum mismatch in/);
    writeFileSync(path, file);
    expect(await restore(path, true)).toMatchObject({ revision: 12 });
  });

  it('is detected regardless of which bit is flipped', async () => {
    const path = join(directory, 'flipped');
    // The first eight bytes identify the format.
    for (let at = 8; at < file.length; at += 7) {
      const bytes = Buffer.from(file);
      bytes[at]! ^= 1 << (at % 8);
      writeFileSync(path, withHash(bytes));
      const error = await readSnapshotStatus(path).then(
        () => undefined,
        (reason: unknown) => reason,
      );
      expect(error, `offset ${at}`).toBeInstanceOf(RosterError);
    }
  });
});

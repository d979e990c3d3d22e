/**
 * Fuzz targets for files: snapshots, etcd databases and log segments. Readers must return what was written or throw a
 * RosterError.
 */
import { createHash } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decodeRows, encodeRows, StateRow } from '../../core/apply/state-rows.ts';
import { RosterError } from '../../core/errors.ts';
import type { LogDisk } from '../../core/log/disk.ts';
import { recover } from '../../core/log/recover.ts';
import { revisionKey } from '../../core/mvcc/revision.ts';
import { crc32 } from '../../core/util/crc32.ts';
import { isFormat1, SnapshotDecoder, SnapshotFacts } from '../../server/storage/snapshot/format.ts';
import { etcdFacts, etcdRows } from '../../server/storage/snapshot/from-etcd.ts';
import { snapshotStatus } from '../../server/storage/snapshot/status.ts';
import { append, entries, finish, fresh, hard } from '../core/log/rig.ts';
import { databaseFile, readerOf } from '../server/storage/bbolt/database.ts';
import { format1File } from '../server/storage/snapshot/format-1.ts';
import type { Chance } from './chance.ts';
import type { Target } from './runner.ts';
import { mustBe } from './wire-targets.ts';

/**
 * Generates a snapshot without its trailing hash. Pieces may be mutated before they are checksummed, so that only the
 * row decoder can detect the corruption.
 */
function file(chance: Chance): { bytes: Buffer; pieces: Uint8Array[]; isWhole: boolean } {
  const isWhole = chance.one(2);
  const pieces = Array.from({ length: chance.int(4) }, () => {
    const rows = Array.from({ length: 1 + chance.int(4) }, () => chance.message(StateRow));
    const piece = encodeRows(rows);
    return isWhole ? piece : chance.mutated(piece);
  }).filter((piece) => piece.length > 0);
  return { bytes: format1File(chance.message(SnapshotFacts), pieces), pieces, isWhole };
}

const snapshots: Target = {
  name: 'snapshots',
  executions: 2000,
  share: 1,
  async run(chance) {
    const { bytes: valid, pieces } = file(chance);
    const isSealed = chance.one(2);
    const bytes = isSealed ? valid : chance.mutated(valid, file(chance).bytes);
    if (chance.one(100)) return status(bytes);
    let at = 0;
    const read = async (length: number): Promise<Buffer> => {
      mustBe(at + length <= bytes.length, 'the decoder reads past the end');
      at += length;
      return bytes.subarray(at - length, at);
    };
    if (!isFormat1(bytes)) return;
    const decoder = new SnapshotDecoder(read, bytes.length);
    try {
      await decoder.head();
      let count = 0;
      for (let piece = await decoder.piece(); piece !== undefined; piece = await decoder.piece()) {
        if (isSealed) mustBe(piece.equals(pieces[count]!), 'a piece differs from what was written');
        decodeRows(piece);
        count++;
      }
      mustBe(!isSealed || count === pieces.length, 'pieces are missing');
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      mustBe(!isSealed, `a valid file is rejected: ${error.message}`);
    }
  },
};

/** Writes the snapshot to a file with a valid hash, and reads its status. */
async function status(bytes: Buffer): Promise<void> {
  const path = join(tmpdir(), `roster-fuzz-${process.pid}.db`);
  writeFileSync(path, Buffer.concat([bytes, createHash('sha256').update(bytes).digest()]));
  try {
    await snapshotStatus(path);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
  } finally {
    rmSync(path, { force: true });
  }
}

/** Generates an etcd database whose buckets hold either a few or many rows, some larger than a page. */
function database(chance: Chance): Buffer {
  const buckets = ['auth', 'authUsers', 'key', 'lease', 'meta'].map((name) => {
    const count = chance.int(chance.pick([3, 300]));
    const row = (i: number) => ({ key: revisionKey(i, 0), value: chance.bytes(chance.one(100) ? 9000 : 20) });
    return { name, rows: Array.from({ length: count }, (_, i) => row(i + 1)) };
  });
  return databaseFile(buckets);
}

const bbolt: Target = {
  name: 'bbolt',
  executions: 300,
  share: 0.3,
  run(chance) {
    const valid = database(chance);
    const bytes = chance.one(10) ? valid : chance.mutated(valid);
    try {
      const reader = readerOf(bytes);
      etcdFacts(reader);
      for (const rows of etcdRows(reader)) mustBe(rows.length > 0, 'a piece has no rows');
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      mustBe(bytes !== valid, `a valid file is rejected: ${error.message}`);
    }
  },
};

/** Builds a multi-segment log that was never closed, as after a power failure. */
function someLog(): Map<string, Uint8Array> {
  const { disk, wal } = fresh({ segmentBytes: 2048 });
  for (let i = 0; i < 30; i++)
    append(disk, wal, entries(i * 3 + 1, i * 3 + 3, 1 + Math.floor(i / 10), 40), hard(1 + Math.floor(i / 10), i * 3));
  return new Map(
    disk.list().map((name) => {
      const bytes = new Uint8Array(disk.size(name));
      disk.read(name, 0, bytes);
      return [name, bytes];
    }),
  );
}

let log: Map<string, Uint8Array> | undefined;

const wal: Target = {
  name: 'wal',
  executions: 1000,
  share: 0.3,
  run(chance) {
    log ??= someLog();
    const files = new Map(log);
    const names = [...files.keys()];
    for (let n = 1 + chance.int(2); n > 0; n--) {
      const name = chance.pick(names);
      if (chance.one(20)) files.delete(name);
      else files.set(name, chance.mutated(log.get(name)!, log.get(chance.pick(names))!));
    }
    const disk: Pick<LogDisk, 'crc32' | 'list' | 'size' | 'read'> = {
      crc32,
      list: () => [...files.keys()],
      size: (name) => files.get(name)!.length,
      read: (name, offset, into) => {
        const bytes = files.get(name)!.subarray(offset, offset + into.length);
        into.set(bytes);
        return bytes.length;
      },
    };
    const found = finish(recover(disk as LogDisk));
    mustBe(['empty', 'recovered', 'damaged'].includes(found.kind), `unexpected result: ${found.kind}`);
  },
};

export const fileTargets: readonly Target[] = [snapshots, bbolt, wal];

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
import { readEtcdFacts, readEtcdRows } from '../../server/storage/snapshot/from-etcd.ts';
import { readSnapshotStatus } from '../../server/storage/snapshot/status.ts';
import { append, createEmptyLog, entries, makeHardState, runToCompletion } from '../core/log/harness.ts';
import { buildDatabaseFile, createBufferReader } from '../server/storage/bbolt/database.ts';
import { buildFormat1File } from '../server/storage/snapshot/format-1.ts';
import type { InputGenerator } from './generator.ts';
import type { Target } from './runner.ts';
import { assertThat } from './wire-targets.ts';

/**
 * Generates a snapshot without its trailing hash. Pieces may be mutated before they are checksummed, so that only the
 * row decoder can detect the corruption.
 */
function generateSnapshot(gen: InputGenerator): { bytes: Buffer; pieces: Uint8Array[]; isIntact: boolean } {
  const isIntact = gen.oneIn(2);
  const pieces = Array.from({ length: gen.int(4) }, () => {
    const rows = Array.from({ length: 1 + gen.int(4) }, () => gen.message(StateRow));
    const piece = encodeRows(rows);
    return isIntact ? piece : gen.mutate(piece);
  }).filter((piece) => piece.length > 0);
  return { bytes: buildFormat1File(gen.message(SnapshotFacts), pieces), pieces, isIntact: isIntact };
}

const snapshotTarget: Target = {
  name: 'snapshots',
  executions: 2000,
  weight: 1,
  async run(gen) {
    const { bytes: valid, pieces } = generateSnapshot(gen);
    const isUnmodified = gen.oneIn(2);
    const bytes = isUnmodified ? valid : gen.mutate(valid, generateSnapshot(gen).bytes);
    if (gen.oneIn(100)) return checkSnapshotStatus(bytes);
    let at = 0;
    const read = async (length: number): Promise<Buffer> => {
      assertThat(at + length <= bytes.length, 'the decoder reads past the end');
      at += length;
      return bytes.subarray(at - length, at);
    };
    if (!isFormat1(bytes)) return;
    const decoder = new SnapshotDecoder(read, bytes.length);
    try {
      await decoder.readHeader();
      let count = 0;
      for (let piece = await decoder.readChunk(); piece !== undefined; piece = await decoder.readChunk()) {
        if (isUnmodified) assertThat(piece.equals(pieces[count]!), 'a piece differs from what was written');
        decodeRows(piece);
        count++;
      }
      assertThat(!isUnmodified || count === pieces.length, 'pieces are missing');
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      assertThat(!isUnmodified, `a valid file is rejected: ${error.message}`);
    }
  },
};

/** Writes the snapshot to a file with a valid hash, and reads its status. */
async function checkSnapshotStatus(bytes: Buffer): Promise<void> {
  const path = join(tmpdir(), `roster-fuzz-${process.pid}.db`);
  writeFileSync(path, Buffer.concat([bytes, createHash('sha256').update(bytes).digest()]));
  try {
    await readSnapshotStatus(path);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
  } finally {
    rmSync(path, { force: true });
  }
}

/** Generates an etcd database whose buckets hold either a few or many rows, some larger than a page. */
function generateDatabase(gen: InputGenerator): Buffer {
  const buckets = ['auth', 'authUsers', 'key', 'lease', 'meta'].map((name) => {
    const count = gen.int(gen.pick([3, 300]));
    const row = (i: number) => ({ key: revisionKey(i, 0), value: gen.bytes(gen.oneIn(100) ? 9000 : 20) });
    return { name, rows: Array.from({ length: count }, (_, i) => row(i + 1)) };
  });
  return buildDatabaseFile(buckets);
}

const bboltTarget: Target = {
  name: 'bbolt',
  executions: 300,
  weight: 0.3,
  run(gen) {
    const valid = generateDatabase(gen);
    const bytes = gen.oneIn(10) ? valid : gen.mutate(valid);
    try {
      const reader = createBufferReader(bytes);
      readEtcdFacts(reader);
      for (const rows of readEtcdRows(reader)) assertThat(rows.length > 0, 'a piece has no rows');
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      assertThat(bytes !== valid, `a valid file is rejected: ${error.message}`);
    }
  },
};

/** Builds a multi-segment log that was never closed, as after a power failure. */
function buildSampleLog(): Map<string, Uint8Array> {
  const { disk, wal } = createEmptyLog({ segmentBytes: 2048 });
  for (let i = 0; i < 30; i++)
    append(
      disk,
      wal,
      entries(i * 3 + 1, i * 3 + 3, 1 + Math.floor(i / 10), 40),
      makeHardState(1 + Math.floor(i / 10), i * 3),
    );
  return new Map(
    disk.list().map((name) => {
      const bytes = new Uint8Array(disk.size(name));
      disk.read(name, 0, bytes);
      return [name, bytes];
    }),
  );
}

let log: Map<string, Uint8Array> | undefined;

const walTarget: Target = {
  name: 'wal',
  executions: 1000,
  weight: 0.3,
  run(gen) {
    log ??= buildSampleLog();
    const files = new Map(log);
    const names = [...files.keys()];
    for (let n = 1 + gen.int(2); n > 0; n--) {
      const name = gen.pick(names);
      if (gen.oneIn(20)) files.delete(name);
      else files.set(name, gen.mutate(log.get(name)!, log.get(gen.pick(names))!));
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
    const result = runToCompletion(recover(disk as LogDisk));
    assertThat(['empty', 'recovered', 'damaged'].includes(result.kind), `unexpected result: ${result.kind}`);
  },
};

export const fileTargets: readonly Target[] = [snapshotTarget, bboltTarget, walTarget];

import { describe, expect, it } from 'vitest';
import { toDamageError } from '../../../core/log/damage.ts';
import {
  computeFrameSeed,
  encodeSegmentHeader,
  FORMAT_VERSION,
  FRAME_BYTES_MIN,
  FrameKind,
  formatSegmentName,
  INITIAL_CHAIN_CRC,
  SEGMENT_HEADER_BYTES,
} from '../../../core/log/format.ts';
import { Frame } from '../../../core/log/frame.ts';
import { openWal } from '../../../core/log/open.ts';
import { recover } from '../../../core/log/recover.ts';
import type { Wal } from '../../../core/log/wal.ts';
import { crc32 } from '../../../core/util/crc32.ts';
import type { HardState, LogEntry } from '../../../core/wire/stored.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import {
  ALL_SURVIVE,
  append,
  close,
  createEmptyLog,
  entries,
  entry,
  expectDamaged,
  expectRecovered,
  formatEntries,
  IDENTITY,
  makeHardState,
  NONE_SURVIVE,
  open,
  runRecovery,
  runToCompletion,
  SMALL_SEGMENTS,
} from './harness.ts';

const FIRST_SEGMENT = formatSegmentName(1);
const FRAME_BYTES = 120; // one entry of 20 bytes: 72 + 24 + 20, aligned

/** Writes frames 1 to `count`, with one entry each. Frame n starts at `frameOffset(n)` in the first segment. */
function writeLog(count: number): { disk: MemoryDisk; wal: Wal } {
  const log = createEmptyLog();
  for (let i = 1; i <= count; i++) append(log.disk, log.wal, [entry(i, 1)], i === 1 ? makeHardState(1, 0) : undefined);
  return log;
}
const frameOffset = (frame: number) => SEGMENT_HEADER_BYTES + (frame - 1) * FRAME_BYTES;

interface FrameSpec {
  items?: LogEntry[];
  hardState?: HardState;
  prev?: readonly [number, number];
  kind?: FrameKind;
  /** Overrides the previous frame's checksum, to break the chain. */
  chain?: number;
}

/** Builds a log from the given frames, with valid checksums. */
function buildLog(frames: readonly FrameSpec[]): MemoryDisk {
  const disk = new MemoryDisk();
  const bytes = [
    encodeSegmentHeader({ version: FORMAT_VERSION, number: 1, sizeBytes: 4096, identity: IDENTITY }, crc32),
  ];
  let last = INITIAL_CHAIN_CRC;
  for (const [
    i,
    { items = [], hardState = makeHardState(1, 0), prev = [0, 0], kind, chain = last },
  ] of frames.entries()) {
    const frame = new Frame(hardState);
    frame.begin(hardState, prev[0], prev[1]);
    if (kind !== undefined) frame.kind = kind;
    frame.reserve(1000);
    for (const item of items) frame.add(item);
    const done = frame.finish({ segment: 1, sequence: i + 1, chain }, computeFrameSeed(IDENTITY, crc32), crc32);
    last = done.crc;
    bytes.push(done.bytes);
  }
  disk.create(FIRST_SEGMENT, 4096, bytes, () => {});
  disk.settle();
  return disk;
}

describe('end-of-log detection', () => {
  it('stops before a torn write, regardless of which sectors were written', () => {
    for (const sectorBytes of [512, 4096]) {
      const { disk, wal } = createEmptyLog({ segmentBytes: 16384 }, { sectorBytes });
      append(disk, wal, entries(1, 10, 1, 130), makeHardState(1, 0));
      wal.append(entries(11, 30, 1, 130), makeHardState(1, 9), () => {});
      const [write] = disk.pending;
      if (write?.kind !== 'write') throw new Error('expected a write');
      const toSector = (byte: number) => Math.floor(byte / sectorBytes);
      const sectors = toSector(write.offset + write.bytes.length - 1) - toSector(write.offset) + 1;
      expect(sectors).toBe(sectorBytes === 512 ? 7 : 2);
      const allSectors = (1 << sectors) - 1;
      for (let mask = 0; mask <= allSectors; mask++) {
        const found = expectRecovered(disk.afterPowerLoss((_, sector) => (mask & (1 << sector)) !== 0));
        expect(found.lastIndex).toBe(mask === allSectors ? 30 : 10);
        expect(found.hardState.commit).toBe(mask === allSectors ? 9 : 0);
      }
    }
  });

  it('finds the end among the stale bytes of a recycled segment', () => {
    const { disk, wal } = createEmptyLog({ segmentBytes: 4096 });
    let last = 0;
    while (wal.counters.writes < 200) {
      append(disk, wal, [entry(++last, 1, 300)]);
      wal.release(last);
      disk.settle();
    }
    for (let i = 0; i < 30; i++) {
      wal.append([entry(++last, 1, 1500)], undefined, () => {});
      for (let mask = 0; mask < 16; mask++) {
        const survives = (operation: { kind: string }, sector: number) =>
          operation.kind !== 'write' || (mask & (1 << sector)) !== 0;
        const found = expectRecovered(disk.afterPowerLoss(survives));
        expect([last - 1, last]).toContain(found.lastIndex);
      }
      disk.settle();
      wal.release(last);
      disk.settle();
    }
    expect(expectRecovered(disk).lastIndex).toBe(last);
  });

  it('reports damage if an unreadable record is followed by a readable record', () => {
    for (const [offset, mask] of [
      [frameOffset(3), 1],
      [frameOffset(3) + 4, 0x80],
      [frameOffset(3) + 12, 1],
      [frameOffset(3) + 15, 0x80],
      [frameOffset(3) + 40, 4],
      [frameOffset(3) + 100, 0x10],
    ] as const) {
      const { disk } = writeLog(5);
      disk.corrupt(FIRST_SEGMENT, offset, mask);
      const verdict = expectDamaged(disk);
      expect(verdict).toMatchObject({ reason: 'damaged-record', file: FIRST_SEGMENT, offset: frameOffset(3) });
      expect(verdict.message).toBe(
        `record 3 at byte ${frameOffset(3)} of ${FIRST_SEGMENT} is damaged, but record 4 at byte ${frameOffset(4)} of ${FIRST_SEGMENT}, written later, is readable`,
      );
      expect(toDamageError(verdict)).toMatchObject({ code: 'Corrupt', message: `write-ahead log: ${verdict.message}` });
    }
  });

  it('reports damage if a zeroed record is followed by another record', () => {
    const { disk } = writeLog(5);
    const bytes = new Uint8Array(FRAME_BYTES);
    disk.write(FIRST_SEGMENT, frameOffset(3), bytes, { isSingleEntry: false }, () => {});
    disk.settle();
    expect(expectDamaged(disk)).toMatchObject({ reason: 'damaged-record', offset: frameOffset(3) });
  });

  it('reports damage if a record is unreadable and a later segment has a readable record', () => {
    const { disk, wal } = createEmptyLog();
    while (wal.segmentCount < 3) append(disk, wal, [entry(wal.lastIndex + 1, 1)]);
    const inSecond = disk.afterKill(ALL_SURVIVE);
    inSecond.corrupt(formatSegmentName(2), 3000, 1);
    expect(expectDamaged(inSecond)).toMatchObject({ reason: 'damaged-record', file: formatSegmentName(2) });
    const lastOfFirst = disk.afterKill(ALL_SURVIVE);
    lastOfFirst.corrupt(FIRST_SEGMENT, frameOffset(32), 1);
    expect(expectDamaged(lastOfFirst)).toMatchObject({
      reason: 'damaged-record',
      file: FIRST_SEGMENT,
      offset: frameOffset(32),
    });
  });

  it('reports a damaged last record after a clean shutdown, because the seal proves that it existed', () => {
    const { disk, wal } = writeLog(3);
    close(disk, wal);
    for (let offset = frameOffset(3); offset < frameOffset(3) + 116; offset++) {
      disk.corrupt(FIRST_SEGMENT, offset, 0x10);
      expect(expectDamaged(disk)).toMatchObject({ reason: 'damaged-record', offset: frameOffset(3) });
      disk.corrupt(FIRST_SEGMENT, offset, 0x10);
    }
    expect(expectRecovered(disk).lastIndex).toBe(3);
  });

  it('ignores copies of records embedded in a value', () => {
    const { disk, wal } = writeLog(3);
    const copy = new Uint8Array(4096);
    disk.read(FIRST_SEGMENT, 0, copy);
    // A forged record that matches the log's identity in everything but the nonce.
    const forged = new Frame(makeHardState(1, 0));
    forged.begin(makeHardState(1, 0), 9, 1);
    const { bytes } = forged.finish(
      { segment: 1, sequence: 9, chain: 0 },
      computeFrameSeed({ ...IDENTITY, nonce: 1n }, crc32),
      crc32,
    );
    wal.append(
      [entry(4, 1, copy.slice(frameOffset(1), frameOffset(3))), entry(5, 1, bytes.slice())],
      undefined,
      () => {},
    );
    const lostHeader = disk.afterPowerLoss((_, sector) => sector > 0);
    expect(expectRecovered(lostHeader).lastIndex).toBe(3);
  });

  it('stops before an incomplete first record in the next segment', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, [entry(1, 1, 3000)]);
    wal.append([entry(2, 1, 2000)], undefined, () => {});
    for (let mask = 0; mask < 32; mask++) {
      const image = disk.afterPowerLoss((_, sector) => (mask & (1 << sector)) !== 0);
      const found = expectRecovered(image);
      expect(found.lastIndex).toBe(mask === 31 ? 2 : 1);
      const reopened = open(image);
      append(image, reopened, [entry(found.lastIndex + 1, 1, 2500)]);
      expect(expectRecovered(image).lastIndex).toBe(found.lastIndex + 1);
    }
  });
});

describe('startup after a failed sync', () => {
  it('rewrites records that were only in the page cache before appending anything', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, entries(1, 3, 1), makeHardState(1, 0));
    disk.failNext('write', new Error('input/output error'));
    wal.append([entry(4, 1)], undefined, () => {});
    disk.settle();
    expect(expectRecovered(disk.afterPowerLoss(ALL_SURVIVE)).lastIndex).toBe(3);
    const restarted = disk.afterKill(ALL_SURVIVE);
    expect(expectRecovered(restarted).lastIndex).toBe(4);
    expect(expectRecovered(restarted.afterPowerLoss(ALL_SURVIVE)).lastIndex).toBe(3);
    const reopened = open(restarted);
    expect(reopened.lastIndex).toBe(4);
    expect(expectRecovered(restarted.afterPowerLoss(NONE_SURVIVE)).lastIndex).toBe(4);
    append(restarted, reopened, [entry(5, 1)]);
    expect(formatEntries(expectRecovered(restarted.afterPowerLoss(NONE_SURVIVE)).entries)).toEqual(
      formatEntries([...entries(1, 3, 1), ...entries(4, 5, 1)]),
    );
  });

  it('rewrites records in place if there is no space for a copy', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, entries(1, 3, 1), makeHardState(1, 0));
    disk.failNext('write', new Error('input/output error'));
    wal.append([entry(4, 1)], undefined, () => {});
    disk.settle();
    const restarted = disk.afterKill(ALL_SURVIVE);
    restarted.capacityBytes = 2 * 4096;
    const reopened = open(restarted);
    expect(expectRecovered(restarted.afterPowerLoss(NONE_SURVIVE)).lastIndex).toBe(4);
    append(restarted, reopened, [entry(5, 1)]);
    const full = restarted.afterPowerLoss(NONE_SURVIVE);
    expect(expectRecovered(full).lastIndex).toBe(5);
    expect(full.size(FIRST_SEGMENT)).toBe(4096);
  });

  it('fails when the file changes between reading and copying', () => {
    const { disk } = writeLog(3);
    const errors: (string | undefined)[] = [];
    const found = expectRecovered(disk);
    disk.corrupt(FIRST_SEGMENT, frameOffset(2) + 50, 1);
    for (const capacityBytes of [Number.POSITIVE_INFINITY, 2 * 4096]) {
      disk.capacityBytes = capacityBytes;
      openWal(disk, found, SMALL_SEGMENTS, (failure) => {
        errors.push(failure?.message);
      });
      disk.settle();
      expect(errors.at(-1)).toContain('changed after it was read');
      expect(disk.size(FIRST_SEGMENT)).toBe(4096);
    }
  });

  it('does not lose later records if the seal was only in the page cache', () => {
    const { disk, wal } = writeLog(3);
    disk.failNext('write', new Error('input/output error'));
    wal.close(() => {});
    disk.settle();
    const restarted = disk.afterKill(ALL_SURVIVE);
    expect(expectRecovered(restarted).tail.trusted).toBe(true);
    const reopened = open(restarted);
    append(restarted, reopened, [entry(4, 1, 3500)]);
    append(restarted, reopened, [entry(5, 1)]);
    expect(expectRecovered(restarted.afterPowerLoss(NONE_SURVIVE)).lastIndex).toBe(5);
  });
});

describe('segment files', () => {
  it('an empty directory is a new log, but is reported as damage if the database has applied entries', () => {
    expect(runRecovery(new MemoryDisk())).toEqual({ kind: 'empty', leftovers: [] });
    expect(runRecovery(new MemoryDisk(), { appliedIndex: 0 })).toMatchObject({ kind: 'empty' });
    expect(expectDamaged(new MemoryDisk(), { appliedIndex: 1 })).toMatchObject({ reason: 'missing-segment' });
  });

  it('leftovers from interrupted file creation are removed, and unknown files are ignored', () => {
    const { disk } = writeLog(2);
    for (const name of [`${formatSegmentName(7)}.tmp`, 'README', '1.wal']) disk.create(name, 8, [], () => {});
    disk.settle();
    open(disk);
    disk.settle();
    expect(disk.list()).toEqual([FIRST_SEGMENT, formatSegmentName(2), '1.wal', 'README']);
  });

  it('a missing segment is reported as damage', () => {
    const { disk, wal } = createEmptyLog();
    while (wal.segmentCount < 4) append(disk, wal, [entry(wal.lastIndex + 1, 1)]);
    disk.remove(formatSegmentName(2), () => {});
    disk.settle();
    expect(expectDamaged(disk)).toMatchObject({ reason: 'missing-segment', file: formatSegmentName(2) });
    disk.remove(FIRST_SEGMENT, () => {});
    disk.settle();
    expect(expectRecovered(disk).firstIndex).toBeGreaterThan(1);
    expect(expectDamaged(disk, { appliedIndex: 5 })).toMatchObject({
      reason: 'gap-after-database',
      file: formatSegmentName(3),
    });
  });

  it('a truncated or extended segment is reported as damage', () => {
    for (const size of [4000, 4104, 64, 63, 0]) {
      const { disk } = writeLog(3);
      disk.resize(FIRST_SEGMENT, size);
      expect(expectDamaged(disk).reason).toBe(size < 64 ? 'damaged-header' : 'wrong-size');
    }
  });

  it('a last segment truncated within its header is reported as damage, because it was in use', () => {
    for (const size of [0, 1, 63]) {
      const { disk, wal } = createEmptyLog();
      while (wal.segmentCount < 2) append(disk, wal, [entry(wal.lastIndex + 1, 1)]);
      disk.resize(formatSegmentName(2), size);
      expect(expectDamaged(disk)).toMatchObject({ reason: 'wrong-size', file: formatSegmentName(2), offset: size });
    }
  });

  it('a last segment that lost its first page is reported as damage', () => {
    for (const content of [0, 0xff]) {
      const { disk, wal } = createEmptyLog();
      while (wal.segmentCount < 2) append(disk, wal, [entry(wal.lastIndex + 1, 1)]);
      append(disk, wal, [entry(wal.lastIndex + 1, 1)]);
      disk.write(formatSegmentName(2), 0, new Uint8Array(512).fill(content), { isSingleEntry: false }, () => {});
      disk.settle();
      expect(expectDamaged(disk)).toMatchObject({ reason: 'damaged-header', file: formatSegmentName(2), offset: 0 });
      // The same holds when the page is a copy of another segment's first page.
      const first = new Uint8Array(512);
      disk.read(FIRST_SEGMENT, 0, first);
      disk.write(formatSegmentName(2), 0, first, { isSingleEntry: false }, () => {});
      disk.settle();
      expect(expectDamaged(disk)).toMatchObject({ reason: 'damaged-header', file: formatSegmentName(2), offset: 0 });
    }
  });

  it("losing the page that holds both the last record and the seal is detected from the seal's copy", () => {
    for (const restart of [false, true]) {
      const { disk, wal } = writeLog(20);
      // Without a seal, startup copies the file up to its last record.
      close(disk, restart ? open(disk) : wal);
      const { tail, segments } = expectRecovered(disk);
      const name = formatSegmentName(segments.at(-1)!.number);
      const page = tail.offset - (tail.offset % 512);
      expect(tail.offset - FRAME_BYTES).toBeGreaterThanOrEqual(page);
      disk.write(name, page, new Uint8Array(512), { isSingleEntry: false }, () => {});
      disk.settle();
      expect(expectDamaged(disk)).toMatchObject({ reason: 'damaged-record', file: name });
    }
  });

  it('an unreadable segment is reported as damage', () => {
    const { disk } = writeLog(3);
    disk.makeUnreadable(FIRST_SEGMENT);
    expect(expectDamaged(disk)).toMatchObject({ reason: 'unreadable', file: FIRST_SEGMENT });
    expect(expectDamaged(disk).message).toContain('input/output error');
  });

  it('a corrupt header is reported only if the segment is in use', () => {
    const { disk, wal } = createEmptyLog();
    while (wal.segmentCount < 2) append(disk, wal, [entry(wal.lastIndex + 1, 1)]);
    for (const [name, reason] of [
      [FIRST_SEGMENT, 'damaged-header'],
      [formatSegmentName(2), 'damaged-header'],
    ] as const) {
      for (let offset = 0; offset < 64; offset++) {
        disk.corrupt(name, offset, 2);
        expect(expectDamaged(disk)).toMatchObject({ reason, file: name });
        disk.corrupt(name, offset, 2);
      }
    }
    disk.corrupt(formatSegmentName(3), 20, 1);
    const last = expectRecovered(disk);
    expect(last.leftovers).toEqual([formatSegmentName(3)]);
    open(disk);
    disk.settle();
    expect(expectRecovered(disk).spare?.number).toBe(3);
  });

  it('an unreadable first record in the oldest file is reported as damage after older files were removed', () => {
    const { disk, wal } = createEmptyLog();
    while (wal.segmentCount < 4) append(disk, wal, [entry(wal.lastIndex + 1, 1)]);
    wal.release(wal.lastIndex);
    disk.settle();
    const oldest = disk.list()[0]!;
    expect(oldest).not.toBe(FIRST_SEGMENT);
    disk.corrupt(oldest, 64 + 80, 1);
    expect(expectDamaged(disk)).toMatchObject({ reason: 'damaged-record', file: oldest, offset: 64 });
    disk.corrupt(oldest, 64 + 80, 1);
    // The same applies when it is the only file.
    for (const name of disk.list().slice(0, -1)) {
      if (expectRecovered(disk).segments.length === 1) break;
      disk.remove(name, () => {});
      disk.settle();
    }
    const only = disk.list()[0]!;
    disk.corrupt(only, 64 + 80, 1);
    expect(expectDamaged(disk)).toMatchObject({ reason: 'damaged-record', file: only, offset: 64 });
  });

  it('a stale record in a recycled file is not mistaken for the first record of the oldest file', () => {
    const stale = buildLog([{ items: entries(1, 3, 1) }]);
    const header = { version: FORMAT_VERSION, number: 9, sizeBytes: 4096, identity: IDENTITY };
    stale.rename(FIRST_SEGMENT, formatSegmentName(9), () => {});
    stale.settle();
    stale.write(formatSegmentName(9), 0, encodeSegmentHeader(header, crc32), { isSingleEntry: false }, () => {});
    stale.settle();
    expect(expectDamaged(stale)).toMatchObject({ reason: 'damaged-record', file: formatSegmentName(9), offset: 64 });
  });

  it('a released segment is removed only after the next record is durable', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, [entry(1, 1, 3000)], makeHardState(1, 1));
    wal.append([entry(2, 1, 3000)], undefined, () => {});
    wal.release(1);
    while (disk.pending.length > 0) {
      for (let mask = 0; mask < 1 << disk.pending.length; mask++) {
        const survives = (operation: unknown) => (mask & (1 << disk.pending.indexOf(operation as never))) !== 0;
        expect(expectRecovered(disk.afterPowerLoss(survives), { appliedIndex: 1 }).lastIndex).toBeGreaterThanOrEqual(1);
      }
      disk.step(disk.pending.length - 1);
    }
    expect(expectRecovered(disk).lastIndex).toBe(2);
  });

  it('unused segments are removed in reverse order, so that a crash leaves no gap', () => {
    const { disk } = writeLog(2);
    const blank = [new Uint8Array(64).fill(1)];
    for (const number of [2, 3, 4]) disk.create(formatSegmentName(number), 4096, blank, () => {});
    disk.settle();
    const { leftovers } = expectRecovered(disk);
    expect(leftovers).toEqual([formatSegmentName(4), formatSegmentName(3), formatSegmentName(2)]);
  });

  it('a spare segment left by a killed process is made durable before use', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, [entry(1, 1, 3000)]);
    wal.append([entry(2, 1, 3000)], undefined, () => {});
    disk.step();
    wal.close(() => {});
    expect(disk.pending.map((operation) => operation.kind)).toEqual(['create', 'write']);
    disk.step(1);
    const killed = disk.afterKill(ALL_SURVIVE);
    expect(expectRecovered(killed)).toMatchObject({ spare: { number: 3 }, tail: { trusted: true } });
    let acknowledged = false;
    open(killed).append([entry(3, 1, 3000)], undefined, () => {
      acknowledged = true;
    });
    killed.step();
    expect(acknowledged).toBe(true);
    expect(expectRecovered(killed.afterPowerLoss(NONE_SURVIVE)).lastIndex).toBe(3);
  });

  it('a recycled file counts as blank until its new header is written', () => {
    const { disk, wal } = createEmptyLog();
    while (wal.segmentCount < 4) append(disk, wal, [entry(wal.lastIndex + 1, 1)]);
    wal.release(wal.lastIndex - 1);
    const seen = new Set<string>();
    for (let i = 0; i < 200; i++) {
      wal.append([entry(wal.lastIndex + 1, 1)], undefined, () => {});
      while (disk.pending.length > 0) {
        for (const operation of disk.pending) seen.add(operation.kind);
        expect(expectRecovered(disk.afterPowerLoss(NONE_SURVIVE)).lastIndex).toBeGreaterThanOrEqual(wal.lastIndex - 1);
        const image = disk.afterPowerLoss(ALL_SURVIVE);
        const found = expectRecovered(image);
        expect(found.lastIndex).toBe(wal.lastIndex);
        append(image, open(image), [entry(found.lastIndex + 1, 1)]);
        expect(expectRecovered(image).lastIndex).toBe(wal.lastIndex + 1);
        disk.step();
      }
      wal.release(wal.lastIndex - 1);
    }
    expect([...seen].sort()).toEqual(['remove', 'rename', 'write']);
  });

  it('segments from another member, cluster or log are rejected', () => {
    const { disk } = writeLog(1);
    expect(expectRecovered(disk, { clusterId: 0xc1n, memberId: 0x3en }).identity).toEqual(IDENTITY);
    for (const options of [{ clusterId: 2n }, { memberId: 3n }]) {
      expect(expectDamaged(disk, options)).toMatchObject({ reason: 'foreign', file: FIRST_SEGMENT });
    }
    expect(expectDamaged(disk, { clusterId: 2n }).message).toBe(
      `${FIRST_SEGMENT} belongs to member 3e of cluster c1, not to member 3e of cluster 2`,
    );
    const other = encodeSegmentHeader(
      { version: FORMAT_VERSION, number: 2, sizeBytes: 4096, identity: { ...IDENTITY, nonce: 5n } },
      crc32,
    );
    disk.write(formatSegmentName(2), 0, other, { isSingleEntry: false }, () => {});
    disk.settle();
    expect(expectDamaged(disk)).toMatchObject({ reason: 'foreign', file: formatSegmentName(2) });
  });

  it('segments with a newer format version are rejected', () => {
    const { disk } = writeLog(1);
    const header = { version: FORMAT_VERSION + 1, number: 1, sizeBytes: 4096, identity: IDENTITY };
    disk.write(FIRST_SEGMENT, 0, encodeSegmentHeader(header, crc32), { isSingleEntry: false }, () => {});
    disk.settle();
    expect(expectDamaged(disk)).toMatchObject({ reason: 'newer-version' });
    expect(expectDamaged(disk).message).toContain('format version 2');
  });
});

describe('inconsistencies', () => {
  it('a commit index beyond the log is reported as damage', () => {
    const disk = buildLog([{ items: entries(1, 3, 1), hardState: makeHardState(1, 4) }]);
    expect(expectDamaged(disk)).toMatchObject({ reason: 'commit-beyond-log' });
    expect(expectDamaged(disk).message).toBe('entries up to 4 were committed, but the log ends with entry 3');
    expect(expectRecovered(buildLog([{ items: entries(1, 3, 1), hardState: makeHardState(1, 3) }])).lastIndex).toBe(3);
  });

  it('a database that is ahead of the log is reported as damage', () => {
    const { disk } = writeLog(3);
    expect(expectRecovered(disk, { appliedIndex: 3 }).lastIndex).toBe(3);
    expect(expectDamaged(disk, { appliedIndex: 4 })).toMatchObject({ reason: 'behind-database' });
  });

  it('a record that does not chain to its predecessor is reported as damage', () => {
    const frames = [
      { items: entries(1, 3, 2), hardState: makeHardState(2, 0) },
      { prev: [3, 2] as const, chain: 12345 },
    ];
    expect(expectDamaged(buildLog(frames))).toMatchObject({ reason: 'inconsistent' });
    expect(expectDamaged(buildLog(frames)).message).toContain('does not follow the previous record');
  });

  it('entries with discontinuous indexes or terms are reported as damage', () => {
    const first = { items: entries(1, 3, 2), hardState: makeHardState(2, 0) };
    for (const second of [
      { items: [entry(5, 2)], prev: [4, 2] },
      { items: [entry(4, 2)], prev: [3, 1] },
      { items: [entry(5, 2)], prev: [3, 2] },
      { items: [entry(4, 1)], prev: [3, 2] },
      { items: [entry(4, 2), entry(3, 2), entry(5, 2)], prev: [3, 2] },
    ] satisfies { items: LogEntry[]; prev: [number, number] }[]) {
      const disk = buildLog([first, second]);
      expect(expectDamaged(disk), JSON.stringify(second)).toMatchObject({
        reason: 'inconsistent',
        file: FIRST_SEGMENT,
      });
    }
    const valid = buildLog([first, { items: [entry(4, 2), entry(3, 2), entry(4, 3)], prev: [3, 2] }]);
    expect(formatEntries(expectRecovered(valid).entries)).toEqual(formatEntries([...entries(1, 3, 2), entry(4, 3)]));
  });
});

describe('reading', () => {
  it('yields to the event loop and reports its progress', () => {
    const { disk, wal } = createEmptyLog({ segmentBytes: 4 * 1024 * 1024 });
    for (let i = 1; i <= 8; i++) append(disk, wal, [entry(i, 1, 700_000)]);
    const steps = recover(disk);
    let turns = 0;
    let progress = { bytesRead: 0, bytesTotal: 1 };
    for (;;) {
      const step = steps.next();
      if (step.done === true) break;
      turns++;
      expect(step.value.bytesRead).toBeGreaterThanOrEqual(progress.bytesRead);
      progress = step.value;
    }
    expect(progress.bytesRead).toBe(progress.bytesTotal);
    expect(turns).toBeGreaterThan(12);
    expect(runToCompletion(recover(disk))).toMatchObject({ kind: 'recovered', lastIndex: 8 });
  });

  it('expects every frame to be long enough for the hard state', () => {
    const disk = buildLog([{ items: entries(1, 1, 1) }]);
    expect(FRAME_BYTES_MIN).toBe(72);
    expect(expectRecovered(disk).lastIndex).toBe(1);
  });

  it('ignores everything before a reset', () => {
    const disk = buildLog([
      { items: entries(1, 3, 2), hardState: makeHardState(2, 0) },
      { kind: FrameKind.RESET, prev: [100, 7], items: [entry(101, 7)], hardState: makeHardState(7, 100) },
    ]);
    const found = expectRecovered(disk);
    expect({ prevIndex: found.prevIndex, prevTerm: found.prevTerm, lastIndex: found.lastIndex }).toEqual({
      prevIndex: 100,
      prevTerm: 7,
      lastIndex: 101,
    });
  });
});

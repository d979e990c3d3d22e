import { crc32 } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import type { LogEntry } from '../../../core/wire/stored.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import { byTier } from '../../support/tier.ts';
import { append, close, entry, open, runRecovery } from './harness.ts';

/** Corrupts every bit and every sector of a small log, one at a time. */

/** Each test runs thousands of recoveries, even on a slow machine. */
/** The quick tier flips one bit of each byte. */
const BITS_PER_BYTE = byTier({ quick: 1, ci: 8, soak: 8 });
const SEGMENT_BYTES = 2048;
const ENTRIES_PER_FRAME = 2;
/** Header and state, plus two entries with 200 and 125 bytes of data. */
const FRAME_BYTES = 72 + 2 * 24 + 325;

interface Sample {
  readonly disk: MemoryDisk;
  readonly log: readonly LogEntry[];
  readonly files: string[];
}

function createSample(sealed: boolean): Sample {
  const disk = new MemoryDisk({ crc32 });
  const wal = open(disk, { segmentBytes: SEGMENT_BYTES });
  disk.settle();
  const log: LogEntry[] = [];
  while (wal.segmentCount < 3) {
    const added = [entry(log.length + 1, 1, 200), entry(log.length + 2, 1, 125)];
    log.push(...added);
    append(disk, wal, added, { term: 1, vote: 1n, commit: log.length - 2 });
  }
  if (sealed) close(disk, wal);
  return { disk, log, files: disk.list() };
}

/**
 * Returns the number of records missing from the end of the recovered log, or 'damaged'. Fails if recovery returns an
 * entry that was never written.
 */
function countMissingRecords({ disk, log }: Sample): number | 'damaged' {
  const found = runRecovery(disk);
  if (found.kind === 'damaged') return 'damaged';
  if (found.kind === 'empty' || found.firstIndex !== 1) return expect.fail('the log has lost its beginning');
  for (const [i, item] of found.entries.entries()) {
    const expected = log[i]!;
    if (item.term !== expected.term || item.type !== expected.type || Buffer.compare(item.data, expected.data) !== 0) {
      expect.fail(`entry ${item.index} is not what was written`);
    }
  }
  return (log.length - found.entries.length) / ENTRIES_PER_FRAME;
}

/** Flips the bits of `files` one at a time and counts the results. */
function flipEach(log: Sample, files: readonly string[]): Map<number | 'damaged', number> {
  const counts = new Map<number | 'damaged', number>();
  for (const name of files) {
    for (let at = 0; at < SEGMENT_BYTES; at++) {
      for (let i = 0; i < BITS_PER_BYTE; i++) {
        const mask = 1 << ((at + i) % 8);
        log.disk.corrupt(name, at, mask);
        const result = countMissingRecords(log);
        log.disk.corrupt(name, at, mask);
        counts.set(result, (counts.get(result) ?? 0) + 1);
      }
    }
  }
  return counts;
}

describe('a single flipped bit', () => {
  it('is either reported or harmless in a closed log, and never loses or fabricates an entry', () => {
    const log = createSample(true);
    expect(log.files).toHaveLength(4);
    const counts = flipEach(log, log.files);
    expect([...counts.keys()].sort()).toEqual([0, 'damaged']);
    expect(counts.get('damaged')).toBeGreaterThan(3_125 * BITS_PER_BYTE);
  });

  it('loses at most the last record in a log that was not closed', () => {
    const log = createSample(false);
    const counts = flipEach(log, log.files.slice(-2));
    expect([...counts.keys()].sort()).toEqual([0, 1, 'damaged']);
    expect(counts.get(1)).toBe(FRAME_BYTES * BITS_PER_BYTE);
  });
});

describe('a sector that reads as zeros', () => {
  it('is reported, even if it held the only record in a file', () => {
    for (const sealed of [true, false]) {
      const log = createSample(sealed);
      const counts = new Map<number | 'damaged', number>();
      for (const name of log.files) {
        for (let sector = 0; sector < SEGMENT_BYTES; sector += 512) {
          const before = new Uint8Array(512);
          log.disk.read(name, sector, before);
          for (const [i, byte] of before.entries()) log.disk.corrupt(name, sector + i, byte);
          const result = countMissingRecords(log);
          for (const [i, byte] of before.entries()) log.disk.corrupt(name, sector + i, byte);
          counts.set(result, (counts.get(result) ?? 0) + 1);
        }
      }
      expect([...counts.keys()].sort()).toEqual([0, 'damaged']);
      // The trailing spare file holds no records, so losing its header is harmless.
      expect(counts.get('damaged')).toBe(10);
    }
  });
});

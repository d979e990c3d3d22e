import { describe, expect, it } from 'vitest';
import { formatSegmentName } from '../../../core/log/format.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import {
  append,
  close,
  createEmptyLog,
  entries,
  entry,
  expectRecovered,
  formatEntries,
  makeHardState,
  NONE_SURVIVE,
  open,
  runRecovery,
  SMALL_SEGMENTS,
} from './harness.ts';

describe('append', () => {
  it('makes entries and hard state available after a restart', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, entries(1, 3, 1), makeHardState(1, 0));
    append(disk, wal, [entry(4, 2)], makeHardState(2, 3, 7n));
    const found = expectRecovered(disk);
    expect(formatEntries(found.entries)).toEqual(formatEntries([...entries(1, 3, 1), entry(4, 2)]));
    expect(found.hardState).toEqual(makeHardState(2, 3, 7n));
    expect({ firstIndex: found.firstIndex, prevTerm: found.prevTerm, lastIndex: found.lastIndex }).toEqual({
      firstIndex: 1,
      prevTerm: 0,
      lastIndex: 4,
    });
    expect(found.torn).toBe(false);
  });

  it('preserves types, empty data and numbers beyond 32 bits', () => {
    const { disk, wal } = createEmptyLog();
    const big = 2 ** 40 + 3;
    wal.reset(big, 2 ** 33, makeHardState(2 ** 33, big, 2n ** 64n - 1n), () => {});
    append(disk, wal, [{ index: big + 1, term: 2 ** 33 + 1, type: 1, data: new Uint8Array(0) }]);
    const found = expectRecovered(disk);
    expect(found.entries).toEqual([{ index: big + 1, term: 2 ** 33 + 1, type: 1, data: new Uint8Array(0) }]);
    expect(found.hardState).toEqual(makeHardState(2 ** 33, big, 2n ** 64n - 1n));
    expect({ prevIndex: found.prevIndex, prevTerm: found.prevTerm }).toEqual({ prevIndex: big, prevTerm: 2 ** 33 });
  });

  it('writes the first call immediately, and batches calls made during that write into a second write', () => {
    const { disk, wal } = createEmptyLog();
    const order: number[] = [];
    for (let i = 1; i <= 10; i++) wal.append([entry(i, 1)], undefined, () => order.push(i));
    expect(disk.pending.map((operation) => operation.kind)).toEqual(['write']);
    expect(order).toEqual([]);
    disk.step();
    expect(order).toEqual([1]);
    expect(disk.pending).toHaveLength(1);
    disk.step();
    expect(order).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    expect(wal.counters).toMatchObject({ writes: 2, entries: 10 });
    expect(wal.queuedBytes).toBe(0);
    expect(expectRecovered(disk).lastIndex).toBe(10);
  });

  it('merges calls up to the frame limit', () => {
    const frameBytes = (count: number) => 72 + count * (24 + 20);
    for (const [limit, writes] of [
      [frameBytes(2), 2],
      [frameBytes(2) - 1, 3],
    ] as const) {
      const { disk, wal } = createEmptyLog({ ...SMALL_SEGMENTS, frameBytesMax: limit });
      for (let i = 1; i <= 3; i++) wal.append([entry(i, 1)], undefined, () => {});
      disk.settle();
      expect(wal.counters.writes).toBe(writes);
    }
  });

  it('hints to the disk when a write contains a single entry', () => {
    const hints: boolean[] = [];
    class RecordingDisk extends MemoryDisk {
      override write(...args: Parameters<MemoryDisk['write']>): void {
        hints.push(args[3].isSingleEntry);
        super.write(...args);
      }
    }
    const disk = new RecordingDisk();
    const wal = open(disk);
    disk.settle();
    wal.append([entry(1, 1)], undefined, () => {});
    wal.append([entry(2, 1)], undefined, () => {});
    wal.append([entry(3, 1)], undefined, () => {});
    disk.settle();
    append(disk, wal, entries(4, 5, 1));
    append(disk, wal, [entry(6, 1)]);
    expect(hints).toEqual([true, false, false, true]);
  });

  it('copies entry data before returning', () => {
    const { disk, wal } = createEmptyLog();
    const data = new Uint8Array([1, 2, 3]);
    wal.append([entry(1, 1, data)], undefined, () => {});
    wal.append([entry(2, 1, data)], undefined, () => {});
    data.fill(9);
    disk.settle();
    expect(expectRecovered(disk).entries.map((item) => [...item.data])).toEqual([
      [1, 2, 3],
      [1, 2, 3],
    ]);
  });

  it('asserts the Raft invariants for indexes, terms and commits', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, entries(1, 5, 3), makeHardState(3, 4));
    expect(() => wal.append([entry(7, 3)], undefined, () => {})).toThrow('entry 7 after 5');
    expect(() => wal.append([entry(4, 3)], undefined, () => {})).toThrow('overwrites a committed');
    expect(() => wal.append([entry(6, 2)], undefined, () => {})).toThrow('lower term');
    expect(() => wal.append([], makeHardState(2, 4), () => {})).toThrow('term 2 after 3');
    expect(() => wal.append([], makeHardState(3, 6), () => {})).toThrow('commit 6 is beyond');
    expect(() => wal.release(6)).toThrow('beyond the last');
  });

  it('enforces its byte limits', () => {
    const cost = 24 + 20;
    const { wal } = createEmptyLog({ ...SMALL_SEGMENTS, appendBytesMax: 2 * cost, queuedBytesMax: 3 * cost });
    expect(() => wal.append(entries(1, 2, 1), undefined, () => {})).not.toThrow();
    expect(() => wal.append([entry(3, 1, 21)], undefined, () => {})).toThrow('wait for the disk');
    expect(() => wal.append([entry(3, 1)], undefined, () => {})).not.toThrow();
    const other = createEmptyLog({ ...SMALL_SEGMENTS, appendBytesMax: 2 * cost }).wal;
    expect(() => other.append([entry(1, 1, 20 + cost - 24), entry(2, 1, 21)], undefined, () => {})).toThrow(
      'an append of',
    );
  });
});

describe('overwriting', () => {
  it('keeps the newer entries, both across writes and within one write', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, entries(1, 5, 1), makeHardState(1, 1));
    append(disk, wal, entries(3, 4, 2), makeHardState(2, 1));
    expect(formatEntries(expectRecovered(disk).entries)).toEqual(
      formatEntries([...entries(1, 2, 1), ...entries(3, 4, 2)]),
    );
    wal.append([], makeHardState(3, 1), () => {});
    wal.append(entries(5, 8, 3), undefined, () => {});
    wal.append(entries(6, 6, 4), makeHardState(4, 1), () => {});
    disk.settle();
    const expected = [...entries(1, 2, 1), ...entries(3, 4, 2), entry(5, 3), entry(6, 4)];
    expect(formatEntries(expectRecovered(disk).entries)).toEqual(formatEntries(expected));
    expect(wal.lastIndex).toBe(6);
  });

  it('drops superseded entries that have not been written yet', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, entries(1, 4, 1));
    const calls: string[] = [];
    wal.append([], makeHardState(1, 1), () => calls.push('first'));
    wal.append(entries(5, 9, 2, 100), undefined, () => calls.push('superseded'));
    wal.append(entries(3, 3, 3), makeHardState(3, 1), () => calls.push('last'));
    expect(wal.queuedBytes).toBe(44);
    disk.settle();
    expect(calls).toEqual(['first', 'superseded', 'last']);
    expect(formatEntries(expectRecovered(disk).entries)).toEqual(formatEntries([...entries(1, 2, 1), entry(3, 3)]));
  });
});

describe('reset', () => {
  it('replaces the log with a snapshot and frees the files', () => {
    const { disk, wal } = createEmptyLog();
    for (let i = 1; i <= 300; i++) append(disk, wal, [entry(i, 1)]);
    expect(wal.segmentCount).toBeGreaterThan(4);
    wal.reset(200, 5, makeHardState(6, 200), () => {});
    wal.append(entries(201, 202, 6), undefined, () => {});
    disk.settle();
    const found = expectRecovered(disk);
    expect({ firstIndex: found.firstIndex, prevTerm: found.prevTerm, lastIndex: found.lastIndex }).toEqual({
      firstIndex: 201,
      prevTerm: 5,
      lastIndex: 202,
    });
    wal.release(200);
    disk.settle();
    expect(wal.segmentCount).toBeLessThanOrEqual(2);
    expect(formatEntries(expectRecovered(disk).entries)).toEqual(formatEntries(entries(201, 202, 6)));
  });
});

describe('a restart after a reset', () => {
  it('frees the files of the old log, even if its entries had higher indexes', () => {
    const { disk, wal } = createEmptyLog();
    for (let i = 1; i <= 300; i++) append(disk, wal, [entry(i, 1)]);
    wal.reset(200, 5, makeHardState(6, 200), () => {});
    disk.step();
    const image = disk.afterPowerLoss(NONE_SURVIVE);
    expect(expectRecovered(image)).toMatchObject({ prevIndex: 200, lastIndex: 200 });
    expect(expectRecovered(image).segments.length).toBeGreaterThan(4);
    const reopened = open(image);
    append(image, reopened, [entry(201, 6)]);
    expect(reopened.segmentCount).toBeLessThanOrEqual(3);
    expect(expectRecovered(image)).toMatchObject({ prevIndex: 200, lastIndex: 201 });
  });
});

describe('segments', () => {
  it('are filled in sequence, and the next segment is preallocated', () => {
    const { disk, wal } = createEmptyLog();
    expect(disk.list()).toEqual([formatSegmentName(1), formatSegmentName(2)]);
    for (let i = 1; i <= 200; i++) append(disk, wal, [entry(i, 1)]);
    expect(wal.segmentCount).toBeGreaterThan(3);
    expect(disk.list()).toHaveLength(wal.segmentCount + 1);
    expect(formatEntries(expectRecovered(disk).entries)).toEqual(formatEntries(entries(1, 200, 1)));
  });

  it('are recycled once released', () => {
    const { disk, wal } = createEmptyLog();
    for (let i = 1; i <= 1000; i++) {
      append(disk, wal, [entry(i, 1)]);
      if (i % 10 === 0) wal.release(i - 5);
    }
    disk.settle();
    expect(disk.list().length).toBeLessThanOrEqual(4);
    const found = expectRecovered(disk);
    expect(found.firstIndex).toBeLessThanOrEqual(996);
    expect(found.prevTerm).toBe(1);
    expect(formatEntries(found.entries)).toEqual(formatEntries(entries(found.firstIndex, 1000, 1)));
  });

  it('keep the hard state when the segment that held it is released', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, entries(1, 1, 4), makeHardState(4, 1, 9n));
    for (let i = 2; i <= 200; i++) append(disk, wal, [entry(i, 4)]);
    wal.release(199);
    disk.settle();
    expect(expectRecovered(disk).hardState).toEqual(makeHardState(4, 1, 9n));
  });

  it('grow for an append that is larger than a segment', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, [entry(1, 1)]);
    append(disk, wal, [entry(2, 1, 20_000), entry(3, 1, 5000)]);
    append(disk, wal, [entry(4, 1)]);
    expect(formatEntries(expectRecovered(disk).entries)).toEqual(
      formatEntries([entry(1, 1), entry(2, 1, 20_000), entry(3, 1, 5000), entry(4, 1)]),
    );
    wal.release(3);
    append(disk, wal, entries(5, 90, 1));
    wal.release(90);
    disk.settle();
    expect(Math.max(...disk.list().map((name) => disk.size(name)))).toBe(4096);
  });

  it('always have room for the seal', () => {
    for (let size = 3700; size <= 3900; size++) {
      const { disk, wal } = createEmptyLog();
      append(disk, wal, [entry(1, 1, size)]);
      close(disk, wal);
      expect(formatEntries(expectRecovered(disk).entries)).toEqual(formatEntries([entry(1, 1, size)]));
    }
  });
});

describe('a full disk', () => {
  it('is reported early, and appends stay unacknowledged until space is available', () => {
    const space: (string | undefined)[] = [];
    const { disk, wal } = createEmptyLog(
      { ...SMALL_SEGMENTS, onDiskSpaceChange: (error) => space.push(error?.code) },
      { capacityBytes: 3 * 4096 },
    );
    let acknowledged = 0;
    for (let i = 1; i <= 300; i++) wal.append([entry(i, 1)], undefined, () => acknowledged++);
    disk.settle();
    const waiting: number[] = [];
    for (let i = 301; i <= 500; i++) {
      wal.append([entry(i, 1)], undefined, () => waiting.push(i));
      disk.settle();
    }
    expect(space).toEqual(['NoSpace']);
    expect(wal.isOutOfSpace).toBe(true);
    expect(wal.roomBytes).toBeLessThan(100);
    expect(acknowledged + waiting.length).toBeLessThan(500);
    expect(disk.list()).toHaveLength(3);
    expect(expectRecovered(disk).lastIndex).toBe(acknowledged + waiting.length);
    wal.retrySpace();
    disk.settle();
    expect(space).toEqual(['NoSpace']);
    disk.capacityBytes = 20 * 4096;
    wal.retrySpace();
    disk.settle();
    expect(space).toEqual(['NoSpace', undefined]);
    expect(wal.isOutOfSpace).toBe(false);
    expect(wal.roomBytes).toBeGreaterThan(3000);
    expect(acknowledged + waiting.length).toBe(500);
    expect(expectRecovered(disk).lastIndex).toBe(500);
  });

  it('accepts appends again when entries are released', () => {
    const space: (string | undefined)[] = [];
    const { disk, wal } = createEmptyLog(
      { ...SMALL_SEGMENTS, onDiskSpaceChange: (error) => space.push(error?.code) },
      { capacityBytes: 3 * 4096 },
    );
    let last = 0;
    for (let i = 1; i <= 300; i++) {
      wal.append([entry(i, 1)], undefined, () => {
        last = i;
      });
      disk.settle();
    }
    expect(last).toBeLessThan(300);
    for (let i = 0; i < 5 && last < 300; i++) {
      wal.release(last);
      disk.settle();
    }
    expect(space.slice(0, 2)).toEqual(['NoSpace', undefined]);
    expect(last).toBe(300);
    expect(expectRecovered(disk).lastIndex).toBe(300);
  });

  it('does not block close', () => {
    const { disk, wal } = createEmptyLog(SMALL_SEGMENTS, { capacityBytes: 2 * 4096 });
    const errors: (string | undefined)[] = [];
    for (let i = 1; i <= 300; i++) {
      wal.append([entry(i, 1)], undefined, (error) => errors.push(error?.message));
      disk.settle();
    }
    let closed: Error | undefined;
    wal.close((error) => {
      closed = error;
    });
    disk.settle();
    expect(closed?.message).toContain('no space');
    expect(errors).toHaveLength(300);
    const kept = errors.filter((message) => message === undefined).length;
    expect(errors[kept]).toContain('no space');
    expect(expectRecovered(disk).lastIndex).toBe(kept);
  });
});

describe('a failed disk', () => {
  it('fails all pending and subsequent appends, and receives no more writes', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, [entry(1, 1)]);
    disk.failNext('write', new Error('input/output error'));
    const outcomes: string[] = [];
    wal.append([entry(2, 1)], undefined, (error) => outcomes.push(`2 ${error?.message}`));
    wal.append([entry(3, 1)], undefined, (error) => outcomes.push(`3 ${error?.message}`));
    disk.settle();
    wal.append([entry(4, 1)], undefined, (error) => outcomes.push(`4 ${error?.message}`));
    wal.release(1);
    expect(disk.pending).toEqual([]);
    let closed: Error | undefined;
    wal.close((error) => {
      closed = error;
    });
    disk.settle();
    expect(outcomes).toEqual(['2 input/output error', '3 input/output error', '4 input/output error']);
    expect(closed?.message).toBe('input/output error');
    expect(disk.pending).toEqual([]);
  });

  it('fails the log permanently if a segment cannot be created, renamed or removed', () => {
    for (const kind of ['create', 'rename', 'remove'] as const) {
      const { disk, wal } = createEmptyLog();
      const errors = new Set<string>();
      disk.failNext(kind, new Error(`${kind} failed`));
      for (let i = 1; i <= 400; i++) {
        wal.append([entry(i, 1)], undefined, (error) => errors.add(error?.message ?? 'ok'));
        disk.settle();
        if (i === 300) wal.release(Math.min(290, wal.lastIndex));
      }
      expect([...errors]).toEqual(['ok', `${kind} failed`]);
    }
  });
});

describe('close', () => {
  it('completes all pending appends', () => {
    const { disk, wal } = createEmptyLog();
    let acknowledged = 0;
    for (let i = 1; i <= 200; i++) wal.append([entry(i, 1)], undefined, () => acknowledged++);
    close(disk, wal);
    expect(acknowledged).toBe(200);
    expect(() => wal.append([], undefined, () => {})).toThrow('after close');
    expect(expectRecovered(disk).tail.trusted).toBe(true);
    expect(disk.pending).toEqual([]);
  });

  it('lets the next startup continue in the same file without copying it', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, entries(1, 3, 1), makeHardState(1, 2));
    close(disk, wal);
    const reopened = open(disk);
    expect(disk.pending).toEqual([]);
    append(disk, reopened, [entry(4, 1)]);
    close(disk, reopened);
    expect(disk.list()).toHaveLength(2);
    expect(formatEntries(expectRecovered(disk).entries)).toEqual(formatEntries(entries(1, 4, 1)));
  });

  it('is optional: the next startup copies an unclosed log up to its end and continues in the next file', () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, entries(1, 3, 1));
    const reopened = open(disk);
    disk.settle();
    // One page with the old records, followed by a copy of the seal.
    expect(disk.size(formatSegmentName(1))).toBe(4096 + 72);
    append(disk, reopened, [entry(4, 1)]);
    expect(formatEntries(expectRecovered(disk).entries)).toEqual(formatEntries(entries(1, 4, 1)));
    for (let i = 5; i < 10; i++) append(disk, open(disk), [entry(i, 1)]);
    expect(formatEntries(expectRecovered(disk).entries)).toEqual(formatEntries(entries(1, 9, 1)));
  });

  it('leaves an empty log empty', () => {
    const { disk, wal } = createEmptyLog();
    close(disk, wal);
    expect(expectRecovered(disk)).toMatchObject({ firstIndex: 1, lastIndex: 0, prevTerm: 0 });
    append(disk, open(disk), [entry(1, 1)]);
    expect(runRecovery(disk)).toMatchObject({ lastIndex: 1 });
  });
});

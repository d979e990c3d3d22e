/**
 * A damaged log is set aside and replaced with an empty log that the cluster refills. The new log carries a refill mark
 * until the refill completes.
 */
import { describe, expect, it } from 'vitest';
import { isRefillable } from '../../../core/log/damage.ts';
import { FrameKind, formatSegmentName, SEGMENT_HEADER_BYTES } from '../../../core/log/format.ts';
import { DAMAGED_LOGS_MAX, type NewLog, quarantineLog, readIdentity } from '../../../core/log/set-aside.ts';
import { newMessage, RaftMessageType } from '../../../core/raft/messages.ts';
import { Raft } from '../../../core/raft/raft.ts';
import type { LogEntry } from '../../../core/wire/stored.ts';
import type { MemoryDisk } from '../../support/memory-disk.ts';
import { raftConfig } from '../raft/cluster.ts';
import { enumerateCrashStates } from './crash-states.ts';
import {
  append,
  close,
  createEmptyLog,
  entry,
  expectDamaged,
  expectRecovered,
  formatEntries,
  IDENTITY,
  makeHardState,
  NONE_SURVIVE,
  open,
  runRecovery,
  SMALL_SEGMENTS,
} from './harness.ts';

const REFILL_ID = 0x1234n;
const NEW_LOG: NewLog = { identity: { ...IDENTITY, nonce: REFILL_ID }, index: 7, term: 3 };

/** Creates a three-segment log whose first record is corrupt. */
function createDamagedLog(): MemoryDisk {
  const { disk, wal } = createEmptyLog();
  while (wal.segmentCount < 3) append(disk, wal, [entry(wal.lastIndex + 1, 1)]);
  disk.corrupt(formatSegmentName(1), SEGMENT_HEADER_BYTES + 50, 1);
  expect(expectDamaged(disk).reason).toBe('damaged-record');
  return disk;
}

/** Sets aside the log on `disk` and returns the suffix added to the old files. */
function setLogAside(disk: MemoryDisk, log: NewLog = NEW_LOG): string {
  let suffix: string | undefined;
  quarantineLog(disk, log, SMALL_SEGMENTS, (error, result) => {
    if (error !== undefined) throw error;
    suffix = result;
  });
  disk.settle();
  return suffix!;
}

function listDamagedFiles(disk: MemoryDisk): string[] {
  return disk.list().filter((name) => name.includes('damaged'));
}

describe('a damaged log', () => {
  it('is renamed, and a new log starts after the state', () => {
    const disk = createDamagedLog();
    const bytes = new Uint8Array(4096);
    disk.read(formatSegmentName(2), 0, bytes);
    expect(readIdentity(disk)).toEqual(IDENTITY);
    expect(setLogAside(disk)).toBe('.damaged-1');
    expect(disk.list()).toEqual([
      ...[1, 2, 3, 4].map((n) => `${formatSegmentName(n)}.damaged-1`),
      formatSegmentName(6),
    ]);
    const kept = new Uint8Array(4096);
    disk.read(`${formatSegmentName(2)}.damaged-1`, 0, kept);
    expect(kept).toEqual(bytes);
    const found = expectRecovered(disk.afterPowerLoss(NONE_SURVIVE), { appliedIndex: 7 });
    expect(found).toMatchObject({ prevIndex: 7, prevTerm: 3, lastIndex: 7, entries: [], torn: false });
    expect(found.hardState).toEqual({ term: 3, vote: 0n, commit: 7, refilling: REFILL_ID });
    expect(found.identity).toEqual(NEW_LOG.identity);
    expect(readIdentity(disk)).toEqual(NEW_LOG.identity);
  });

  it('is replaced even if all its files are missing', () => {
    const { disk } = createEmptyLog();
    for (const name of disk.list()) disk.remove(name, () => {});
    disk.settle();
    expect(readIdentity(disk)).toBeUndefined();
    expect(expectDamaged(disk, { appliedIndex: 7 }).reason).toBe('missing-segment');
    setLogAside(disk);
    expect(disk.list()).toEqual([formatSegmentName(1)]);
    expect(expectRecovered(disk, { appliedIndex: 7 }).hardState.refilling).toBe(REFILL_ID);
  });

  it('is retained, up to the limit on damaged logs', () => {
    const disk = createDamagedLog();
    for (let nonce = 1n; nonce <= 4n; nonce++) {
      expect(setLogAside(disk, { ...NEW_LOG, identity: { ...IDENTITY, nonce: nonce } })).toBe(`.damaged-${nonce}`);
      const sets = new Set(listDamagedFiles(disk).map((name) => name.split('-')[1]));
      expect(sets.size).toBe(Math.min(Number(nonce), DAMAGED_LOGS_MAX));
      expect(expectRecovered(disk).hardState.refilling).toBe(nonce);
    }
  });

  it('is not renamed if the disk has no space for a new log', () => {
    const disk = createDamagedLog();
    const names = disk.list();
    disk.capacityBytes = names.length * 4096;
    let failure: Error | undefined;
    quarantineLog(disk, NEW_LOG, SMALL_SEGMENTS, (error) => {
      failure = error;
    });
    disk.settle();
    expect(failure).toMatchObject({ code: 'NoSpace' });
    expect(disk.list()).toEqual(names);
  });

  it('is never mistaken for a usable log after a crash, and is quarantined again on the next startup', () => {
    const disk = createDamagedLog();
    let states = 0;
    let done = false;
    quarantineLog(disk, NEW_LOG, SMALL_SEGMENTS, (error) => {
      expect(error).toBeUndefined();
      done = true;
    });
    while (!done) {
      for (const image of enumerateCrashStates(disk, 512, () => undefined)) {
        states++;
        const found = runRecovery(image, { appliedIndex: 7 });
        if (found.kind === 'recovered') expect(found.hardState.refilling).toBe(REFILL_ID);
        else {
          expect(found.kind).toBe('damaged');
          setLogAside(image, { ...NEW_LOG, identity: { ...IDENTITY, nonce: 9n } });
        }
        const afterRecovery = expectRecovered(image, { appliedIndex: 7 });
        expect([afterRecovery.prevIndex, afterRecovery.hardState.refilling === undefined]).toEqual([7, false]);
        append(image, open(image), [entry(8, 4)]);
      }
      disk.step();
    }
    expect(states).toBeGreaterThan(10);
  });

  it('is not replaced if it belongs to another member, is unreadable, or has a newer format version', () => {
    const canRefill = (reason: Parameters<typeof isRefillable>[0]['reason']) =>
      isRefillable({ kind: 'damaged', reason, file: '', offset: 0, message: '' });
    for (const reason of ['foreign', 'newer-version', 'unreadable'] as const) expect(canRefill(reason)).toBe(false);
    for (const reason of ['damaged-record', 'missing-segment', 'behind-database'] as const)
      expect(canRefill(reason)).toBe(true);
  });
});

describe('the refill mark', () => {
  /** Returns the refill mark that recovery finds after a power loss. */
  function readRefillMark(disk: MemoryDisk): bigint | undefined {
    return expectRecovered(disk.afterPowerLoss(NONE_SURVIVE)).hardState.refilling;
  }

  it('is in every record until the refill is complete', () => {
    const disk = createDamagedLog();
    setLogAside(disk);
    let wal = open(disk, SMALL_SEGMENTS);
    const items: LogEntry[] = [];
    // Append enough entries to release the first segment. Some appends include a hard state, but none sets the mark.
    for (let index = 8; index < 100; index++) {
      items.push(entry(index, 4));
      append(disk, wal, [entry(index, 4)], index % 3 === 0 ? makeHardState(4, index - 1) : undefined);
      if (index === 50) {
        close(disk, wal);
        expect(readRefillMark(disk)).toBe(REFILL_ID);
        wal = open(disk, SMALL_SEGMENTS);
      }
      wal.release(index - 1);
      expect(readRefillMark(disk)).toBe(REFILL_ID);
    }
    wal.reset(120, 4, makeHardState(5, 120), () => {});
    disk.settle();
    expect(readRefillMark(disk)).toBe(REFILL_ID);
    append(disk, wal, [], { ...makeHardState(5, 120, 2n), refilling: 0n });
    expect(expectRecovered(disk.afterPowerLoss(NONE_SURVIVE)).hardState).toEqual(makeHardState(5, 120, 2n));
    append(disk, wal, [entry(121, 5)], makeHardState(5, 120, 2n));
    close(disk, wal);
    expect(readRefillMark(disk)).toBeUndefined();
    expect(formatEntries(expectRecovered(disk).entries)).toEqual(formatEntries([entry(121, 5)]));
  });

  it('is passed to Raft, which clears it when the refill is complete', () => {
    const disk = createDamagedLog();
    setLogAside(disk);
    const { hardState, prevIndex, prevTerm, entries } = expectRecovered(disk);
    const log = { hardState, entries, firstIndex: prevIndex + 1, prevTerm, appliedIndex: NEW_LOG.index };
    const raft = new Raft(raftConfig(3n, [1n, 2n, 3n]), log);
    expect({ refilling: raft.refilling, term: raft.term, committed: raft.committed }).toEqual({
      refilling: true,
      term: 3,
      committed: 7,
    });
    const wal = open(disk, SMALL_SEGMENTS);
    // Entry 8 is the fence. The leader first sends it, then reports that it is committed.
    const message = { ...newMessage(RaftMessageType.values.APPEND, 3n, 5), from: 1n, index: 7, log_term: 3 };
    raft.step({ ...message, entries: [entry(8, 5)] });
    raft.step({ ...message, index: 8, log_term: 5, refill: REFILL_ID });
    const ready = raft.ready();
    expect(ready.hardState).toEqual({ term: 5, vote: 1n, commit: 7, refilling: 0n });
    append(disk, wal, ready.entries, ready.hardState);
    expect(expectRecovered(disk.afterPowerLoss(NONE_SURVIVE)).hardState).toEqual({ term: 5, vote: 1n, commit: 7 });
  });

  it('is set only when a damaged log is replaced', () => {
    const { disk, wal } = createEmptyLog();
    expect(() => wal.append([], { ...makeHardState(1, 0), refilling: 5n }, () => {})).toThrow('new log');
    const { wal: other } = createEmptyLog();
    other.append([], { ...makeHardState(1, 0), refilling: 0n }, () => {});
    expect(readRefillMark(disk)).toBeUndefined();
    expect(() => setLogAside(createDamagedLog(), { ...NEW_LOG, identity: { ...IDENTITY, nonce: 0n } })).toThrow(
      'number',
    );
  });

  it('makes records unreadable to versions that do not support it', () => {
    const disk = createDamagedLog();
    setLogAside(disk);
    const bytes = new Uint8Array(SEGMENT_HEADER_BYTES + 72);
    disk.read(formatSegmentName(6), 0, bytes);
    const kind = bytes[SEGMENT_HEADER_BYTES + 23]!;
    expect(Object.values(FrameKind) as number[]).not.toContain(kind);
  });
});

/**
 * A damaged log is set aside and replaced with an empty log that the cluster refills. The new log carries a refill mark
 * until the refill completes.
 */
import { describe, expect, it } from 'vitest';
import { FrameKind, SEGMENT_HEADER_BYTES, segmentName } from '../../../core/log/format.ts';
import { DAMAGED_LOGS_MAX, type NewLog, readIdentity, setAside } from '../../../core/log/set-aside.ts';
import { isRefillable } from '../../../core/log/verdict.ts';
import { MessageType, newMessage } from '../../../core/raft/messages.ts';
import { Raft } from '../../../core/raft/raft.ts';
import type { Entry } from '../../../core/wire/stored.ts';
import type { MemoryDisk } from '../../support/memory-disk.ts';
import { raftConfig } from '../raft/cluster.ts';
import { crashStates } from './crash-states.ts';
import {
  append,
  close,
  damaged,
  entry,
  examine,
  fresh,
  hard,
  IDENTITY,
  NONE,
  open,
  plain,
  recovered,
  SMALL,
} from './rig.ts';

const LIFE = 0x1234n;
const NEW: NewLog = { identity: { ...IDENTITY, nonce: LIFE }, index: 7, term: 3 };

/** Creates a three-segment log whose first record is corrupt. */
function broken(): MemoryDisk {
  const { disk, wal } = fresh();
  while (wal.segmentCount < 3) append(disk, wal, [entry(wal.lastIndex + 1, 1)]);
  disk.corrupt(segmentName(1), SEGMENT_HEADER_BYTES + 50, 1);
  expect(damaged(disk).reason).toBe('damaged-record');
  return disk;
}

/** Sets aside the log on `disk` and returns the suffix added to the old files. */
function aside(disk: MemoryDisk, log: NewLog = NEW): string {
  let suffix: string | undefined;
  setAside(disk, log, SMALL, (error, result) => {
    if (error !== undefined) throw error;
    suffix = result;
  });
  disk.settle();
  return suffix!;
}

function damagedNames(disk: MemoryDisk): string[] {
  return disk.list().filter((name) => name.includes('damaged'));
}

describe('a damaged log', () => {
  it('is renamed, and a new log starts after the state', () => {
    const disk = broken();
    const bytes = new Uint8Array(4096);
    disk.read(segmentName(2), 0, bytes);
    expect(readIdentity(disk)).toEqual(IDENTITY);
    expect(aside(disk)).toBe('.damaged-1');
    expect(disk.list()).toEqual([...[1, 2, 3, 4].map((n) => `${segmentName(n)}.damaged-1`), segmentName(6)]);
    const kept = new Uint8Array(4096);
    disk.read(`${segmentName(2)}.damaged-1`, 0, kept);
    expect(kept).toEqual(bytes);
    const found = recovered(disk.afterPowerLoss(NONE), { appliedIndex: 7 });
    expect(found).toMatchObject({ prevIndex: 7, prevTerm: 3, lastIndex: 7, entries: [], torn: false });
    expect(found.hardState).toEqual({ term: 3, vote: 0n, commit: 7, refilling: LIFE });
    expect(found.identity).toEqual(NEW.identity);
    expect(readIdentity(disk)).toEqual(NEW.identity);
  });

  it('is replaced even if all its files are missing', () => {
    const { disk } = fresh();
    for (const name of disk.list()) disk.remove(name, () => {});
    disk.settle();
    expect(readIdentity(disk)).toBeUndefined();
    expect(damaged(disk, { appliedIndex: 7 }).reason).toBe('missing-segment');
    aside(disk);
    expect(disk.list()).toEqual([segmentName(1)]);
    expect(recovered(disk, { appliedIndex: 7 }).hardState.refilling).toBe(LIFE);
  });

  it('is retained, up to the limit on damaged logs', () => {
    const disk = broken();
    for (let life = 1n; life <= 4n; life++) {
      expect(aside(disk, { ...NEW, identity: { ...IDENTITY, nonce: life } })).toBe(`.damaged-${life}`);
      const sets = new Set(damagedNames(disk).map((name) => name.split('-')[1]));
      expect(sets.size).toBe(Math.min(Number(life), DAMAGED_LOGS_MAX));
      expect(recovered(disk).hardState.refilling).toBe(life);
    }
  });

  it('is not renamed if the disk has no space for a new log', () => {
    const disk = broken();
    const names = disk.list();
    disk.capacityBytes = names.length * 4096;
    let failure: Error | undefined;
    setAside(disk, NEW, SMALL, (error) => {
      failure = error;
    });
    disk.settle();
    expect(failure).toMatchObject({ code: 'NoSpace' });
    expect(disk.list()).toEqual(names);
  });

  it('is never mistaken for a usable log after a crash, and is set aside again on the next startup', () => {
    const disk = broken();
    let states = 0;
    let done = false;
    setAside(disk, NEW, SMALL, (error) => {
      expect(error).toBeUndefined();
      done = true;
    });
    while (!done) {
      for (const image of crashStates(disk, 512, () => undefined)) {
        states++;
        const found = examine(image, { appliedIndex: 7 });
        if (found.kind === 'recovered') expect(found.hardState.refilling).toBe(LIFE);
        else {
          expect(found.kind).toBe('damaged');
          aside(image, { ...NEW, identity: { ...IDENTITY, nonce: 9n } });
        }
        const again = recovered(image, { appliedIndex: 7 });
        expect([again.prevIndex, again.hardState.refilling === undefined]).toEqual([7, false]);
        append(image, open(image), [entry(8, 4)]);
      }
      disk.step();
    }
    expect(states).toBeGreaterThan(10);
  });

  it('is not replaced if it belongs to another member, is unreadable, or has a newer format version', () => {
    const verdict = (reason: Parameters<typeof isRefillable>[0]['reason']) =>
      isRefillable({ kind: 'damaged', reason, file: '', offset: 0, message: '' });
    for (const reason of ['foreign', 'newer-version', 'unreadable'] as const) expect(verdict(reason)).toBe(false);
    for (const reason of ['damaged-record', 'missing-segment', 'behind-database'] as const)
      expect(verdict(reason)).toBe(true);
  });
});

describe('the refill mark', () => {
  /** Returns the refill mark that recovery finds after a power loss. */
  function life(disk: MemoryDisk): bigint | undefined {
    return recovered(disk.afterPowerLoss(NONE)).hardState.refilling;
  }

  it('is in every record until the refill is complete', () => {
    const disk = broken();
    aside(disk);
    let wal = open(disk, SMALL);
    const items: Entry[] = [];
    // Append enough entries to release the first segment. Some appends include a hard state, but none sets the mark.
    for (let index = 8; index < 100; index++) {
      items.push(entry(index, 4));
      append(disk, wal, [entry(index, 4)], index % 3 === 0 ? hard(4, index - 1) : undefined);
      if (index === 50) {
        close(disk, wal);
        expect(life(disk)).toBe(LIFE);
        wal = open(disk, SMALL);
      }
      wal.release(index - 1);
      expect(life(disk)).toBe(LIFE);
    }
    wal.reset(120, 4, hard(5, 120), () => {});
    disk.settle();
    expect(life(disk)).toBe(LIFE);
    append(disk, wal, [], { ...hard(5, 120, 2n), refilling: 0n });
    expect(recovered(disk.afterPowerLoss(NONE)).hardState).toEqual(hard(5, 120, 2n));
    append(disk, wal, [entry(121, 5)], hard(5, 120, 2n));
    close(disk, wal);
    expect(life(disk)).toBeUndefined();
    expect(plain(recovered(disk).entries)).toEqual(plain([entry(121, 5)]));
  });

  it('is passed to Raft, which clears it when the refill is complete', () => {
    const disk = broken();
    aside(disk);
    const { hardState, prevIndex, prevTerm, entries } = recovered(disk);
    const log = { hardState, entries, firstIndex: prevIndex + 1, prevTerm, appliedIndex: NEW.index };
    const raft = new Raft(raftConfig(3n, [1n, 2n, 3n]), log);
    expect({ refilling: raft.refilling, term: raft.term, committed: raft.committed }).toEqual({
      refilling: true,
      term: 3,
      committed: 7,
    });
    const wal = open(disk, SMALL);
    // Entry 8 is the fence. The leader first sends it, then reports that it is committed.
    const message = { ...newMessage(MessageType.values.APPEND, 3n, 5), from: 1n, index: 7, log_term: 3 };
    raft.step({ ...message, entries: [entry(8, 5)] });
    raft.step({ ...message, index: 8, log_term: 5, refill: LIFE });
    const ready = raft.ready();
    expect(ready.hardState).toEqual({ term: 5, vote: 1n, commit: 7, refilling: 0n });
    append(disk, wal, ready.entries, ready.hardState);
    expect(recovered(disk.afterPowerLoss(NONE)).hardState).toEqual({ term: 5, vote: 1n, commit: 7 });
  });

  it('is set only when a damaged log is replaced', () => {
    const { disk, wal } = fresh();
    expect(() => wal.append([], { ...hard(1, 0), refilling: 5n }, () => {})).toThrow('new log');
    const { wal: other } = fresh();
    other.append([], { ...hard(1, 0), refilling: 0n }, () => {});
    expect(life(disk)).toBeUndefined();
    expect(() => aside(broken(), { ...NEW, identity: { ...IDENTITY, nonce: 0n } })).toThrow('number');
  });

  it('makes records unreadable to versions that do not support it', () => {
    const disk = broken();
    aside(disk);
    const bytes = new Uint8Array(SEGMENT_HEADER_BYTES + 72);
    disk.read(segmentName(6), 0, bytes);
    const kind = bytes[SEGMENT_HEADER_BYTES + 23]!;
    expect(Object.values(FrameKind) as number[]).not.toContain(kind);
  });
});

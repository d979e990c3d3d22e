import { describe, expect, it } from 'vitest';
import {
  type OpenLog,
  openForState,
  recoverForState,
  type SnapshotPosition,
} from '../../../core/log/after-snapshot.ts';
import type { DamageReason } from '../../../core/log/damage.ts';
import { checkRestored } from '../../../core/raft/config.ts';
import type { MemoryDisk } from '../../support/memory-disk.ts';
import {
  ALL_SURVIVE,
  append,
  close,
  createEmptyLog,
  entries,
  expectRecovered,
  formatEntries,
  IDENTITY,
  makeHardState,
  NONE_SURVIVE,
  runToCompletion,
  SMALL_SEGMENTS,
} from './harness.ts';

/** Creates a log with entries 1 to 9 in term 2, committed up to index 4. */
function createShortLog(): MemoryDisk {
  const { disk, wal } = createEmptyLog();
  append(disk, wal, entries(1, 9, 2), makeHardState(2, 4));
  close(disk, wal);
  return disk;
}

function recover(disk: MemoryDisk, mark: SnapshotPosition | undefined, appliedIndex = mark?.index ?? 0) {
  return runToCompletion(recoverForState(disk, { appliedIndex }, mark));
}

/**
 * Starts up from `disk` with a state that has the snapshot mark `mark`. Runs only the disk operations that startup
 * waits for.
 */
function start(disk: MemoryDisk, mark: SnapshotPosition | undefined, appliedIndex?: number): OpenLog {
  const found = recover(disk, mark, appliedIndex);
  if (found.kind !== 'recovered') throw new Error(JSON.stringify(found));
  let open: OpenLog | undefined;
  openForState(disk, found, SMALL_SEGMENTS, (error, result) => {
    if (error !== undefined) throw error;
    open = result;
  });
  while (open === undefined) expect(disk.step()).toBe(true);
  const { hardState, prevIndex, prevTerm, entries: items } = open.start;
  const restored = { hardState, entries: items, firstIndex: prevIndex + 1, prevTerm };
  expect(checkRestored({ ...restored, appliedIndex: appliedIndex ?? mark?.index ?? 0 })).toBeUndefined();
  return open;
}

describe('startup with a state installed from a snapshot', () => {
  it.each<[string, SnapshotPosition]>([
    ['ends before the state', { index: 20, term: 3 }],
    ["has a conflicting entry at the state's index", { index: 9, term: 3 }],
    ["has conflicting entries at and after the state's index", { index: 6, term: 3 }],
  ])('discards a log that %s, and continues after the state', (_how, mark) => {
    const disk = createShortLog();
    const { wal, start: log } = start(disk, mark);
    const expected = { hardState: { term: 3, vote: 0n, commit: mark.index }, prevIndex: mark.index, prevTerm: 3 };
    expect(log).toEqual({ ...expected, entries: [] });
    append(disk, wal, entries(mark.index + 1, mark.index + 2, 3), makeHardState(3, mark.index + 1));
    const restarted = start(disk.afterPowerLoss(NONE_SURVIVE), mark).start;
    expect(formatEntries(restarted.entries)).toEqual(formatEntries(entries(mark.index + 1, mark.index + 2, 3)));
    expect({
      prevIndex: restarted.prevIndex,
      prevTerm: restarted.prevTerm,
      commit: restarted.hardState.commit,
    }).toEqual({
      prevIndex: mark.index,
      prevTerm: 3,
      commit: mark.index + 1,
    });
    // The next commit clears the mark from the state, and the log must then open without it.
    expect(start(disk.afterPowerLoss(NONE_SURVIVE), undefined, mark.index + 2).start).toEqual(restarted);
  });

  it("keeps the log's term and vote unless the state has a later term", () => {
    const { disk, wal } = createEmptyLog();
    append(disk, wal, entries(1, 9, 2), makeHardState(7, 4, 5n));
    expect(start(disk.afterKill(ALL_SURVIVE), { index: 20, term: 3 }).start.hardState).toEqual({
      term: 7,
      vote: 5n,
      commit: 20,
    });
    expect(start(disk.afterKill(ALL_SURVIVE), { index: 20, term: 7 }).start.hardState).toEqual({
      term: 7,
      vote: 5n,
      commit: 20,
    });
    expect(start(disk.afterKill(ALL_SURVIVE), { index: 20, term: 8 }).start.hardState).toEqual({
      term: 8,
      vote: 0n,
      commit: 20,
    });
  });

  it.each([9, 6, 5])("keeps a log that contains the state's last entry (index %i)", (index) => {
    const disk = createShortLog();
    const { start: log } = start(disk, { index, term: 2 });
    expect({ prevIndex: log.prevIndex, commit: log.hardState.commit, log: formatEntries(log.entries) }).toEqual({
      prevIndex: 0,
      commit: 4,
      log: formatEntries(entries(1, 9, 2)),
    });
  });

  it('keeps a log that starts right after the state', () => {
    const { disk, wal } = createEmptyLog();
    wal.reset(20, 3, makeHardState(3, 20), () => {});
    disk.settle();
    const { start: log } = start(disk.afterPowerLoss(NONE_SURVIVE), { index: 20, term: 3 });
    expect({ prevIndex: log.prevIndex, prevTerm: log.prevTerm, log: log.entries }).toEqual({
      prevIndex: 20,
      prevTerm: 3,
      log: [],
    });
  });

  it('produces the same log if interrupted at any point', () => {
    const mark = { index: 20, term: 3 };
    let cuts = 0;
    for (let steps = 0; ; steps++) {
      const disk = createShortLog();
      const found = recover(disk, mark);
      if (found.kind !== 'recovered') throw new Error(found.kind);
      let done = false;
      openForState(disk, found, SMALL_SEGMENTS, () => {
        done = true;
      });
      for (let i = 0; i < steps && !done; i++) disk.step();
      for (const survives of [ALL_SURVIVE, NONE_SURVIVE]) {
        for (const crashed of [disk.afterPowerLoss(survives), disk.afterKill(survives)]) {
          const { start: log } = start(crashed, mark);
          expect({
            prevIndex: log.prevIndex,
            prevTerm: log.prevTerm,
            logEntriesCount: log.entries.length,
            commit: log.hardState.commit,
          }).toEqual({ prevIndex: 20, prevTerm: 3, logEntriesCount: 0, commit: 20 });
          cuts++;
        }
      }
      if (done) break;
    }
    expect(cuts).toBeGreaterThan(8);
  });

  it('recovers normally if the state has no snapshot mark', () => {
    const disk = createShortLog();
    expect(recover(disk, undefined, 9)).toEqual({ ...expectRecovered(disk), resetTo: undefined });
    expect(recover(disk, undefined, 10)).toMatchObject({ kind: 'damaged', reason: 'behind-database' });
    expect(recover(createEmptyLog().disk, undefined, 0)).toMatchObject({ kind: 'recovered' });
  });

  it('still rejects a damaged log', () => {
    const findDamageReason = (disk: MemoryDisk, mark: SnapshotPosition): DamageReason | undefined => {
      const found = recover(disk, mark);
      return found.kind === 'damaged' ? found.reason : undefined;
    };
    // The log has a committed entry whose term differs from the state's.
    expect(findDamageReason(createShortLog(), { index: 4, term: 1 })).toBe('inconsistent');
    expect(findDamageReason(createShortLog(), { index: 3, term: 3 })).toBe('inconsistent');
    // There is a gap between the end of the state and the start of the log.
    const { disk, wal } = createEmptyLog();
    wal.reset(30, 3, makeHardState(3, 30), () => {});
    disk.settle();
    expect(findDamageReason(disk, { index: 20, term: 3 })).toBe('gap-after-database');
    // All segment files are missing.
    const empty = createShortLog();
    for (const name of empty.list()) empty.remove(name, () => {});
    empty.settle();
    expect(findDamageReason(empty, { index: 20, term: 3 })).toBe('missing-segment');
    // The log belongs to another member.
    const foreign = runToCompletion(
      recoverForState(createShortLog(), { memberId: IDENTITY.memberId + 1n }, { index: 20, term: 3 }),
    );
    expect(foreign).toMatchObject({ kind: 'damaged', reason: 'foreign' });
  });
});

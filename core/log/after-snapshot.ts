/**
 * Opens the log after a snapshot was installed. The received state is adopted first, and then the log is reset to match
 * it. After a crash between those steps, the snapshot mark in the state accounts for the stale log, which is reset
 * here. A log that contradicts the state is corrupt, with or without the mark.
 */
import type { HardState } from '../wire/stored.ts';
import { createLogDamage, type LogDamage } from './damage.ts';
import type { LogDisk } from './disk.ts';
import { formatSegmentName, SEGMENT_HEADER_BYTES } from './format.ts';
import { openWal } from './open.ts';
import { type EmptyLog, type RecoverOptions, type RecoverProgress, type RecoveryResult, recover } from './recover.ts';
import type { Wal, WalOptions } from './wal.ts';

/** The last entry included in a snapshot. */
export interface SnapshotPosition {
  readonly index: number;
  readonly term: number;
}

/** The result of `recover`, plus the remaining startup work. */
export interface StateRecoveryResult extends RecoveryResult {
  /** Set if {@link openForState} must drop the log, because the state is ahead of it. */
  readonly resetTo: SnapshotPosition | undefined;
}

/** A node's initial log state (RecoveredLog in core/node). */
export interface LogStart {
  readonly hardState: HardState;
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly entries: RecoveryResult['entries'];
}

/** An open log and the node's initial log state. */
export interface OpenLog {
  readonly wal: Wal;
  readonly start: LogStart;
}

/**
 * Recovers the log for a state that ends at `options.appliedIndex`. `mark` is the state machine's snapshotMark. If it
 * is set, the state came from a snapshot and the log might not have been reset to it.
 */
export function* recoverForState(
  disk: LogDisk,
  options: RecoverOptions,
  mark: SnapshotPosition | undefined,
): Generator<RecoverProgress, EmptyLog | StateRecoveryResult | LogDamage> {
  if (mark === undefined) {
    const found = yield* recover(disk, options);
    return found.kind === 'recovered' ? { ...found, resetTo: undefined } : found;
  }
  const { appliedIndex: _reached, ...anyState } = options;
  const found = yield* recover(disk, anyState);
  if (found.kind === 'empty') {
    return createLogDamage('missing-segment', '', 0, 'there are no log files, but the database is not empty');
  }
  if (found.kind === 'damaged') return found;
  return (
    checkAgainstSnapshot(found, mark) ?? { ...found, resetTo: containsSnapshotEntry(found, mark) ? undefined : mark }
  );
}

/** Opens the log found by {@link recoverForState}. When `done` is called, the log matches the state. */
export function openForState(
  disk: LogDisk,
  found: StateRecoveryResult,
  options: WalOptions,
  done: (error: Error | undefined, open?: OpenLog) => void,
): void {
  const { resetTo, hardState, prevIndex, prevTerm, entries } = found;
  openWal(disk, found, options, (error, wal) => {
    if (error !== undefined || wal === undefined) done(error);
    else if (resetTo === undefined) done(undefined, { wal, start: { hardState, prevIndex, prevTerm, entries } });
    else {
      const { index, term } = resetTo;
      const after = computeHardStateAfterSnapshot(hardState, resetTo);
      wal.reset(index, term, after, (failure) => {
        const start = { hardState: after, prevIndex: index, prevTerm: term, entries: [] };
        if (failure !== undefined) done(failure);
        else done(undefined, { wal, start });
      });
    }
  });
}

/** The term of entry `index`, or `undefined` if the log does not have it. */
function findTerm({ prevIndex, prevTerm, entries }: RecoveryResult, index: number): number | undefined {
  return index === prevIndex ? prevTerm : entries[index - prevIndex - 1]?.term;
}

/**
 * Whether the log contains the snapshot's last entry and therefore matches the snapshot up to that entry (Raft paper,
 * 5.3).
 */
function containsSnapshotEntry(found: RecoveryResult, mark: SnapshotPosition): boolean {
  return findTerm(found, mark.index) === mark.term;
}

/**
 * Detects states that a crash during installation cannot produce, because the mark is removed before the log is
 * truncated past it.
 */
function checkAgainstSnapshot(found: RecoveryResult, mark: SnapshotPosition): LogDamage | undefined {
  const file = formatSegmentName(found.segments[0]!.number);
  if (found.prevIndex > mark.index) {
    const text = `the log begins after entry ${found.prevIndex}, but the database ends with entry ${mark.index}`;
    return createLogDamage('gap-after-database', file, SEGMENT_HEADER_BYTES, text);
  }
  const term = findTerm(found, mark.index);
  if (mark.index <= found.hardState.commit && term !== mark.term) {
    const text = `entry ${mark.index} was committed with term ${term}, but the database records term ${mark.term}`;
    return createLogDamage('inconsistent', file, SEGMENT_HEADER_BYTES, text);
  }
  return undefined;
}

/** A vote is valid only for its term. If the term is new to the log, this member has not voted in it. */
function computeHardStateAfterSnapshot(before: HardState, { index, term }: SnapshotPosition): HardState {
  const vote = term > before.term ? 0n : before.vote;
  return { ...before, term: Math.max(before.term, term), vote, commit: index };
}

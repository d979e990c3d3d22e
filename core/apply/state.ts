/**
 * The contents of one backend and the structures built from them in memory: all of the state but the watches. A
 * received state is built beside the current one and then replaces it as a whole. This file defines the order of
 * loading.
 */
import { AuthStore } from '../auth/auth-store.ts';
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import type { Lessor } from '../lease/lessor.ts';
import { Membership } from '../membership/membership.ts';
import type { Backend } from '../mvcc/backend.ts';
import type { MvccStore } from '../mvcc/store.ts';
import { Alarms } from './alarms.ts';
import { type Applied, readApplied } from './applied.ts';
import { readSnapshotMark, type SnapshotMark } from './snapshot-mark.ts';

export interface State {
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly lessor: Lessor;
}

/** Creates the structures for `backend`. If it is not empty, run {@link restoreState} to its end before use. */
export type OpenState = (backend: Backend) => State;

/** The position of a restored state in the log. */
export interface RestoredState {
  readonly applied: Applied;
  /** Set if the state came as a snapshot and the log may not have been reset to it yet. */
  readonly pending: SnapshotMark | undefined;
}

/**
 * Loads the state from its backend, for a few milliseconds per step, and yields the number of rows read in the current
 * bucket. Throws a RosterError DATA_LOSS when the data is inconsistent.
 */
export function* restoreState(state: State): Generator<number, RestoredState> {
  try {
    return yield* restoreAll(state);
  } catch (error) {
    if (!(error instanceof RosterError) || error.status === GrpcStatus.DATA_LOSS) throw error;
    throw damaged(error.message, error);
  }
}

function* restoreAll({ backend, lessor, store }: State): Generator<number, RestoredState> {
  // Keys are attached to their leases, which must exist by then.
  yield* lessor.restore();
  yield* store.restore();
  // Only checks for damage: the membership is read again when the state is in force.
  new Membership(backend).restore();
  new AuthStore(backend).restore();
  new Alarms(backend).restore();
  const applied = readApplied(backend);
  const pending = readSnapshotMark(backend);
  if (applied.index === 0 && store.revision > 1)
    throw damaged('the database has revisions, but no record of the last applied entry');
  if (pending !== undefined && (pending.index !== applied.index || pending.term !== applied.term)) {
    throw damaged(
      `the database is marked as a snapshot of entry ${pending.index}, but its last applied entry is ${applied.index}`,
    );
  }
  return { applied, pending };
}

function damaged(how: string, cause?: Error): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, `the store is damaged: ${how}`, cause === undefined ? {} : { cause });
}

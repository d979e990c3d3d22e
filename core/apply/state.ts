/**
 * One backend and the in-memory structures built from it: the entire state except for watches. A received state is
 * built alongside the current one and then replaces it as a whole. This file defines the load order.
 */
import { AuthStore } from '../auth/auth-store.ts';
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import type { Lessor } from '../lease/lessor.ts';
import { Membership } from '../membership/membership.ts';
import type { Backend } from '../mvcc/backend.ts';
import type { MvccStore } from '../mvcc/store.ts';
import { Alarms } from './alarms.ts';
import { type AppliedState, readAppliedState } from './applied.ts';
import { readSnapshotMark, type SnapshotMark } from './snapshot-mark.ts';

export interface State {
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly lessor: Lessor;
}

/**
 * Creates the in-memory structures for `backend`. If the backend is not empty, run {@link restoreState} to completion
 * before use.
 */
export type OpenState = (backend: Backend) => State;

/** The position of a restored state in the log. */
export interface RestoredPosition {
  readonly applied: AppliedState;
  /** Set if the state came from a snapshot and the log might not have been reset to it yet. */
  readonly pending: SnapshotMark | undefined;
}

/**
 * Loads the state from its backend, a few milliseconds per step, and yields the number of rows read in the current
 * bucket. Throws a DATA_LOSS RosterError if the data is inconsistent.
 */
export function* restoreState(state: State): Generator<number, RestoredPosition> {
  try {
    return yield* restoreAll(state);
  } catch (error) {
    if (!(error instanceof RosterError) || error.status === GrpcStatus.DATA_LOSS) throw error;
    throw corruptionError(error.message, error);
  }
}

function* restoreAll({ backend, lessor, store }: State): Generator<number, RestoredPosition> {
  // Restore leases first, because keys are attached to them.
  yield* lessor.restore();
  yield* store.restore();
  // This only checks for corruption. The membership is read again when the state becomes active.
  new Membership(backend).restore();
  new AuthStore(backend).restore();
  new Alarms(backend).restore();
  const applied = readAppliedState(backend);
  const pending = readSnapshotMark(backend);
  if (applied.index === 0 && store.revision > 1)
    throw corruptionError('the database has revisions, but no record of the last applied entry');
  if (pending !== undefined && (pending.index !== applied.index || pending.term !== applied.term)) {
    throw corruptionError(
      `the database is marked as a snapshot of entry ${pending.index}, but its last applied entry is ${applied.index}`,
    );
  }
  return { applied, pending };
}

function corruptionError(detail: string, cause?: Error): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, `the store is damaged: ${detail}`, cause === undefined ? {} : { cause });
}

/**
 * Marks a state that was installed from a snapshot but whose log has not been reset to match yet
 * (core/log/after-snapshot.ts). The mark is stored in the `meta` bucket, committed atomically with the state, and never
 * sent to other members.
 */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import type { Backend, BackendView } from '../mvcc/backend.ts';
import { SnapshotMetadata } from '../raft/messages.ts';
import type { ByteString } from '../util/bytes.ts';
import { decode, encode } from '../wire/binary.ts';

/** The mark's key in the `meta` bucket. */
export const SNAPSHOT_MARK_KEY: ByteString = 'snapshotPending';

/** The last entry included in the snapshot. */
export interface SnapshotMark {
  readonly index: number;
  readonly term: number;
}

export function writeSnapshotMark(backend: Backend, { index, term }: SnapshotMark): void {
  backend.put('meta', SNAPSHOT_MARK_KEY, encode(SnapshotMetadata, { index, term }));
}

export function clearSnapshotMark(backend: Backend): void {
  backend.delete('meta', SNAPSHOT_MARK_KEY);
}

/** Throws a DATA_LOSS RosterError if the mark is corrupt. */
export function readSnapshotMark(backend: Pick<BackendView, 'get'>): SnapshotMark | undefined {
  const bytes = backend.get('meta', SNAPSHOT_MARK_KEY);
  if (bytes === undefined) return undefined;
  try {
    const { index, term } = decode(SnapshotMetadata, bytes);
    return { index, term };
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    throw otherError(GrpcStatus.DATA_LOSS, `the store is damaged: corrupt record ${SNAPSHOT_MARK_KEY}`, {
      cause: error,
    });
  }
}

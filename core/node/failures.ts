/** Fatal errors that stop a node. */
import { GrpcStatus, otherError, type RosterError } from '../errors.ts';
import type { Inconsistency } from '../raft/inconsistency.ts';

function isDiskFull(error: Error): boolean {
  const { code } = error as Error & { code?: unknown };
  return code === 'ENOSPC' || code === 'EDQUOT' || code === 'NoSpace';
}

/**
 * The error for a failed WAL write. How much of the write reached disk is unknown, so nothing more can be acknowledged.
 */
export function toWalError(error: Error): RosterError {
  if (isDiskFull(error))
    return otherError(
      GrpcStatus.RESOURCE_EXHAUSTED,
      `the write-ahead log disk is full (${error.message}): ` +
        'free up space and restart the member; no acknowledged writes were lost',
      { cause: error },
    );
  return otherError(
    GrpcStatus.DATA_LOSS,
    `the write-ahead log could not be written (${error.message}): ` +
      'the member is stopping because a failed write cannot be retried safely',
    { cause: error },
  );
}

/** The error for a failed backend write. The lost data can be rebuilt from the log. */
export function toBackendError(error: Error): RosterError {
  return otherError(
    isDiskFull(error) ? GrpcStatus.RESOURCE_EXHAUSTED : GrpcStatus.DATA_LOSS,
    `the database could not be written (${error.message}): ` +
      'the member is stopping and will recover from the write-ahead log on restart',
    { cause: error },
  );
}

/**
 * The error for a member whose state is inconsistent with the cluster's. The remedy depends on the server that hosts
 * the node.
 */
export function toInconsistencyError({ kind, leader, index, lastIndex }: Inconsistency): RosterError {
  const name = `the leader (member ${leader.toString(16)})`;
  const messages = {
    logWentBack:
      `this member's log ends at entry ${lastIndex}, but it previously acknowledged entries up to ${index} ` +
      `to ${name}: the data directory is an old copy, was restored from a snapshot without the rest of the cluster, ` +
      'or is on a disk that lost synced writes',
    unknownToLeader:
      `this member has committed entry ${index}, but ${name} has not: ` +
      'either this member was restored from a snapshot without the rest of the cluster, ' +
      'or most other members were started with old copies of their data directories and have lost writes',
    twoLeaders:
      `member ${leader.toString(16)} and this member are both leaders in the same term: ` +
      'a member voted twice because it was started with an old copy of its data directory',
  };
  return otherError(GrpcStatus.DATA_LOSS, messages[kind]);
}

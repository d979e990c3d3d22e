import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';

/**
 * Advice for an entry that cannot be replayed. Once etcd's database includes the entry, the conversion does not need to
 * replay it.
 */
export const APPLY_IN_ETCD_ADVICE = 'start etcd, write any v3 key, and stop etcd with SIGTERM';

/**
 * Creates the error for a directory that is intact, but whose conversion would currently give a wrong or uncertain
 * result.
 */
export function conversionError(message: string): RosterError {
  return otherError(GrpcStatus.FAILED_PRECONDITION, message);
}

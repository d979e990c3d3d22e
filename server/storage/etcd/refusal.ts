import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';

/** Once etcd's database includes an entry, the conversion does not have to replay it. */
export const LET_ETCD_APPLY = 'start etcd, write any v3 key, and stop etcd with SIGTERM';

/** The directory is intact, but converting it now would give a wrong or uncertain result. */
export function refusal(message: string): RosterError {
  return otherError(GrpcStatus.FAILED_PRECONDITION, message);
}

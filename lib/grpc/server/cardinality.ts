/** grpc-go's errors for calls that take exactly one request message. */
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';

export function multipleRequestsError(): RosterError {
  return otherError(
    GrpcStatus.INTERNAL,
    'cardinality violation: received multiple request messages for non-client-streaming RPC',
  );
}

export function missingRequestError(): RosterError {
  return otherError(
    GrpcStatus.INTERNAL,
    'cardinality violation: received no request message from non-client-streaming RPC',
  );
}

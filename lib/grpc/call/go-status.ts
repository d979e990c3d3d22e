/** gRPC status code names in Go's spelling, as used in grpc-go's metrics and error messages. */
import type { GrpcStatus, RosterError } from '../../../core/errors.ts';

/** Indexed by status code. */
export const GO_STATUS_NAMES = [
  'OK',
  'Canceled',
  'Unknown',
  'InvalidArgument',
  'DeadlineExceeded',
  'NotFound',
  'AlreadyExists',
  'PermissionDenied',
  'ResourceExhausted',
  'FailedPrecondition',
  'Aborted',
  'OutOfRange',
  'Unimplemented',
  'Internal',
  'Unavailable',
  'DataLoss',
  'Unauthenticated',
] as const satisfies Record<GrpcStatus, string>;

/** Formats an error like grpc-go. Clients match on this string in a watch's cancel reason. */
export function formatGoStatus({ status, message }: RosterError): string {
  return `rpc error: code = ${GO_STATUS_NAMES[status]} desc = ${message}`;
}

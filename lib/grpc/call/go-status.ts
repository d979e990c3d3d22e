/** Names of the gRPC statuses as Go spells them. grpc-go's metrics and error texts contain them. */
import type { GrpcStatus, RosterError } from '../../../core/errors.ts';

/** Indexed by status number. */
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

/** Formats an error as grpc-go does. Clients look for this text in the cancel reason of a watch. */
export function goStatusText({ status, message }: RosterError): string {
  return `rpc error: code = ${GO_STATUS_NAMES[status]} desc = ${message}`;
}

/**
 * Converts a gRPC status to an HTTP status and body. Matches grpc-gateway v2 (etcd 3.6 and later), or v1 for clients
 * that use a legacy path.
 */
import { STATUS_CODES } from 'node:http';
import { GrpcStatus, type RosterError } from '../../../core/errors.ts';

const HTTP_STATUSES = [200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401] as const;

/** Mirrors runtime.HTTPStatusFromCode. `isLegacy` selects the v1 mapping. */
export function toHttpStatus(error: RosterError, isLegacy = false): number {
  if (isLegacy && error.status === GrpcStatus.CANCELLED) return 408;
  if (isLegacy && error.status === GrpcStatus.FAILED_PRECONDITION) return 412;
  return HTTP_STATUSES[error.status] ?? 500;
}

/** Body of a failed unary call. */
export function toErrorBody(error: RosterError, isLegacy = false): object {
  const { status: code, message } = error;
  return isLegacy ? { error: message, message, code } : { code, message };
}

/** The last line of a failed stream. Includes both the v1 and v2 fields, because Patroni reads only the v1 fields. */
export function toStreamErrorBody(error: RosterError): object {
  const { status: code, message } = error;
  const http_code = toHttpStatus(error);
  return { error: { code, message, grpc_code: code, http_code, http_status: STATUS_CODES[http_code] ?? '' } };
}

/**
 * Errors of the plain HTTP API. Each has a status and a small JSON body that describes the failure and suggests a fix.
 * Also maps store errors to statuses and hints.
 */

import { errorFromText, GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { shell } from '../../../core/util/shell-words.ts';
import { extractSchemaPrefix } from '../../../lib/formats/schema/rejection.ts';
import { GO_STATUS_NAMES } from '../../../lib/grpc/call/go-status.ts';
import { toHttpStatus } from '../gateway/grpc-status.ts';

export interface HttpErrorInfo {
  readonly status: number;
  readonly code: string;
  readonly hint: string;
  /** Additional machine-readable fields. */
  readonly details?: Readonly<Record<string, unknown>>;
  readonly headers?: Readonly<Record<string, string>>;
}

/** An error that only the plain HTTP API reports. */
export class HttpError extends RosterError {
  readonly info: HttpErrorInfo;

  constructor(text: string, parts: HttpErrorInfo, options?: ErrorOptions) {
    super('Other', GrpcStatus.UNKNOWN, text, options);
    this.info = parts;
  }
}

export function badRequest(code: string, text: string, hint: string): HttpError {
  return new HttpError(text, { status: 400, code, hint });
}

const AUTH_HINT = 'Authenticate with curl -u USER:PASSWORD, or send an Authorization: Bearer TOKEN header.';
const TOKEN_HINT = 'Ask an administrator for a new token.';
const RETRY_HINT = 'Try again, or use another member.';

/** HTTP status and hint for each store error. Unlisted errors use grpc-gateway's status. */
const STATUSES_AND_HINTS: Readonly<Record<string, readonly [status: number, hint: string]>> = {
  EmptyKey: [400, 'Specify a key after /kv/, or add ?prefix to select all keys.'],
  Compacted: [410, 'Request a later revision, or omit ?rev to read the current revision.'],
  FutureRev: [400, 'This revision does not exist yet. Omit ?rev to read the current revision.'],
  LeaseNotFound: [404, 'Grant the lease first, or use ?ttl=SECONDS instead.'],
  LeaseTTLTooLarge: [400, 'The maximum TTL is 9000000000 seconds.'],
  NoSpace: [507, 'Delete keys, compact the history, or raise --quota-backend-bytes.'],
  RequestTooLarge: [413, 'Store a smaller value, or raise --max-request-bytes.'],
  RequestTooManyRequests: [429, 'Wait a moment and try again.'],
  UserEmpty: [401, AUTH_HINT],
  AuthFailed: [401, AUTH_HINT],
  InvalidAuthToken: [401, AUTH_HINT],
  AuthOldRevision: [401, AUTH_HINT],
  TokenUnknown: [401, TOKEN_HINT],
  TokenExpired: [401, TOKEN_HINT],
  TokenRevoked: [401, TOKEN_HINT],
  CertificateRequired: [401, 'Connect with a client certificate, or ask an administrator to enable authentication.'],
  PermissionDenied: [403, 'Ask an administrator for access to these keys (rosterctl role grant-permission).'],
  NotSupportedForLearner: [503, 'This member is a learner. Send the request to a voting member.'],
  NoLeader: [503, `The cluster has no leader. ${RETRY_HINT} Add ?serializable to read local data, which may be stale.`],
  LeaderChanged: [503, RETRY_HINT],
  Stopped: [503, 'This member is shutting down. Use another member, or try again later.'],
  Timeout: [503, RETRY_HINT],
  TimeoutDueToLeaderFail: [503, RETRY_HINT],
  TimeoutDueToConnectionLost: [503, RETRY_HINT],
  TimeoutWaitAppliedIndex: [503, RETRY_HINT],
  Corrupt: [503, 'Data is inconsistent between members. Run rosterctl alarm list for details.'],
};

export interface ErrorResponseParts {
  readonly status: number;
  readonly body: Record<string, unknown>;
  readonly headers: Record<string, string>;
}

/** `compactRevision` is this member's compact revision, which is included in `Compacted` errors. */
export function buildErrorResponseParts(error: RosterError, compactRevision: number): ErrorResponseParts {
  const { message } = error;
  if (error instanceof HttpError) {
    const { status, code, hint, details, headers } = error.info;
    return { status, body: { error: message, code, hint, ...details }, headers: { ...headers } };
  }
  const schema = extractSchemaPrefix(message);
  if (schema !== undefined) {
    const hint = shell`Change the value to match the schema. To view the schema, run: rosterctl config schema ${[schema]}`;
    return { status: 400, body: { error: message, code: 'SchemaRefused', hint }, headers: {} };
  }
  const [status, hint] = STATUSES_AND_HINTS[error.code] ?? [toHttpStatus(error), 'See the error message for details.'];
  const headers: Record<string, string> = {};
  // Makes browsers prompt for a password, and advertises token support to other clients.
  if (status === 401) headers['WWW-Authenticate'] = 'Basic realm="roster", charset="UTF-8", Bearer';
  if (status === 503) headers['Retry-After'] = '1';
  const details = error.code === 'Compacted' ? { compactRevision } : {};
  return { status, body: { error: message, code: error.code, hint, ...details }, headers };
}

export function toErrorResponse(error: RosterError, compactRevision: number): Response {
  const { status, body, headers } = buildErrorResponseParts(error, compactRevision);
  return new Response(`${JSON.stringify(body)}\n`, {
    status,
    headers: { ...headers, 'Content-Type': 'application/json' },
  });
}

/** Parses the cancel reason of a rejected watch, which is formatted as a Go gRPC error. */
export function parseCancelReason(reason: string): RosterError {
  const match = /^rpc error: code = (\w+) desc = (.*)$/s.exec(reason);
  if (match === null) return otherError(GrpcStatus.INVALID_ARGUMENT, reason);
  const status = (GO_STATUS_NAMES as readonly string[]).indexOf(match[1]!);
  return errorFromText((status < 0 ? GrpcStatus.UNKNOWN : status) as GrpcStatus, match[2]!);
}

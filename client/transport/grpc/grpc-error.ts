/** gRPC call errors, and their derivation from response headers and trailers (gRPC over HTTP/2: Responses). */
import { constants, type IncomingHttpHeaders } from 'node:http2';
import { GrpcStatus } from '../../../core/errors.ts';

export class GrpcError extends Error {
  readonly status: GrpcStatus;
  /** The server definitely did not handle the call, so even a write is safe to retry. */
  readonly unhandled: boolean;

  constructor(status: GrpcStatus, message: string, options: { cause?: unknown; unhandled?: boolean } = {}) {
    super(message, options.cause === undefined ? {} : { cause: options.cause });
    this.status = status;
    this.unhandled = options.unhandled ?? false;
  }
}

/** gRPC statuses for HTTP responses from proxies and load balancers (gRPC: HTTP to gRPC Status Code Mapping). */
const STATUS_BY_HTTP_CODE: Readonly<Record<number, GrpcStatus>> = {
  400: GrpcStatus.INTERNAL,
  401: GrpcStatus.UNAUTHENTICATED,
  403: GrpcStatus.PERMISSION_DENIED,
  404: GrpcStatus.UNIMPLEMENTED,
  429: GrpcStatus.UNAVAILABLE,
  502: GrpcStatus.UNAVAILABLE,
  503: GrpcStatus.UNAVAILABLE,
  504: GrpcStatus.UNAVAILABLE,
};

const STATUS_BY_RESET_CODE: Readonly<Record<number, GrpcStatus>> = {
  [constants.NGHTTP2_REFUSED_STREAM]: GrpcStatus.UNAVAILABLE,
  [constants.NGHTTP2_CANCEL]: GrpcStatus.CANCELLED,
  [constants.NGHTTP2_ENHANCE_YOUR_CALM]: GrpcStatus.RESOURCE_EXHAUSTED,
  [constants.NGHTTP2_INADEQUATE_SECURITY]: GrpcStatus.PERMISSION_DENIED,
};

/** The outcome of a call: an error, or `ok`. */
export type CallOutcome = GrpcError | 'ok';

/** Parses the outcome from the `grpc-status` header. Returns undefined if the header is absent. */
export function parseOutcome(headers: IncomingHttpHeaders): CallOutcome | undefined {
  const status = headers['grpc-status'];
  if (status === undefined) return undefined;
  const code = Number(status);
  if (code === GrpcStatus.OK) return 'ok';
  const known = Object.values(GrpcStatus).includes(code as GrpcStatus);
  return new GrpcError(known ? (code as GrpcStatus) : GrpcStatus.UNKNOWN, decodeStatusMessage(headers['grpc-message']));
}

/** Returns an error if the response clearly did not come from a gRPC server, and undefined otherwise. */
export function detectNonGrpcResponse(headers: IncomingHttpHeaders): GrpcError | undefined {
  const httpStatus = Number(headers[':status']);
  if (httpStatus !== 200) {
    const text = `the server responded with HTTP status ${httpStatus}`;
    return new GrpcError(STATUS_BY_HTTP_CODE[httpStatus] ?? GrpcStatus.UNKNOWN, text);
  }
  const type = headers['content-type'] ?? 'no content type';
  if (type.startsWith('application/grpc')) return undefined;
  return new GrpcError(GrpcStatus.UNKNOWN, `the server responded with ${type} instead of gRPC`);
}

/** Returns the error for a stream that the server reset with `code`. */
export function streamResetError(code: number): GrpcError {
  const status = STATUS_BY_RESET_CODE[code] ?? GrpcStatus.INTERNAL;
  const unhandled = code === constants.NGHTTP2_REFUSED_STREAM;
  return new GrpcError(status, `the server ended the call with HTTP/2 error ${code}`, { unhandled });
}

/** Decodes a Status-Message. A malformed message is returned unchanged. */
function decodeStatusMessage(text: string | string[] | undefined): string {
  const message = String(text ?? '');
  try {
    return decodeURIComponent(message);
  } catch {
    return message;
  }
}

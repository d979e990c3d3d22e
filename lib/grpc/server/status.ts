/**
 * Encodes the final status of a call (gRPC over HTTP/2: Responses). Header blocks that never change are encoded once.
 */
import { GrpcStatus } from '../../../core/errors.ts';
import type { HeaderField } from '../http2/header-list.ts';
import { encodeHeaderBlock } from '../http2/hpack.ts';

const CONTENT_TYPE: HeaderField = ['content-type', 'application/grpc'];

/** The header section of every response with messages. */
export const RESPONSE_HEADERS: Uint8Array = encodeHeaderBlock([[':status', '200'], CONTENT_TYPE]);
/** The trailer section of every successful response. */
export const OK_TRAILERS: Uint8Array = encodeHeaderBlock([['grpc-status', '0']]);

/** Encodes the trailer section that follows the messages. */
export function encodeTrailers(status: GrpcStatus, message: string): Uint8Array {
  return status === GrpcStatus.OK ? OK_TRAILERS : encodeHeaderBlock(buildStatusFields(status, message));
}

/** Encodes a response without messages, with headers and trailers in one block (Trailers-Only). */
export function encodeTrailersOnly(
  status: GrpcStatus,
  message: string,
  httpStatus = 200,
  extraFields: readonly HeaderField[] = [],
): Uint8Array {
  return encodeHeaderBlock([
    [':status', `${httpStatus}`],
    CONTENT_TYPE,
    ...extraFields,
    ...buildStatusFields(status, message),
  ]);
}

function buildStatusFields(status: GrpcStatus, message: string): HeaderField[] {
  const fields: HeaderField[] = [['grpc-status', `${status}`]];
  if (message !== '') fields.push(['grpc-message', percentEncode(message)]);
  return fields;
}

/** Encodes a Status-Message as specified: UTF-8, with `%` and everything but printable ASCII as %XX. */
export function percentEncode(message: string): string {
  if (/^[ -$&-~]*$/.test(message)) return message;
  let encoded = '';
  for (const byte of Buffer.from(message, 'utf8')) {
    encoded +=
      byte >= 0x20 && byte <= 0x7e && byte !== 0x25
        ? String.fromCharCode(byte)
        : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  }
  return encoded;
}

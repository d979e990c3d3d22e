/** v2 API errors (etcd: v2error), each with a code, a message and an HTTP status. */
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { type ByteString, byteStringToUtf8 } from '../../../core/util/bytes.ts';
import type { V2StoreError } from '../../../core/v2/errors.ts';
import { extractSchemaPrefix } from '../../../lib/formats/schema/rejection.ts';

export const V2ErrorCode = {
  UNAUTHORIZED: 110,
  PREV_VALUE_REQUIRED: 201,
  TTL_NAN: 202,
  INDEX_NAN: 203,
  INVALID_FIELD: 209,
  INVALID_FORM: 210,
  REFRESH_VALUE: 211,
  REFRESH_TTL_REQUIRED: 212,
  RAFT_INTERNAL: 300,
  EVENT_INDEX_CLEARED: 401,
} as const;

/** Message and HTTP status by code. */
const ERRORS_BY_CODE: Readonly<Record<number, readonly [words: string, status: number]>> = {
  100: ['Key not found', 404],
  101: ['Compare failed', 412],
  102: ['Not a file', 403],
  104: ['Not a directory', 400],
  105: ['Key already exists', 412],
  107: ['Root is read only', 400],
  108: ['Directory not empty', 403],
  110: ['The request requires user authentication', 401],
  201: ['PrevValue is Required in POST form', 400],
  202: ['The given TTL in POST form is not a number', 400],
  203: ['The given index in POST form is not a number', 400],
  209: ['Invalid field', 400],
  210: ['Invalid POST form', 400],
  211: ['Value provided on refresh', 400],
  212: ['A TTL must be provided on refresh', 400],
  300: ['Raft Internal Error', 500],
  401: ['The event in requested index is outdated and cleared', 400],
};

/** An error response. */
export class V2Error {
  readonly code: number;
  readonly cause: string;
  readonly index: number;

  constructor(code: number, cause: string, index = 0) {
    this.code = code;
    this.cause = cause;
    this.index = index;
  }

  get status(): number {
    return ERRORS_BY_CODE[this.code]![1];
  }

  get message(): string {
    return ERRORS_BY_CODE[this.code]![0];
  }
}

export function fromStoreError({ code, cause, index }: V2StoreError): V2Error {
  return new V2Error(code, decodeText(cause), index);
}

/** Converts an RPC error for v2 clients. */
export function fromRpcError(error: RosterError): V2Error {
  if (isUnauthorized(error)) return new V2Error(V2ErrorCode.UNAUTHORIZED, 'Insufficient credentials');
  // Clients retry on status 500, so report schema violations as client errors.
  const isSchemaViolation = extractSchemaPrefix(error.message) !== undefined;
  return new V2Error(isSchemaViolation ? V2ErrorCode.INVALID_FIELD : V2ErrorCode.RAFT_INTERNAL, error.message);
}

/** Whether the caller is unknown or lacks permission. */
export function isUnauthorized({ code, status }: RosterError): boolean {
  return (
    status === GrpcStatus.UNAUTHENTICATED ||
    status === GrpcStatus.PERMISSION_DENIED ||
    code === 'UserEmpty' ||
    code === 'AuthFailed' ||
    code === 'UserNotFound'
  );
}

function decodeText(bytes: ByteString): string {
  return byteStringToUtf8(bytes);
}

/** Converts a store error or an RPC error. */
export function toV2Error(error: V2StoreError | RosterError): V2Error {
  return error instanceof RosterError ? fromRpcError(error) : fromStoreError(error);
}

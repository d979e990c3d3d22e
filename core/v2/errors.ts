/** The numeric v2 error codes that the store itself returns. server/api/v2 renders them as HTTP responses. */
import type { ByteString } from '../util/bytes.ts';

export const V2Code = {
  KEY_NOT_FOUND: 100,
  TEST_FAILED: 101,
  NOT_FILE: 102,
  NOT_DIR: 104,
  NODE_EXIST: 105,
  ROOT_READ_ONLY: 107,
  DIR_NOT_EMPTY: 108,
} as const;
export type V2Code = (typeof V2Code)[keyof typeof V2Code];

/** A v2 error, returned as a value. Identical on every replica. */
export class V2StoreError {
  readonly code: V2Code;
  /** UTF-8 encoded; usually the path. */
  readonly cause: ByteString;
  /** The store's revision. */
  readonly index: number;

  constructor(code: V2Code, cause: ByteString, index: number) {
    this.code = code;
    this.cause = cause;
    this.index = index;
  }
}

import type { ErrorCode } from './frames.ts';

/** A protocol violation that ends the connection with a GOAWAY (RFC 9113 section 5.4.1). */
export class ConnectionError extends Error {
  override name = 'ConnectionError';
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

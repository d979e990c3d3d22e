import type { Http2ErrorCode } from './frames.ts';

/** A protocol violation that ends the connection with a GOAWAY (RFC 9113 section 5.4.1). */
export class ConnectionError extends Error {
  override name = 'ConnectionError';
  readonly code: Http2ErrorCode;

  constructor(code: Http2ErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** Reads a Hono request body, up to a size limit. */
import type { Context } from 'hono';

/**
 * How many bytes beyond the limit are read and discarded before the request is rejected. A client that sends its entire
 * request before reading the response would otherwise see a broken connection instead of the error.
 */
export const DISCARDED_BYTES_MAX = 16 * 1024 * 1024;

export class BodyTooLarge {
  /** Bytes received. */
  readonly bytes: number;

  constructor(bytes: number) {
    this.bytes = bytes;
  }
}

/** The body of a WebSocket request is its first message. */
export async function readBody(c: Context, bytesMax: number): Promise<Buffer | BodyTooLarge> {
  const stream = c.req.raw.body;
  if (stream === null) return Buffer.alloc(0);
  const { webSocket } = (c.env ?? {}) as { webSocket?: true };
  let parts: Uint8Array[] = [];
  let bytes = 0;
  // Canceling the body would close the connection before the response is sent.
  for await (const part of stream.values({ preventCancel: true })) {
    bytes += part.length;
    if (bytes <= bytesMax) parts.push(part);
    else parts = [];
    if (webSocket) break;
    if (bytes > bytesMax + DISCARDED_BYTES_MAX) {
      // The rest of the body is not read, so the connection cannot be reused.
      c.header('Connection', 'close');
      break;
    }
  }
  return bytes > bytesMax ? new BodyTooLarge(bytes) : Buffer.concat(parts);
}

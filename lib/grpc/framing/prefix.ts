/** The prefix of a message: a compression flag and the length (gRPC over HTTP/2: Length-Prefixed-Message). */

export const PREFIX_BYTES = 5;

/** Fills in the prefix for which the encoder has left room; returns `bytes`. */
export function writePrefix<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  const length = bytes.length - PREFIX_BYTES;
  bytes[0] = 0;
  bytes[1] = length >>> 24;
  bytes[2] = length >>> 16;
  bytes[3] = length >>> 8;
  bytes[4] = length;
  return bytes;
}

/** Returns a copy of `message` with its prefix. */
export function addPrefix(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
  frame.set(message, PREFIX_BYTES);
  return writePrefix(frame);
}

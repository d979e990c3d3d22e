/**
 * Attaches a cached encoding to a message, so that an event or a stored key-value pair can be encoded once and sent
 * many times.
 */

const ENCODING: unique symbol = Symbol('encoded');

interface HasEncoding {
  [ENCODING]?: Uint8Array;
}

/** Attaches `bytes` as the encoding of `message`, which must not be modified afterward. Returns `message`. */
export function withEncoded<T extends object>(message: T, bytes: Uint8Array): T {
  (message as HasEncoding)[ENCODING] = bytes;
  return message;
}

/** The attached encoding, if any. The binary encoder copies it instead of encoding the fields. */
export function getCachedEncoding(message: object): Uint8Array | undefined {
  return (message as HasEncoding)[ENCODING];
}

/**
 * Attaches a cached encoding to a message, so that an event or a stored key-value pair can be encoded once and sent
 * many times.
 */

const encoded: unique symbol = Symbol('encoded');

interface Carrier {
  [encoded]?: Uint8Array;
}

/** Attaches `bytes` as the encoding of `message`, which must not be modified afterward. Returns `message`. */
export function withEncoded<T extends object>(message: T, bytes: Uint8Array): T {
  (message as Carrier)[encoded] = bytes;
  return message;
}

/** The attached encoding, if any. The binary encoder copies it instead of encoding the fields. */
export function encodedOf(message: object): Uint8Array | undefined {
  return (message as Carrier)[encoded];
}

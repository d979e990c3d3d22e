/**
 * Encodes WebSocket frames for small messages (RFC 6455 section 5.2). `ws` writes the header and payload as two buffers
 * and calls back on a later tick, which on a lightly loaded member costs more than the rest of the send path.
 */

export const SMALL_FRAME_BYTES_MAX = 4096;

const FINAL_BINARY = 0x82;
const MASKED = 0x80;
/** Payloads of this length or more use a two-byte extended length field. */
const EXTENDED_LENGTH = 126;
const MASK_KEY_BYTES = 4;

/** Encodes a binary client frame, masked with the zero key (see dial.ts). */
export function encodeSmallFrame(payload: Uint8Array): Buffer {
  const { length } = payload;
  const start = (length < EXTENDED_LENGTH ? 2 : 4) + MASK_KEY_BYTES;
  const frame = Buffer.allocUnsafe(start + length);
  frame[0] = FINAL_BINARY;
  frame[1] = MASKED | Math.min(length, EXTENDED_LENGTH);
  if (length >= EXTENDED_LENGTH) frame.writeUInt16BE(length, 2);
  frame.writeUInt32BE(0, start - MASK_KEY_BYTES);
  frame.set(payload, start);
  return frame;
}

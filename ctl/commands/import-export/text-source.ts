/**
 * Decodes a UTF-8 or UTF-16 text file in chunks, with or without a byte-order mark. If the file contains invalid bytes,
 * all preceding text is yielded before the error is thrown.
 */
import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';

const CHUNK_BYTES = 256 * 1024;

/** Thrown after all decodable text has been yielded. */
export class InvalidEncodingError extends Error {
  override name = 'InvalidEncodingError';
}

export async function* readTextChunks(path: string): AsyncGenerator<string, void> {
  let decode: ((bytes: Buffer, last: boolean) => string) | undefined;
  let pending: Buffer = Buffer.alloc(0);
  for await (const chunk of createReadStream(path, { highWaterMark: CHUNK_BYTES }) as AsyncIterable<Buffer>) {
    pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk]);
    // Wait for enough bytes to detect the encoding.
    if (decode === undefined && pending.length < 4) continue;
    decode ??= selectDecoder(pending);
    if (decode === decodeUtf8) {
      const end = findCharacterBoundary(pending);
      yield* decodeStrictUtf8(pending.subarray(0, end));
      pending = pending.subarray(end);
    } else {
      yield decode(pending, false);
      pending = Buffer.alloc(0);
    }
  }
  decode ??= selectDecoder(pending);
  if (decode === decodeUtf8) yield* decodeStrictUtf8(pending);
  else yield decode(pending, true);
}

const decodeUtf8 = (bytes: Buffer): string => bytes.toString('utf8');

/** JSON starts with an ASCII character, so a zero byte identifies UTF-16 even without a byte-order mark. */
function selectDecoder(start: Buffer): (bytes: Buffer, last: boolean) => string {
  const [first, second] = start;
  const createUtf16Decoder = (label: string) => {
    const decoder = new TextDecoder(label);
    return (bytes: Buffer, last: boolean) => decoder.decode(bytes, { stream: !last });
  };
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return createUtf16Decoder('utf-16le');
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return createUtf16Decoder('utf-16be');
  return decodeUtf8;
}

/**
 * Returns the offset of a trailing character that may continue in the next chunk, or the buffer length if there is
 * none.
 */
function findCharacterBoundary(bytes: Buffer): number {
  for (let back = 1; back <= Math.min(3, bytes.length); back++) {
    const byte = bytes[bytes.length - back]!;
    if (byte < 0x80) return bytes.length;
    if (byte >= 0xc0) return bytes.length - back;
  }
  return bytes.length;
}

function* decodeStrictUtf8(bytes: Buffer): Generator<string, void> {
  const text = decodeUtf8(bytes);
  if (isUtf8(bytes)) {
    yield text;
    return;
  }
  // The decoder substitutes U+FFFD for invalid bytes, but a literal U+FFFD in the file is valid.
  for (let at = text.indexOf('\ufffd'); at !== -1; at = text.indexOf('\ufffd', at + 1)) {
    const byte = Buffer.byteLength(text.slice(0, at));
    if (bytes[byte] === 0xef && bytes[byte + 1] === 0xbf && bytes[byte + 2] === 0xbd) continue;
    yield text.slice(0, at);
    throw new InvalidEncodingError(`byte 0x${bytes[byte]!.toString(16)} is not valid UTF-8`);
  }
}

/**
 * Decodes a UTF-8 or UTF-16 text file in chunks, with or without a byte-order mark. If the file contains invalid bytes,
 * all preceding text is yielded before the error is thrown.
 */
import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';

const PIECE_BYTES = 256 * 1024;

/** Thrown after all decodable text has been yielded. */
export class NoText extends Error {
  override name = 'NoText';
}

export async function* textOf(path: string): AsyncGenerator<string, void> {
  let decode: ((bytes: Buffer, last: boolean) => string) | undefined;
  let held: Buffer = Buffer.alloc(0);
  for await (const chunk of createReadStream(path, { highWaterMark: PIECE_BYTES }) as AsyncIterable<Buffer>) {
    held = held.length === 0 ? chunk : Buffer.concat([held, chunk]);
    // Wait for enough bytes to detect the encoding.
    if (decode === undefined && held.length < 4) continue;
    decode ??= decoderOf(held);
    if (decode === utf8) {
      const end = wholeCharacters(held);
      yield* strictUtf8(held.subarray(0, end));
      held = held.subarray(end);
    } else {
      yield decode(held, false);
      held = Buffer.alloc(0);
    }
  }
  decode ??= decoderOf(held);
  if (decode === utf8) yield* strictUtf8(held);
  else yield decode(held, true);
}

const utf8 = (bytes: Buffer): string => bytes.toString('utf8');

/** JSON starts with an ASCII character, so a zero byte identifies UTF-16 even without a byte-order mark. */
function decoderOf(start: Buffer): (bytes: Buffer, last: boolean) => string {
  const [first, second] = start;
  const utf16 = (label: string) => {
    const decoder = new TextDecoder(label);
    return (bytes: Buffer, last: boolean) => decoder.decode(bytes, { stream: !last });
  };
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return utf16('utf-16le');
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return utf16('utf-16be');
  return utf8;
}

/**
 * Returns the offset of a trailing character that may continue in the next chunk, or the buffer length if there is
 * none.
 */
function wholeCharacters(bytes: Buffer): number {
  for (let back = 1; back <= Math.min(3, bytes.length); back++) {
    const byte = bytes[bytes.length - back]!;
    if (byte < 0x80) return bytes.length;
    if (byte >= 0xc0) return bytes.length - back;
  }
  return bytes.length;
}

function* strictUtf8(bytes: Buffer): Generator<string, void> {
  const text = utf8(bytes);
  if (isUtf8(bytes)) {
    yield text;
    return;
  }
  // The decoder substitutes U+FFFD for invalid bytes, but a literal U+FFFD in the file is valid.
  for (let at = text.indexOf('\ufffd'); at !== -1; at = text.indexOf('\ufffd', at + 1)) {
    const byte = Buffer.byteLength(text.slice(0, at));
    if (bytes[byte] === 0xef && bytes[byte + 1] === 0xbf && bytes[byte + 2] === 0xbd) continue;
    yield text.slice(0, at);
    throw new NoText(`byte 0x${bytes[byte]!.toString(16)} is not valid UTF-8`);
  }
}

/** Keys and values as strings, which compare in etcd's key order and need no Buffer. */

/** One character (0 to 255) per byte. */
export type ByteText = string;

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

const isAscii = (text: string): boolean => /^[\0-\x7f]*$/.test(text);

export function encodeUtf8(text: string): ByteText {
  if (isAscii(text)) return text;
  let bytes = '';
  for (const byte of encoder.encode(text)) bytes += String.fromCharCode(byte);
  return bytes;
}

/** Returns undefined if the bytes are not UTF-8. */
export function decodeUtf8(bytes: ByteText): string | undefined {
  if (isAscii(bytes)) return bytes;
  try {
    return decoder.decode(Uint8Array.from(bytes, (character) => character.charCodeAt(0)));
  } catch {
    return undefined;
  }
}

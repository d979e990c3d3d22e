/** Keys and values are bytes. The console represents them as strings with one character per byte. */
import { encodeUtf8 as fromText, decodeUtf8 as toText } from '../../model/byte-text.ts';

export { fromText, toText };

export type Bytes = string;

const lossyDecoder = new TextDecoder('utf-8', { ignoreBOM: true });

export function toUint8(bytes: Bytes): Uint8Array {
  return Uint8Array.from(bytes, (character) => character.charCodeAt(0));
}

/** Replaces invalid bytes, as agents and clients do when they read a record. */
export const toLossyText = (bytes: Bytes): string => toText(bytes) ?? lossyDecoder.decode(toUint8(bytes));

/** Returns at most `length` bytes, without cutting a UTF-8 character in two. */
export function truncateBytes(bytes: Bytes, length: number): Bytes {
  let end = length;
  while (end > length - 3 && (bytes.charCodeAt(end) & 0xc0) === 0x80) end--;
  return bytes.slice(0, Math.max(end, 0));
}

/** Characters that are invisible or that reorder the surrounding text. */
const INVISIBLE_CHARACTERS = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/** Control characters that do not occur in text. */
export const CONTROL_CHARACTERS = /[^\P{Cc}\t\n\r]/u;

/** Formats bytes as a single line for display, escaping invisible characters and non-text bytes. */
export function toDisplayText(bytes: Bytes): string {
  const text = toText(bytes);
  if (text === undefined) return bytes.replace(/[^\x21-\x7e]/g, (byte) => `\\x${toHexByte(byte)}`);
  return text.replace(INVISIBLE_CHARACTERS, (character) =>
    character === '\n' ? '\\n' : `\\u{${character.codePointAt(0)!.toString(16)}}`,
  );
}

/** Escapes invisible characters other than spaces and tabs. */
export function escapeInvisible(text: string): string {
  return text.replace(INVISIBLE_CHARACTERS, (character) =>
    character === '\t' ? character : (ESCAPES[character] ?? `\\u{${character.codePointAt(0)!.toString(16)}}`),
  );
}

const ESCAPES: Readonly<Record<string, string>> = { '\r': '\\r', '\n': '\\n' };

export function toHexByte(byte: string): string {
  return byte.charCodeAt(0).toString(16).padStart(2, '0');
}

/** Returns the range end for all keys that start with `prefix`. */
export function prefixEnd(prefix: Bytes): Bytes {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const unit = prefix.charCodeAt(i);
    if (unit < 0xff) return prefix.slice(0, i) + String.fromCharCode(unit + 1);
  }
  return '\0';
}

/** Percent-encodes a key for use in a URL, preserving slashes. */
export function toPath(key: Bytes): string {
  return key.replace(/[^A-Za-z0-9_.~/-]/g, (byte) => `%${toHexByte(byte).toUpperCase()}`);
}

export function fromPath(path: string): Bytes {
  return path.replace(/%([0-9a-fA-F]{2})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));
}

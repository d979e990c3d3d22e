/** Keys and values. Both are bytes; inside the console they are strings with one character per byte. */

export type Bytes = string;

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const lenient = new TextDecoder('utf-8', { ignoreBOM: true });
const encoder = new TextEncoder();

/** Such text is its own UTF-8; most keys are. */
const isAscii = (text: string) => !/[^ -~]/.test(text);

export function fromText(text: string): Bytes {
  if (isAscii(text)) return text;
  let bytes = '';
  for (const byte of encoder.encode(text)) bytes += String.fromCharCode(byte);
  return bytes;
}

export function toUint8(bytes: Bytes): Uint8Array {
  return Uint8Array.from(bytes, (character) => character.charCodeAt(0));
}

/** Returns undefined if the bytes are not UTF-8. */
export function toText(bytes: Bytes): string | undefined {
  if (isAscii(bytes)) return bytes;
  try {
    return strict.decode(toUint8(bytes));
  } catch {
    return undefined;
  }
}

/** Replaces invalid bytes, as agents and clients do when they read a record. */
export const toLossyText = (bytes: Bytes): string => toText(bytes) ?? lenient.decode(toUint8(bytes));

/** Characters that are invisible, or that change the order of the text around them. */
const HIDDEN = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/** Control characters that no text has. */
export const CONTROL = /[^\P{Cc}\t\n\r]/u;

/** Returns one line for people: what cannot be seen, and bytes that are not text, are written out. */
export function shown(bytes: Bytes): string {
  const text = toText(bytes);
  if (text === undefined) return bytes.replace(/[^\x21-\x7e]/g, (byte) => `\\x${hex(byte)}`);
  return text.replace(HIDDEN, (character) =>
    character === '\n' ? '\\n' : `\\u{${character.codePointAt(0)!.toString(16)}}`,
  );
}

/** Writes out what cannot be seen, except spaces and tabs. */
export function visible(text: string): string {
  return text.replace(HIDDEN, (character) =>
    character === '\t' ? character : (SIGNS[character] ?? `\\u{${character.codePointAt(0)!.toString(16)}}`),
  );
}

const SIGNS: Readonly<Record<string, string>> = { '\r': '\\r', '\n': '\\n' };

export function hex(byte: string): string {
  return byte.charCodeAt(0).toString(16).padStart(2, '0');
}

/** The end of the range of all keys that begin with `prefix`. */
export function prefixEnd(prefix: Bytes): Bytes {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const unit = prefix.charCodeAt(i);
    if (unit < 0xff) return prefix.slice(0, i) + String.fromCharCode(unit + 1);
  }
  return '\0';
}

/** Percent-encodes a key for an address; slashes stay. */
export function toPath(key: Bytes): string {
  return key.replace(/[^A-Za-z0-9_.~/-]/g, (byte) => `%${hex(byte).toUpperCase()}`);
}

export function fromPath(path: string): Bytes {
  return path.replace(/%([0-9a-fA-F]{2})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));
}

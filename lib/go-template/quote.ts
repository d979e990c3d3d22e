/** Quotes strings and characters as Go literals (`%q`, `%#v`), escaping all non-printable characters. */
import type { ByteString } from '../../core/util/bytes.ts';
import { encodeRune, isInvalid, isPrintable, RUNE_ERROR, RUNE_MAX, runeAt } from '../text/runes.ts';

const ESCAPES: Readonly<Record<number, string>> = {
  7: '\\a',
  8: '\\b',
  9: '\\t',
  10: '\\n',
  11: '\\v',
  12: '\\f',
  13: '\\r',
  92: '\\\\',
};

function toHex(value: number, digits: number): string {
  return value.toString(16).padStart(digits, '0');
}

function escapeRune(code: number, quote: string, asciiOnly: boolean): ByteString {
  if (code === quote.charCodeAt(0)) return `\\${quote}`;
  const known = ESCAPES[code];
  if (known !== undefined) return known;
  if (code < 0x7f ? code >= 0x20 : !asciiOnly && isPrintable(code)) return encodeRune(code);
  if (code < 0x20 || code === 0x7f) return `\\x${toHex(code, 2)}`;
  return code < 0x10000 ? `\\u${toHex(code, 4)}` : `\\U${toHex(code, 8)}`;
}

/** Wraps a string in double quotes. Invalid UTF-8 bytes become escapes such as `\xff`. */
export function quoteString(text: ByteString, asciiOnly = false): ByteString {
  let out = '"';
  for (let offset = 0; offset < text.length;) {
    const rune = runeAt(text, offset);
    out += isInvalid(rune) ? `\\x${toHex(text.charCodeAt(offset), 2)}` : escapeRune(rune.code, '"', asciiOnly);
    offset += rune.width;
  }
  return `${out}"`;
}

/** Wraps a character in single quotes. An invalid code point becomes U+FFFD. */
export function quoteRune(code: number, asciiOnly = false): ByteString {
  const valid = code >= 0 && code <= RUNE_MAX && (code < 0xd800 || code > 0xdfff);
  return `'${escapeRune(valid ? code : RUNE_ERROR, "'", asciiOnly)}'`;
}

/** Returns whether the text can be written as a raw string. */
export function canBackquote(text: ByteString): boolean {
  for (let offset = 0; offset < text.length;) {
    const rune = runeAt(text, offset);
    if (isInvalid(rune) || rune.code === 0xfeff || rune.code === 0x60 || rune.code === 0x7f) return false;
    if (rune.code < 0x20 && rune.code !== 9) return false;
    offset += rune.width;
  }
  return true;
}

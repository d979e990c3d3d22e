/**
 * UTF-8 in byte strings (one character per byte), with Go's rules: a byte that belongs to no valid sequence counts as
 * one rune, U+FFFD.
 */
import type { ByteString } from '../../core/util/bytes.ts';

export const RUNE_ERROR = 0xfffd;
export const RUNE_MAX = 0x10ffff;

export interface Rune {
  /** The code point; {@link RUNE_ERROR} with a width of 1 for a byte that is not UTF-8. */
  readonly code: number;
  /** Length in bytes. */
  readonly width: number;
}

const INVALID: Rune = { code: RUNE_ERROR, width: 1 };

function readContinuationByte(text: ByteString, at: number): number {
  const byte = at < text.length ? text.charCodeAt(at) : 0;
  return (byte & 0xc0) === 0x80 ? byte & 0x3f : -1;
}

/** Returns the rune at an offset. */
export function runeAt(text: ByteString, at: number): Rune {
  const first = text.charCodeAt(at);
  if (first < 0x80) return { code: first, width: 1 };
  const second = readContinuationByte(text, at + 1);
  if (first < 0xc2 || first > 0xf4 || second < 0) return INVALID;
  if (first < 0xe0) return { code: ((first & 0x1f) << 6) | second, width: 2 };
  const third = readContinuationByte(text, at + 2);
  if (third < 0) return INVALID;
  if (first < 0xf0) {
    const code = ((first & 0x0f) << 12) | (second << 6) | third;
    return code < 0x800 || (code >= 0xd800 && code < 0xe000) ? INVALID : { code, width: 3 };
  }
  const fourth = readContinuationByte(text, at + 3);
  const code = ((first & 0x07) << 18) | (second << 12) | (third << 6) | fourth;
  return fourth < 0 || code < 0x10000 || code > RUNE_MAX ? INVALID : { code, width: 4 };
}

export function isAscii(text: ByteString): boolean {
  return !/[^\0-\x7f]/.test(text);
}

export function isInvalid(rune: Rune): boolean {
  return rune.code === RUNE_ERROR && rune.width === 1;
}

/** Encodes a code point as UTF-8. An invalid code point becomes U+FFFD. */
export function encodeRune(code: number): ByteString {
  if (code >= 0 && code < 0x80) return String.fromCharCode(code);
  const valid = code > 0 && code <= RUNE_MAX && (code < 0xd800 || code > 0xdfff);
  return Buffer.from(String.fromCodePoint(valid ? code : RUNE_ERROR)).toString('latin1');
}

export function runeCount(text: ByteString): number {
  if (isAscii(text)) return text.length;
  let count = 0;
  for (let at = 0; at < text.length; count++) at += runeAt(text, at).width;
  return count;
}

/** Returns the first `count` runes. */
export function truncateRunes(text: ByteString, count: number): ByteString {
  if (text.length <= count) return text;
  let at = 0;
  for (let left = count; left > 0 && at < text.length; left--) at += runeAt(text, at).width;
  return text.slice(0, at);
}

/** Returns one string per rune. Bytes that are not UTF-8 stay unchanged. */
export function splitRunes(text: ByteString): ByteString[] {
  const pieces: ByteString[] = [];
  for (let at = 0; at < text.length;) {
    const { width } = runeAt(text, at);
    pieces.push(text.slice(at, at + width));
    at += width;
  }
  return pieces;
}

/** Returns whether a character can be part of a name: a letter, a digit or an underscore. */
export function isNameRune(code: number): boolean {
  if (code < 0x80) return /\w/.test(String.fromCharCode(code));
  return /[\p{L}\p{Nd}]/u.test(String.fromCodePoint(code));
}

/** Go's unicode.IsSpace. */
export const SPACE = /[\t-\r \u0085\u00a0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000]/;

/** Go's strconv.IsPrint: letters, marks, numbers, punctuation, symbols and the ASCII space. */
export function isPrintable(code: number): boolean {
  if (code < 0x7f) return code >= 0x20;
  return code <= RUNE_MAX && /[\p{L}\p{M}\p{N}\p{P}\p{S}]/u.test(String.fromCodePoint(code));
}

/** Converts one letter to uppercase. A letter that would expand to several letters, such as U+00DF, stays unchanged. */
function toUpperRune(code: number): number {
  const upper = String.fromCodePoint(code).toUpperCase();
  const mapped = upper.codePointAt(0)!;
  if (upper.length === (mapped > 0xffff ? 2 : 1)) return mapped;
  // Greek letters with an iota subscript have a single-letter capital, but JavaScript returns two letters.
  if (code >= 0x1f80 && code <= 0x1faf) return code | 8;
  return [0x1fb3, 0x1fc3, 0x1ff3].includes(code) ? code + 9 : code;
}

function toLowerRune(code: number): number {
  return String.fromCodePoint(code).toLowerCase().codePointAt(0)!;
}

function mapRunes(text: ByteString, map: (code: number) => number): ByteString {
  let out = '';
  for (let at = 0; at < text.length;) {
    const { code, width } = runeAt(text, at);
    out += encodeRune(map(code));
    at += width;
  }
  return out;
}

/** Go's strings.ToUpper, which converts letter by letter. */
export function toUpper(text: ByteString): ByteString {
  return isAscii(text) ? text.toUpperCase() : mapRunes(text, toUpperRune);
}

/** Go's strings.ToLower, which converts letter by letter. */
export function toLower(text: ByteString): ByteString {
  return isAscii(text) ? text.toLowerCase() : mapRunes(text, toLowerRune);
}

/** Go's strings.TrimSpace. */
export function trimSpace(text: string): string {
  let [start, end] = [0, text.length];
  while (start < end && SPACE.test(text[start]!)) start++;
  while (end > start && SPACE.test(text[end - 1]!)) end--;
  return text.slice(start, end);
}

/**
 * Losslessly converts arbitrary bytes to strings and back, because templates and values may not be UTF-8. An invalid
 * byte becomes a lone surrogate (U+DC80 to U+DCFF), which is encoded back to the original byte.
 */
import { asBuffer, type ByteString, toByteString } from '../../core/util/bytes.ts';
import { isAscii, isInvalid, runeAt } from './runes.ts';

const ESCAPED_BYTES = /(?<![\ud800-\udbff])[\udc80-\udcff]+/g;

/** Decodes arbitrary bytes. */
export function bytesToText(bytes: Uint8Array): string {
  const text = asBuffer(bytes).toString('utf8');
  // The replacement character appears only for invalid input, or if the text contains it.
  if (!text.includes('\ufffd') || Buffer.from(text).equals(asBuffer(bytes))) return text;
  const raw = toByteString(bytes);
  let out = '';
  for (let at = 0; at < raw.length;) {
    const rune = runeAt(raw, at);
    out += String.fromCodePoint(isInvalid(rune) ? 0xdc00 + raw.charCodeAt(at) : rune.code);
    at += rune.width;
  }
  return out;
}

/** Reverses {@link bytesToText}. Encodes ordinary text as UTF-8. */
export function textToBytes(text: string): Buffer {
  if (!/[\udc80-\udcff]/.test(text)) return Buffer.from(text);
  const pieces: Buffer[] = [];
  let from = 0;
  for (const { 0: escaped, index } of text.matchAll(ESCAPED_BYTES)) {
    pieces.push(Buffer.from(text.slice(from, index)));
    pieces.push(Buffer.from(Array.from(escaped, (unit) => unit.charCodeAt(0) - 0xdc00)));
    from = index + escaped.length;
  }
  pieces.push(Buffer.from(text.slice(from)));
  return Buffer.concat(pieces);
}

/** Like {@link textToBytes}, but returns a byte string. */
export function textToByteString(text: string): ByteString {
  return isAscii(text) ? text : toByteString(textToBytes(text));
}

export function byteStringToText(bytes: ByteString): string {
  return isAscii(bytes) ? bytes : bytesToText(Buffer.from(bytes, 'latin1'));
}

/** A value as text, or as bytes if it is not UTF-8. */
export type KeyValueText = string | Uint8Array;

export function decodeValue(bytes: Uint8Array): KeyValueText {
  const text = asBuffer(bytes).toString('utf8');
  // The replacement character appears only for invalid input, or if the text contains it.
  if (!text.includes('\ufffd') || Buffer.from(text).equals(asBuffer(bytes))) return text;
  return Uint8Array.prototype.slice.call(bytes);
}

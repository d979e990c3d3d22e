/** Parses and formats integers, quoted strings and command lines the way Go does, to match etcdctl's input and output. */

import type { ByteString } from '../../core/util/bytes.ts';
import { byteStringToText, bytesToText, textToByteString } from '../../lib/text/byte-text.ts';

/** Parses an integer like Go's strconv.ParseInt. Returns Go's error message if `text` is invalid. */
export function parseInteger(text: string, base: 10 | 16 = 10): bigint | { complaint: string } {
  return parse(text, base, 'ParseInt', (value) => BigInt.asIntN(64, value) === value);
}

/** Like {@link parseInteger}, but mirrors strconv.ParseUint. */
export function parseUnsigned(text: string, base: 10 | 16 = 10): bigint | { complaint: string } {
  if (/^[+-]/.test(text)) return { complaint: formatStrconvError('ParseUint', text, 'invalid syntax') };
  return parse(text, base, 'ParseUint', (value) => BigInt.asUintN(64, value) === value);
}

function parse(text: string, base: 10 | 16, name: string, fits: (value: bigint) => boolean) {
  const pattern = base === 10 ? /^[+-]?\d+$/ : /^[+-]?[0-9A-Fa-f]+$/;
  if (!pattern.test(text)) return { complaint: formatStrconvError(name, text, 'invalid syntax') };
  const digits = text.replace(/^[+-]/, '');
  const magnitude = BigInt(base === 10 ? digits : `0x${digits}`);
  const value = text.startsWith('-') ? -magnitude : magnitude;
  return fits(value) ? value : { complaint: formatStrconvError(name, text, 'value out of range') };
}

const formatStrconvError = (name: string, text: string, reason: string) =>
  `strconv.${name}: parsing ${goQuote(text)}: ${reason}`;

const ESCAPES: Readonly<Record<string, string>> = {
  '\x07': '\\a',
  '\b': '\\b',
  '\f': '\\f',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\v': '\\v',
  '"': '\\"',
  '\\': '\\\\',
};

/** Quotes a string like Go's %q. Bytes that are not valid UTF-8 are escaped as `\x..`. */
export function goQuote(value: string | Uint8Array): string {
  const text = typeof value === 'string' ? value : bytesToText(value);
  return `"${Array.from(text, escapeCharacter).join('')}"`;
}

function escapeCharacter(character: string): string {
  const short = ESCAPES[character];
  if (short !== undefined) return short;
  if (character === ' ' || /[\p{L}\p{M}\p{N}\p{P}\p{S}]/u.test(character)) return character;
  const point = character.codePointAt(0)!;
  // A lone surrogate encodes a raw byte.
  if (point >= 0xdc80 && point <= 0xdcff) return `\\x${(point - 0xdc00).toString(16)}`;
  if (point < 0x80) return `\\x${point.toString(16).padStart(2, '0')}`;
  return point < 0x10000 ? `\\u${point.toString(16).padStart(4, '0')}` : `\\U${point.toString(16).padStart(8, '0')}`;
}

/**
 * Parses a Go string literal at the start of `text`. Returns its bytes and the remaining text, or undefined if there is
 * no valid literal.
 */
export function goUnquote(text: string): { value: ByteString; rest: string } | undefined {
  const raw = /^`([^`]*)`/.exec(text);
  if (raw !== null) return { value: textToByteString(raw[1]!), rest: text.slice(raw[0].length) };
  const quoted = /^"((?:[^"\\\n]|\\.)*)"/u.exec(text);
  if (quoted === null) return undefined;
  const pattern =
    /\\(?:x([0-9a-fA-F]{2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|([0-3][0-7]{2})|([abfnrtv\\"]))|(\\)|([^\\]+)/gu;
  let value = '';
  for (const [, x, u, long, octal, letter, invalidEscape, plain] of quoted[1]!.matchAll(pattern)) {
    if (invalidEscape !== undefined) return undefined;
    if (plain !== undefined) value += textToByteString(plain);
    else if (x !== undefined) value += String.fromCharCode(Number.parseInt(x, 16));
    else if (octal !== undefined) value += String.fromCharCode(Number.parseInt(octal, 8));
    else if (letter !== undefined) value += Object.entries(ESCAPES).find(([, text]) => text === `\\${letter}`)![0];
    else {
      const point = Number.parseInt((u ?? long)!, 16);
      if (point > 0x10ffff || (point >= 0xd800 && point <= 0xdfff)) return undefined;
      value += textToByteString(String.fromCodePoint(point));
    }
  }
  return { value, rest: text.slice(quoted[0].length) };
}

/** Splits a line like etcdctl: on ASCII whitespace outside single or double quotes. */
export function splitCommandLine(line: string): string[] {
  const words = line.match(/"(?:[^"\\]|\\.)*"|'[^']*'|[^'"\t\n\f\r ][^\t\n\f\r ]*[^'"\t\n\f\r ]?/g) ?? [];
  return words.map((word) => {
    if (word.startsWith("'")) return word.slice(1, -1);
    if (!word.startsWith('"')) return word;
    const text = goUnquote(word);
    return text === undefined ? word.slice(1, -1) : byteStringToText(text.value);
  });
}

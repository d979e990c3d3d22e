/**
 * Parses Go template literals: strings, characters and numbers. The parsers return undefined for an invalid literal.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { encodeRune, RUNE_MAX, runeAt } from '../text/runes.ts';

/** A number literal, with its value for each type that can represent it. */
export interface NumberLiteral {
  readonly text: ByteString;
  readonly int: bigint | undefined;
  readonly float: number | undefined;
  /** Real and imaginary parts. Set only for literals that end in `i`. */
  readonly complex: readonly [number, number] | undefined;
}

export const INT_MIN = -(2n ** 63n);
export const INT_MAX = 2n ** 63n - 1n;
const UINT_MAX = 2n ** 64n - 1n;

const SIMPLE_ESCAPES: Readonly<Record<string, number>> = {
  a: 7,
  b: 8,
  f: 12,
  n: 10,
  r: 13,
  t: 9,
  v: 11,
  '\\': 0x5c,
};

/**
 * Decodes one character of a quoted literal. `byte` is true if the escape denotes a byte rather than a rune, and `next`
 * is the offset after the character.
 */
function unquoteChar(
  text: ByteString,
  offset: number,
  quote: string,
): { code: number; byte: boolean; next: number } | undefined {
  if (text[offset] !== '\\') {
    const { code, width } = runeAt(text, offset);
    return { code, byte: false, next: offset + width };
  }
  const letter = text[offset + 1] ?? '';
  const simple = letter === quote ? letter.charCodeAt(0) : SIMPLE_ESCAPES[letter];
  if (simple !== undefined) return { code: simple, byte: false, next: offset + 2 };
  const digits = { x: 2, u: 4, U: 8 }[letter];
  if (digits !== undefined) {
    const hex = text.slice(offset + 2, offset + 2 + digits);
    const code = Number.parseInt(hex, 16);
    if (hex.length !== digits || !/^[0-9a-fA-F]+$/.test(hex)) return undefined;
    if (letter !== 'x' && (code > RUNE_MAX || (code >= 0xd800 && code < 0xe000))) return undefined;
    return { code, byte: letter === 'x', next: offset + 2 + digits };
  }
  const octal = text.slice(offset + 1, offset + 4);
  if (!/^[0-3][0-7]{2}$/.test(octal)) return undefined;
  return { code: Number.parseInt(octal, 8), byte: true, next: offset + 4 };
}

/** Returns the value of a string literal. `literal` includes the quotes. */
export function unquoteString(literal: ByteString): ByteString | undefined {
  const inner = literal.slice(1, -1);
  if (literal[0] === '`') return inner.replaceAll('\r', '');
  if (!/[\\\x80-\xff]/.test(inner)) return inner;
  let out = '';
  for (let offset = 0; offset < inner.length;) {
    const char = unquoteChar(inner, offset, '"');
    if (char === undefined) return undefined;
    out += char.byte ? String.fromCharCode(char.code) : encodeRune(char.code);
    offset = char.next;
  }
  return out;
}

/** Returns the numeric value of a character literal. */
export function parseCharacter(literal: ByteString): NumberLiteral | undefined {
  const inner = literal.slice(1, -1);
  const char = inner === '' || inner === "'" ? undefined : unquoteChar(inner, 0, "'");
  if (char === undefined || char.next !== inner.length) return undefined;
  return { text: literal, int: BigInt(char.code), float: char.code, complex: undefined };
}

/**
 * Removes underscores, which are valid between digits or after a prefix such as 0x. Returns undefined if an underscore
 * appears anywhere else.
 */
function stripUnderscores(text: string): string | undefined {
  if (!text.includes('_')) return text;
  const digit = /^[+-]?0[xX]/.test(text) ? '[0-9a-fA-F]' : '[0-9]';
  if (new RegExp(`_(?!${digit})|(?<!^[+-]?0[xXbBoO]|${digit})_`).test(text)) return undefined;
  return text.replaceAll('_', '');
}

function parseInteger(text: string): bigint | undefined {
  const found = /^([+-]?)(?:0[xX]([0-9a-fA-F]+)|0[bB]([01]+)|0[oO]?([0-7]+)|(0|[1-9][0-9]*))$/.exec(text);
  if (found === null) return undefined;
  const [, sign, hex, binary, octal, decimal] = found;
  const digits =
    hex !== undefined
      ? `0x${hex}`
      : binary !== undefined
        ? `0b${binary}`
        : octal !== undefined
          ? `0o${octal}`
          : decimal!;
  return sign === '-' ? -BigInt(digits) : BigInt(digits);
}

function parseFloatText(text: string): number | undefined {
  if (/^[+-]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]+)?$/.test(text)) {
    const value = Number(text);
    return Number.isFinite(value) ? value : undefined;
  }
  const hex = /^([+-]?)0[xX]([0-9a-fA-F]*)\.?([0-9a-fA-F]*)[pP]([+-]?[0-9]+)$/.exec(text);
  if (hex === null || (hex[2] === '' && hex[3] === '')) return undefined;
  const value = Number(BigInt(`0x${hex[2]}${hex[3]}`)) * 2 ** (Number(hex[4]) - 4 * hex[3]!.length);
  if (!Number.isFinite(value)) return undefined;
  return hex[1] === '-' ? -value : value;
}

/** Parses a complex literal such as `1+2i`: two numbers, the second with an explicit sign. */
function parseComplex(text: string): readonly [number, number] | undefined {
  const split = /^([+-]?[^+-]*(?:[eEpP][+-][0-9_]+)?)([+-].*)i$/.exec(text);
  const real = split === null ? 0 : parseComplexPart(split[1]!);
  const imaginary = parseComplexPart(split === null ? text.slice(0, -1) : split[2]!);
  return real === undefined || imaginary === undefined ? undefined : [real, imaginary];
}

function parseComplexPart(literal: string): number | undefined {
  const text = stripUnderscores(literal);
  if (text === undefined) return undefined;
  const int = /^[+-]?0[0-9]/.test(text) ? undefined : parseInteger(text);
  return int === undefined ? parseFloatText(text) : Number(int);
}

function toExactInt(float: number): bigint | undefined {
  if (!Number.isInteger(float)) return undefined;
  const int = BigInt(float);
  return int >= INT_MIN && int <= INT_MAX ? int : undefined;
}

/** Parses a number. Returns `overflow` for an integer that no integer type can represent. */
export function parseNumber(literal: ByteString): NumberLiteral | 'overflow' | undefined {
  if (literal.endsWith('i')) {
    const complex = parseComplex(literal);
    if (complex === undefined) return undefined;
    const float = complex[1] === 0 ? complex[0] : undefined;
    return { text: literal, int: float === undefined ? undefined : toExactInt(float), float, complex };
  }
  const text = stripUnderscores(literal);
  if (text === undefined) return undefined;
  const int = parseInteger(text);
  if (int !== undefined) {
    if (int < INT_MIN || int > UINT_MAX) return 'overflow';
    return { text: literal, int, float: Number(int), complex: undefined };
  }
  const float = parseFloatText(text);
  if (float === undefined) return undefined;
  if (!/[.eEpP]/.test(text)) return 'overflow';
  return { text: literal, int: toExactInt(float), float, complex: undefined };
}

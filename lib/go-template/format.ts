/**
 * Formats basic values for Go's printf verbs, applying flags, width and precision. printer.ts decides which verbs each
 * type supports.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { formatFloat } from '../text/format-float.ts';
import { encodeRune, isPrintable, RUNE_ERROR, RUNE_MAX, runeCount, truncateRunes } from '../text/runes.ts';
import { canBackquote, quoteRune, quoteString } from './quote.ts';

export interface VerbFlags {
  width: number | undefined;
  precision: number | undefined;
  minus: boolean;
  plus: boolean;
  sharp: boolean;
  space: boolean;
  zero: boolean;
  /** `%+v`: include field names. */
  plusV: boolean;
  /** `%#v`: use Go syntax. */
  sharpV: boolean;
}

export function createDefaultFlags(): VerbFlags {
  return {
    width: undefined,
    precision: undefined,
    minus: false,
    plus: false,
    sharp: false,
    space: false,
    zero: false,
    plusV: false,
    sharpV: false,
  };
}

/** Pads text to the field width on the left or right. Zero padding applies only on the left. */
export function pad(text: ByteString, flags: VerbFlags, zeros = flags.zero): ByteString {
  if (flags.width === undefined) return text;
  const missing = flags.width - runeCount(text);
  if (missing <= 0) return text;
  return flags.minus ? text + ' '.repeat(missing) : (zeros ? '0' : ' ').repeat(missing) + text;
}

export function formatText(text: ByteString, flags: VerbFlags): ByteString {
  return pad(flags.precision === undefined ? text : truncateRunes(text, flags.precision), flags);
}

export function formatQuoted(text: ByteString, flags: VerbFlags): ByteString {
  const truncated = flags.precision === undefined ? text : truncateRunes(text, flags.precision);
  return pad(flags.sharp && canBackquote(truncated) ? `\`${truncated}\`` : quoteString(truncated, flags.plus), flags);
}

/** Formats a string for `%x`, with two hex digits per byte. */
export function formatHexText(text: ByteString, flags: VerbFlags, upper: boolean): ByteString {
  const bytes = flags.precision === undefined ? text : text.slice(0, flags.precision);
  let digits = Buffer.from(bytes, 'latin1').toString('hex');
  const prefix = flags.sharp && digits !== '' ? '0x' : '';
  if (flags.space) digits = digits.replace(/(..)(?=.)/g, `$1 ${prefix}`);
  const formatted = prefix + digits;
  return pad(upper ? formatted.toUpperCase() : formatted, flags);
}

/** Returns the sign prefix for a non-negative number. */
function getPositiveSign(flags: VerbFlags): string {
  if (flags.plus) return '+';
  return flags.space ? ' ' : '';
}

/** Formats an integer for `%d`, `%b`, `%o`, `%O`, `%x` or `%X`. */
export function formatInteger(value: bigint, base: 2 | 8 | 10 | 16, verb: string, flags: VerbFlags): ByteString {
  const { width, precision, minus, zero, sharp } = flags;
  if (precision === 0 && value === 0n) return pad('', flags, false);
  const sign = value < 0n ? '-' : getPositiveSign(flags);
  const minDigits = precision ?? (zero && !minus && width !== undefined ? width - sign.length : 0);
  let digits = (value < 0n ? -value : value).toString(base).padStart(minDigits, '0');
  if (sharp && base === 2) digits = `0b${digits}`;
  if (sharp && base === 8 && !digits.startsWith('0')) digits = `0${digits}`;
  if (sharp && base === 16) digits = `0x${digits}`;
  if (verb === 'O') digits = `0o${digits}`;
  return pad(sign + (verb === 'X' ? digits.toUpperCase() : digits), flags, false);
}

function toCodePoint(value: bigint): number {
  return value < 0n || value > BigInt(RUNE_MAX) ? RUNE_ERROR : Number(value);
}

export function formatCharacter(value: bigint, flags: VerbFlags): ByteString {
  return pad(encodeRune(toCodePoint(value)), flags);
}

export function formatQuotedCharacter(value: bigint, flags: VerbFlags): ByteString {
  return pad(quoteRune(toCodePoint(value), flags.plus), flags);
}

/** Formats a code point for `%U`, such as U+0078. With the `#` flag, also appends the character. */
export function formatUnicode(value: bigint, flags: VerbFlags): ByteString {
  const unsigned = BigInt.asUintN(64, value);
  const digits = unsigned
    .toString(16)
    .toUpperCase()
    .padStart(Math.max(4, flags.precision ?? 0), '0');
  const showCharacter = flags.sharp && unsigned <= BigInt(RUNE_MAX) && isPrintable(Number(unsigned));
  return pad(`U+${digits}${showCharacter ? ` '${encodeRune(Number(unsigned))}'` : ''}`, flags, false);
}

/**
 * Applies the `#` flag, which keeps the decimal point and, for some verbs, trailing zeros. `text` starts with a sign.
 */
function applySharpFlag(text: string, verb: string, precision: number | undefined): string {
  const isHex = verb === 'x' || verb === 'X';
  const [, number = '', tail = ''] = (isHex ? /^(.*?)([pP].*)?$/ : /^(.*?)([eEpP].*)?$/).exec(text.slice(1))!;
  const withDecimalPoint = number.includes('.') ? number : `${number}.`;
  if (!'vgGx'.includes(verb)) return text[0] + withDecimalPoint + tail;
  // As in Go, leading zeros are not counted as digits, but the x of 0x and all digits after it are.
  const counted = isHex ? number.slice(1).replace('.', '') : number.replace('.', '').replace(/^0+/, '');
  const zero = number === '0' ? 1 : 0;
  return text[0] + withDecimalPoint + '0'.repeat(Math.max(0, (precision ?? 6) - counted.length - zero)) + tail;
}

export function formatNumber(value: number, verb: string, flags: VerbFlags, fallback?: number): ByteString {
  const precision = flags.precision ?? fallback;
  let text = formatFloat(value, verb === 'v' ? 'g' : verb, precision);
  if (!Number.isFinite(value)) {
    const shown = text[0] === '-' ? text : getPositiveSign(flags) + text.slice(1);
    return pad(shown, flags, false);
  }
  if (flags.sharp && verb !== 'b') text = applySharpFlag(text, verb, precision);
  const sign = text[0] === '-' ? '-' : getPositiveSign(flags);
  const digits = text.slice(1);
  const { zero, minus, width } = flags;
  return zero && !minus && width !== undefined
    ? sign + digits.padStart(width - sign.length, '0')
    : pad(sign + digits, flags);
}

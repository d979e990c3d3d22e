/**
 * Finds the end of a JSON value without building it. Syntax errors use the same messages as Go's encoding/json, which
 * etcd's gateway uses to split a body into requests.
 */
import { GrpcStatus, otherError, type RosterError } from '../errors.ts';
import { utf8ToByteString } from '../util/bytes.ts';

/** Maximum nesting depth, as in Go. */
export const JSON_DEPTH_MAX = 10_000;

const WHITESPACE_PATTERN = /[ \t\r\n]*/y;
/** Everything except control characters, `"` and `\`. */
const STRING_BODY = /[ !#-[\]-\uffff]*/y;
const DIGITS = /[0-9]*/y;

/** Returns the first non-whitespace position at or after `at`. */
export function skipSpace(text: string, offset: number): number {
  return skipPattern(WHITESPACE_PATTERN, text, offset);
}

/** Returns the end of the value that starts at `at`. Throws INVALID_ARGUMENT if the value is invalid or incomplete. */
export function scanValue(text: string, offset: number): number {
  /** Stack of open containers: true for an object, false for an array. */
  const open: boolean[] = [];
  for (let expected: 'value' | 'key' | 'first value' | 'first key' = 'value'; ;) {
    offset = skipSpace(text, offset);
    const c = text[offset];
    const closes = (expected === 'first value' && c === ']') || (expected === 'first key' && c === '}');
    if (closes) {
      open.pop();
      offset++;
    } else if (expected === 'key' || expected === 'first key') {
      if (c !== '"') throw unexpectedCharError(text, offset, 'looking for beginning of object key string');
      offset = skipSpace(text, scanString(text, offset));
      if (text[offset] !== ':') throw unexpectedCharError(text, offset, 'after object key');
      offset++;
      expected = 'value';
      continue;
    } else if (c === '{' || c === '[') {
      if (open.push(c === '{') > JSON_DEPTH_MAX) throw syntaxError('exceeded max depth');
      offset++;
      expected = c === '{' ? 'first key' : 'first value';
      continue;
    } else offset = scanScalar(text, offset);
    // A value just ended. Close any enclosing containers that end here too.
    let inObject = open.at(-1);
    for (; inObject !== undefined; inObject = open.at(-1)) {
      offset = skipSpace(text, offset);
      if (text[offset] === ',') break;
      if (text[offset] !== (inObject ? '}' : ']')) {
        throw unexpectedCharError(text, offset, inObject ? 'after object key:value pair' : 'after array element');
      }
      open.pop();
      offset++;
    }
    if (inObject === undefined) return offset;
    offset++;
    expected = inObject ? 'key' : 'value';
  }
}

/** Returns the end of the scalar that starts at `at`. */
export function scanScalar(text: string, offset: number): number {
  const c = text[offset];
  if (c === '"') return scanString(text, offset);
  if (c === '-' || (c !== undefined && c >= '0' && c <= '9')) return scanNumber(text, offset);
  for (const literal of ['true', 'false', 'null']) if (c === literal[0]) return scanLiteral(text, offset, literal);
  throw unexpectedCharError(text, offset, 'looking for beginning of value');
}

function scanString(text: string, offset: number): number {
  for (offset++; ;) {
    offset = skipPattern(STRING_BODY, text, offset);
    if (text[offset] === '"') return offset + 1;
    if (text[offset] !== '\\') throw unexpectedCharError(text, offset, 'in string literal');
    const escaped = text[offset + 1];
    if (escaped === undefined || !'"\\/bfnrtu'.includes(escaped)) {
      throw unexpectedCharError(text, offset + 1, 'in string escape code');
    }
    offset += 2;
    if (escaped !== 'u') continue;
    for (const end = offset + 4; offset < end; offset++) {
      if (!/[0-9A-Fa-f]/.test(text[offset] ?? ''))
        throw unexpectedCharError(text, offset, 'in \\u hexadecimal character escape');
    }
  }
}

function scanNumber(text: string, offset: number): number {
  if (text[offset] === '-') offset++;
  if (text[offset] === '0') offset++;
  else offset = scanDigits(text, offset, 'in numeric literal');
  if (text[offset] === '.') offset = scanDigits(text, offset + 1, 'after decimal point in numeric literal');
  if (text[offset] === 'e' || text[offset] === 'E') {
    offset++;
    if (text[offset] === '+' || text[offset] === '-') offset++;
    offset = scanDigits(text, offset, 'in exponent of numeric literal');
  }
  return offset;
}

function scanDigits(text: string, offset: number, context: string): number {
  const end = skipPattern(DIGITS, text, offset);
  if (end === offset) throw unexpectedCharError(text, offset, context);
  return end;
}

function scanLiteral(text: string, offset: number, literal: string): number {
  for (let i = 1; i < literal.length; i++) {
    if (text[offset + i] !== literal[i]) {
      throw unexpectedCharError(text, offset + i, `in literal ${literal} (expecting '${literal[i]}')`);
    }
  }
  return offset + literal.length;
}

function skipPattern(pattern: RegExp, text: string, offset: number): number {
  pattern.lastIndex = offset;
  pattern.test(text);
  return pattern.lastIndex;
}

function unexpectedCharError(text: string, offset: number, context: string): RosterError {
  const code = text.codePointAt(offset);
  if (code === undefined) return syntaxError('unexpected EOF');
  // Go scans bytes, so it reports only the first byte of a multibyte character.
  return syntaxError(
    `invalid character ${quoteChar(utf8ToByteString(String.fromCodePoint(code)).charCodeAt(0))} ${context}`,
  );
}

const ESCAPES: Readonly<Record<number, string>> = {
  7: '\\a',
  8: '\\b',
  9: '\\t',
  10: '\\n',
  11: '\\v',
  12: '\\f',
  13: '\\r',
  39: "\\'",
  92: '\\\\',
};

function quoteChar(byte: number): string {
  const isControl = byte < 0x20 || byte === 0x7f;
  const hex = () => byte.toString(16).padStart(2, '0');
  const c1 = byte >= 0x80 && (byte <= 0xa0 || byte === 0xad);
  return `'${ESCAPES[byte] ?? (isControl ? `\\x${hex()}` : c1 ? `\\u00${hex()}` : String.fromCharCode(byte))}'`;
}

function syntaxError(message: string): RosterError {
  return otherError(GrpcStatus.INVALID_ARGUMENT, message);
}

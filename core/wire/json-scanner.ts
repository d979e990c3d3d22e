/**
 * Finds the end of a JSON value without building it. Syntax errors use the same messages as Go's encoding/json, which
 * etcd's gateway uses to split a body into requests.
 */
import { GrpcStatus, otherError, type RosterError } from '../errors.ts';
import { utf8ToByteString } from '../util/bytes.ts';

/** Maximum nesting depth, as in Go. */
export const JSON_DEPTH_MAX = 10_000;

const SPACE = /[ \t\r\n]*/y;
/** Everything except control characters, `"` and `\`. */
const STRING_BODY = /[ !#-[\]-\uffff]*/y;
const DIGITS = /[0-9]*/y;

/** Returns the first non-whitespace position at or after `at`. */
export function skipSpace(text: string, at: number): number {
  return skipPattern(SPACE, text, at);
}

/** Returns the end of the value that starts at `at`. Throws INVALID_ARGUMENT if the value is invalid or incomplete. */
export function scanValue(text: string, at: number): number {
  /** Stack of open containers: true for an object, false for an array. */
  const open: boolean[] = [];
  for (let expected: 'value' | 'key' | 'first value' | 'first key' = 'value'; ; ) {
    at = skipSpace(text, at);
    const c = text[at];
    const closes = (expected === 'first value' && c === ']') || (expected === 'first key' && c === '}');
    if (closes) {
      open.pop();
      at++;
    } else if (expected === 'key' || expected === 'first key') {
      if (c !== '"') throw unexpectedCharError(text, at, 'looking for beginning of object key string');
      at = skipSpace(text, scanString(text, at));
      if (text[at] !== ':') throw unexpectedCharError(text, at, 'after object key');
      at++;
      expected = 'value';
      continue;
    } else if (c === '{' || c === '[') {
      if (open.push(c === '{') > JSON_DEPTH_MAX) throw syntaxError('exceeded max depth');
      at++;
      expected = c === '{' ? 'first key' : 'first value';
      continue;
    } else at = scanScalar(text, at);
    // A value just ended. Close any enclosing containers that end here too.
    let inObject = open.at(-1);
    for (; inObject !== undefined; inObject = open.at(-1)) {
      at = skipSpace(text, at);
      if (text[at] === ',') break;
      if (text[at] !== (inObject ? '}' : ']')) {
        throw unexpectedCharError(text, at, inObject ? 'after object key:value pair' : 'after array element');
      }
      open.pop();
      at++;
    }
    if (inObject === undefined) return at;
    at++;
    expected = inObject ? 'key' : 'value';
  }
}

/** Returns the end of the scalar that starts at `at`. */
export function scanScalar(text: string, at: number): number {
  const c = text[at];
  if (c === '"') return scanString(text, at);
  if (c === '-' || (c !== undefined && c >= '0' && c <= '9')) return scanNumber(text, at);
  for (const literal of ['true', 'false', 'null']) if (c === literal[0]) return scanLiteral(text, at, literal);
  throw unexpectedCharError(text, at, 'looking for beginning of value');
}

function scanString(text: string, at: number): number {
  for (at++; ; ) {
    at = skipPattern(STRING_BODY, text, at);
    if (text[at] === '"') return at + 1;
    if (text[at] !== '\\') throw unexpectedCharError(text, at, 'in string literal');
    const escaped = text[at + 1];
    if (escaped === undefined || !'"\\/bfnrtu'.includes(escaped)) {
      throw unexpectedCharError(text, at + 1, 'in string escape code');
    }
    at += 2;
    if (escaped !== 'u') continue;
    for (const end = at + 4; at < end; at++) {
      if (!/[0-9A-Fa-f]/.test(text[at] ?? ''))
        throw unexpectedCharError(text, at, 'in \\u hexadecimal character escape');
    }
  }
}

function scanNumber(text: string, at: number): number {
  if (text[at] === '-') at++;
  if (text[at] === '0') at++;
  else at = scanDigits(text, at, 'in numeric literal');
  if (text[at] === '.') at = scanDigits(text, at + 1, 'after decimal point in numeric literal');
  if (text[at] === 'e' || text[at] === 'E') {
    at++;
    if (text[at] === '+' || text[at] === '-') at++;
    at = scanDigits(text, at, 'in exponent of numeric literal');
  }
  return at;
}

function scanDigits(text: string, at: number, context: string): number {
  const end = skipPattern(DIGITS, text, at);
  if (end === at) throw unexpectedCharError(text, at, context);
  return end;
}

function scanLiteral(text: string, at: number, literal: string): number {
  for (let i = 1; i < literal.length; i++) {
    if (text[at + i] !== literal[i]) {
      throw unexpectedCharError(text, at + i, `in literal ${literal} (expecting '${literal[i]}')`);
    }
  }
  return at + literal.length;
}

function skipPattern(pattern: RegExp, text: string, at: number): number {
  pattern.lastIndex = at;
  pattern.test(text);
  return pattern.lastIndex;
}

function unexpectedCharError(text: string, at: number, context: string): RosterError {
  const code = text.codePointAt(at);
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

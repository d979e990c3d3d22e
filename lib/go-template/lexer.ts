/**
 * Tokenizes a Go template, dropping comments and applying trim markers. A lexical error becomes an `error` token, so
 * that the parser reports errors in source order.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { isNameRune, runeAt } from '../text/runes.ts';
import { excerpt } from './errors.ts';

export type TokenKind =
  | 'text'
  | 'open'
  | 'close'
  | 'space'
  | 'identifier'
  | 'keyword'
  | 'bool'
  | 'nil'
  | 'dot'
  | 'field'
  | 'variable'
  | 'string'
  | 'character'
  | 'number'
  | 'assign'
  | 'declare'
  | 'pipe'
  | 'left paren'
  | 'right paren'
  | 'sign'
  | 'end of file'
  | 'error';

export interface LexerToken {
  readonly kind: TokenKind;
  /** The token's text, or the message for an `error` token. */
  readonly text: ByteString;
  /** Offset of the first byte. */
  readonly at: number;
}

/** The non-empty strings that open and close an action. */
export interface Delimiters {
  readonly left: ByteString;
  readonly right: ByteString;
}

export const DEFAULT_DELIMITERS: Delimiters = { left: '{{', right: '}}' };

const KEYWORDS = new Set('block break continue define else end if range template with'.split(' '));
const SINGLE_CHAR_TOKENS: Readonly<Record<string, TokenKind>> = {
  '=': 'assign',
  '|': 'pipe',
  '(': 'left paren',
  ')': 'right paren',
};
const NUMBER =
  /[+-]?(?:0[xX][0-9a-fA-F_]*(?:\.[0-9a-fA-F_]*)?(?:[pP][+-]?[0-9_]*)?|0[oO][0-7_]*\.?[0-7_]*|0[bB][01_]*\.?[01_]*|[0-9_]*(?:\.[0-9_]*)?(?:[eE][+-]?[0-9_]*)?)i?/y;

class Lexer {
  readonly #source: ByteString;
  readonly #tokens: LexerToken[] = [];
  readonly #left: ByteString;
  readonly #right: ByteString;
  #offset = 0;

  constructor(source: ByteString, { left, right }: Delimiters) {
    this.#left = left;
    this.#right = right;
    this.#source = source;
  }

  run(): LexerToken[] {
    while (this.#lexText() && this.#lexAction()) {}
    if (this.#tokens.at(-1)?.kind !== 'error') this.#push('end of file', '', this.#source.length);
    return this.#tokens;
  }

  #push(kind: TokenKind, text: ByteString, offset: number): void {
    this.#tokens.push({ kind, text, at: offset });
  }

  #fail(message: string, offset = this.#offset): false {
    this.#push('error', message, offset);
    return false;
  }

  #take(kind: TokenKind, length: number): true {
    this.#push(kind, this.#source.slice(this.#offset, this.#offset + length), this.#offset);
    this.#offset += length;
    return true;
  }

  /** Reads text and comments up to the next action. Returns false at the end of the file or after an error. */
  #lexText(): boolean {
    const source = this.#source;
    for (;;) {
      const open = source.indexOf(this.#left, this.#offset);
      const afterOpen = open + this.#left.length;
      const hasTrimMarker = open >= 0 && /^-[ \t\r\n]/.test(source.slice(afterOpen, afterOpen + 2));
      let end = open < 0 ? source.length : open;
      while (hasTrimMarker && end > this.#offset && /[ \t\r\n]/.test(source[end - 1]!)) end--;
      if (end > this.#offset) this.#push('text', source.slice(this.#offset, end), this.#offset);
      if (open < 0) return false;
      this.#offset = open;
      const inside = afterOpen + (hasTrimMarker ? 2 : 0);
      if (!source.startsWith('/*', inside)) {
        this.#take('open', this.#left.length);
        this.#offset = inside;
        return true;
      }
      if (!this.#lexComment(inside)) return false;
    }
  }

  #lexComment(start: number): boolean {
    const end = this.#source.indexOf('*/', start + 2);
    if (end < 0) return this.#fail('unclosed comment', start);
    this.#offset = end + 2;
    if (this.#matchCloseDelimiter() === 0)
      return this.#fail(`expected "${excerpt(this.#right)}" immediately after the comment`, start);
    this.#skipCloseDelimiter();
    return true;
  }

  /** Returns the length of a `}}` or ` -}}` at the current position, or 0 if there is none. */
  #matchCloseDelimiter(): number {
    if (this.#source.startsWith(this.#right, this.#offset)) return this.#right.length;
    return /[ \t\r\n]/.test(this.#source[this.#offset] ?? '') &&
      this.#source.startsWith(`-${this.#right}`, this.#offset + 1)
      ? this.#right.length + 2
      : 0;
  }

  #skipCloseDelimiter(): void {
    const length = this.#matchCloseDelimiter();
    this.#offset += length;
    while (length > this.#right.length && /[ \t\r\n]/.test(this.#source[this.#offset] ?? '')) this.#offset++;
  }

  /** Reads everything up to `}}`. Returns false after an error. */
  #lexAction(): boolean {
    let parens = 0;
    while (this.#matchCloseDelimiter() === 0) {
      if (!this.#lexInsideAction()) return false;
      const { kind, at } = this.#tokens.at(-1)!;
      if (kind === 'left paren') parens++;
      if (kind === 'right paren' && --parens < 0) {
        this.#tokens.pop();
        return this.#fail('unmatched ")"', at);
      }
    }
    if (parens > 0) return this.#fail('unclosed "("');
    this.#push('close', this.#right, this.#offset + this.#matchCloseDelimiter() - this.#right.length);
    this.#skipCloseDelimiter();
    return true;
  }

  #lexInsideAction(): boolean {
    const source = this.#source;
    const char = source[this.#offset];
    if (char === undefined) return this.#fail(`unclosed action: "${excerpt(this.#right)}" is missing`);
    if (/[ \t\r\n]/.test(char)) return this.#lexSpace();
    if (char === ':') return source[this.#offset + 1] === '=' ? this.#take('declare', 2) : this.#fail('expected ":="');
    if (SINGLE_CHAR_TOKENS[char] !== undefined) return this.#take(SINGLE_CHAR_TOKENS[char], 1);
    if (char === '"' || char === "'") return this.#lexQuoted(char);
    if (char === '`') {
      const end = source.indexOf('`', this.#offset + 1);
      return end < 0 ? this.#fail('unclosed raw string') : this.#take('string', end + 1 - this.#offset);
    }
    if (char === '$') return this.#lexIdentifier('variable', 1);
    if (char === '.' && !/[0-9]/.test(source[this.#offset + 1] ?? '')) return this.#lexIdentifier('field', 1);
    if (/[-+.0-9]/.test(char)) return this.#lexNumber();
    if (isNameRune(runeAt(source, this.#offset).code)) return this.#lexIdentifier('identifier', 0);
    if (/[!-~]/.test(char)) return this.#take('sign', 1);
    return this.#fail('unexpected character');
  }

  #lexSpace(): true {
    let end = this.#offset;
    while (/[ \t\r\n]/.test(this.#source[end] ?? '')) end++;
    // The last space belongs to a trim marker.
    if (this.#source.startsWith(`-${this.#right}`, end)) end--;
    return this.#take('space', end - this.#offset);
  }

  #lexQuoted(quote: string): boolean {
    const kind = quote === '"' ? 'string' : 'character';
    for (let at = this.#offset + 1; at < this.#source.length && this.#source[at] !== '\n'; at++) {
      if (this.#source[at] === quote) return this.#take(kind, at + 1 - this.#offset);
      if (this.#source[at] === '\\' && this.#source[at + 1] !== '\n') at++;
    }
    return this.#fail(`${kind} without a closing ${quote}`);
  }

  #lexNumber(): boolean {
    NUMBER.lastIndex = this.#offset;
    let length = NUMBER.exec(this.#source)![0].length;
    if (/[-+]/.test(this.#source[this.#offset + length] ?? '')) {
      NUMBER.lastIndex = this.#offset + length;
      const imaginary = NUMBER.exec(this.#source)![0];
      length += imaginary.length;
      if (!imaginary.endsWith('i')) return this.#fail('invalid number');
    }
    const next = this.#offset + length;
    if (next < this.#source.length && isNameRune(runeAt(this.#source, next).code)) return this.#fail('invalid number');
    return this.#take('number', length);
  }

  /**
   * Reads an identifier after a prefix (`$` or `.`) of `prefixLength` characters. Fails if the next character is not a
   * valid terminator.
   */
  #lexIdentifier(kind: 'identifier' | 'field' | 'variable', prefixLength: number): boolean {
    const source = this.#source;
    let end = this.#offset + prefixLength;
    while (end < source.length) {
      const { code, width } = runeAt(source, end);
      if (!isNameRune(code)) break;
      end += width;
    }
    if (end < source.length && !/[ \t\r\n.,|:()]/.test(source[end]!) && !source.startsWith(this.#right, end)) {
      return this.#fail('unexpected character after an identifier', end);
    }
    const length = end - this.#offset;
    const word = source.slice(this.#offset, end);
    if (kind === 'field' && length === 1) return this.#take('dot', 1);
    if (kind !== 'identifier') return this.#take(kind, length);
    if (word === 'true' || word === 'false') return this.#take('bool', length);
    if (word === 'nil') return this.#take('nil', length);
    return this.#take(KEYWORDS.has(word) ? 'keyword' : 'identifier', length);
  }
}

/** Returns all tokens. The last one is `end of file` or `error`. */
export function lex(source: ByteString, delimiters: Delimiters = DEFAULT_DELIMITERS): LexerToken[] {
  return new Lexer(source, delimiters).run();
}

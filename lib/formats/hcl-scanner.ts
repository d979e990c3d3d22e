/** Splits HCL 1 into tokens and decodes its literals. */
import { FormatError } from './format-error.ts';

const PUNCTUATION = ['{', '}', '[', ']', '=', ','] as const;

type Lexeme =
  | { readonly kind: (typeof PUNCTUATION)[number] | 'end' }
  | { readonly kind: 'identifier' | 'string'; readonly value: string }
  /** A value that cannot be a key: a number, a boolean or a heredoc. */
  | { readonly kind: 'literal'; readonly value: string | number | boolean };
export type HclToken = Lexeme & { readonly offset: number };

const SPACE_OR_COMMENT = /[ \t\r\n]+|(?:#|\/\/)[^\n]*|\/\*.*?\*\//sy;
const IDENTIFIER = /[\p{L}_][\p{L}\p{Nd}_.-]*/uy;
const NUMBER = /(-?)(0x[\da-f]+|(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?)/iy;
const HEREDOC_START = /<<(-?)([\p{L}\p{Nd}_]+)\n/uy;
const LINE = /[^\n]*\n|[^\n]+/y;
const PLAIN_TEXT = /[^"\\$\n]+|\$(?!\{)/y;
const BYTE_ESCAPE = /\\(?:x([\da-fA-F]{2})|([0-3][0-7]{2}))/y;
const UNICODE_ESCAPE = /\\(?:u[\da-fA-F]{4}|U00(?:0[\da-fA-F]|10)[\da-fA-F]{4})/y;
const SIMPLE_ESCAPE = /\\([abfnrtv\\"])/y;
const CONTROL_ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
};

export class HclScanner {
  readonly #text: string;
  #offset = 0;

  constructor(text: string) {
    this.#text = text.replaceAll('\r\n', '\n');
  }

  next(): HclToken {
    while (this.#match(SPACE_OR_COMMENT));
    return { offset: this.#offset, ...this.#scanLexeme() };
  }

  error(reason: string, offset = this.#offset): FormatError {
    return new FormatError(reason, this.#text, offset);
  }

  #scanLexeme(): Lexeme {
    if (this.#offset === this.#text.length) return { kind: 'end' };
    const kind = PUNCTUATION.find((mark) => this.#skip(mark));
    if (kind !== undefined) return { kind };
    if (this.#skip('"')) return { kind: 'string', value: this.#scanString() };
    const word = this.#match(IDENTIFIER)?.[0];
    if (word === 'true' || word === 'false') return { kind: 'literal', value: word === 'true' };
    if (word !== undefined) return { kind: 'identifier', value: word };
    const value = this.#scanNumber() ?? this.#scanHeredoc();
    if (value !== undefined) return { kind: 'literal', value };
    if (this.#text.startsWith('/*', this.#offset)) throw this.error('unterminated comment');
    throw this.error(`unexpected ${JSON.stringify(String.fromCodePoint(this.#text.codePointAt(this.#offset)!))}`);
  }

  #scanNumber(): number | undefined {
    const match = this.#match(NUMBER);
    if (match === null) return undefined;
    const [literal, minus, digits = ''] = match;
    const value = Number(/^0\d+$/.test(digits) ? `0o${digits}` : digits);
    if (!Number.isFinite(value)) throw this.error(`invalid number ${literal}`, match.index);
    return minus ? -value : value;
  }

  #scanHeredoc(): string | undefined {
    const start = this.#match(HEREDOC_START);
    if (start === null) return undefined;
    const [, dash, marker = ''] = start;
    const lines: string[] = [];
    for (;;) {
      const line = this.#match(LINE)?.[0];
      if (line === undefined) throw this.error(`unterminated heredoc ${marker}`, start.index);
      if (line.trimStart().replace(/\n$/, '') === marker) {
        const indent = line.slice(0, line.indexOf(marker));
        return dash ? unindent(lines, indent) : lines.join('') + indent;
      }
      lines.push(line);
    }
  }

  #scanString(): string {
    const start = this.#offset - 1;
    let value = '';
    while (!this.#skip('"')) {
      const part = this.#match(PLAIN_TEXT)?.[0] ?? this.#scanEscape() ?? this.#scanInterpolation();
      if (part === undefined) throw this.error('unterminated string', start);
      value += part;
    }
    return value;
  }

  #scanEscape(): string | undefined {
    if (this.#text[this.#offset] !== '\\') return undefined;
    const simple = this.#match(SIMPLE_ESCAPE)?.[1];
    if (simple !== undefined) return CONTROL_ESCAPES[simple] ?? simple;
    const unicode = this.#match(UNICODE_ESCAPE)?.[0];
    if (unicode !== undefined) return String.fromCodePoint(Number(`0x${unicode.slice(2)}`));
    // As in Go, consecutive byte escapes form a UTF-8 sequence.
    const bytes: number[] = [];
    for (let byte = this.#match(BYTE_ESCAPE); byte !== null; byte = this.#match(BYTE_ESCAPE)) {
      bytes.push(Number(byte[1] === undefined ? `0o${byte[2]}` : `0x${byte[1]}`));
    }
    if (bytes.length === 0) throw this.error('invalid escape sequence');
    return new TextDecoder().decode(Uint8Array.from(bytes));
  }

  /** Consul does not evaluate interpolations. They are kept verbatim, and may contain quotes and line breaks. */
  #scanInterpolation(): string | undefined {
    const start = this.#offset;
    if (!this.#skip('${')) return undefined;
    for (let depth = 1; depth > 0; this.#offset++) {
      const character = this.#text[this.#offset];
      if (character === undefined) return undefined;
      if (character === '{') depth++;
      if (character === '}') depth--;
    }
    return this.#text.slice(start, this.#offset);
  }

  #skip(expected: string): boolean {
    if (!this.#text.startsWith(expected, this.#offset)) return false;
    this.#offset += expected.length;
    return true;
  }

  #match(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#offset;
    const match = pattern.exec(this.#text);
    if (match !== null) this.#offset = pattern.lastIndex;
    return match;
  }
}

/** HCL 1 strips the closing marker's indentation, but only if every line starts with it. */
function unindent(lines: readonly string[], indent: string): string {
  const width = lines.every((line) => line.startsWith(indent)) ? indent.length : 0;
  return lines.map((line) => line.slice(width)).join('');
}

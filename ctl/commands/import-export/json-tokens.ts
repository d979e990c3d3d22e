/**
 * Streaming JSON tokenizer that tracks each token's line and column for error messages. Accepts only strict JSON (RFC
 * 8259), with specific error messages for common extensions.
 */
import { CommandError, Exit } from '../../context/context.ts';
import { goQuote } from '../../input/go-text.ts';
import { NoText } from './text-source.ts';

export interface Place {
  line: number;
  column: number;
}

export interface Token extends Place {
  kind: 'string' | 'number' | 'word' | 'end' | '{' | '}' | '[' | ']' | ':' | ',';
  /** The decoded value for strings, or the source text for other tokens. */
  text: string;
}

/** Far larger than any value that a store accepts. */
const STRING_CHARACTERS_MAX = 256 * 1024 * 1024;

const MISTAKES: readonly [RegExp, string][] = [
  [/^\/[/*]|^#/, 'comments are not allowed in JSON'],
  [/^['`\u2018\u2019]/, 'strings must use double quotes (")'],
  [/^[\u201c\u201d\u201e\u00ab\u00bb]/, 'replace this curly quote with a straight quote (")'],
];

export class JsonTokens {
  readonly #file: string;
  readonly #pieces: AsyncIterator<string>;
  #text = '';
  #at = 0;
  #ended = false;
  #line = 1;
  /** Offset of the start of the current line. Negative if it has already been discarded from the buffer. */
  #lineStart = 0;

  constructor(file: string, pieces: AsyncIterable<string>) {
    this.#file = file;
    this.#pieces = pieces[Symbol.asyncIterator]();
  }

  async close(): Promise<void> {
    await this.#pieces.return?.();
  }

  async next(): Promise<Token> {
    while (!this.#skipSpace()) if (!(await this.#load())) return this.#token('end', 0);
    const character = this.#text[this.#at]!;
    if ('{}[]:,'.includes(character)) return this.#token(character as Token['kind'], 1);
    if (character === '"') return this.#string();
    let length = 0;
    do while (/[\w+.$-]/.test(this.#text[this.#at + length] ?? '')) length++;
    while (this.#at + length === this.#text.length && (await this.#load()));
    const word = this.#text.slice(this.#at, this.#at + length);
    if (/^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/.test(word)) return this.#token('number', length);
    if (/^[A-Za-z_$][\w$-]*$/.test(word)) return this.#token('word', length);
    if (this.#text.length < this.#at + 2) await this.#load();
    const rest = this.#text.slice(this.#at, this.#at + 2);
    const mistake = MISTAKES.find(([pattern]) => pattern.test(rest));
    throw this.wrong(this.#place(), mistake?.[1] ?? `unexpected ${goQuote(word || character)}`);
  }

  /** Creates an error for the given position in the file. */
  wrong({ line, column }: Place, what: string): CommandError {
    return new CommandError(`${this.#file}, line ${line}, column ${column}: ${what}`, Exit.INVALID_INPUT);
  }

  #place(): Place {
    return { line: this.#line, column: this.#at - this.#lineStart + 1 };
  }

  #token(kind: Token['kind'], length: number, text = this.#text.slice(this.#at, this.#at + length)): Token {
    const token = { kind, text, line: this.#line, column: this.#at - this.#lineStart + 1 };
    this.#at += length;
    return token;
  }

  /** Skips whitespace. Returns true if any buffered input remains. */
  #skipSpace(): boolean {
    for (; this.#at < this.#text.length; this.#at++) {
      const code = this.#text.charCodeAt(this.#at);
      if (code === 0x0a) {
        this.#line++;
        this.#lineStart = this.#at + 1;
        // Skip byte-order marks anywhere, since editors and `cat` can leave them mid-file.
      } else if (code !== 0x20 && code !== 0x09 && code !== 0x0d && code !== 0xfeff) return true;
    }
    return false;
  }

  /** Appends the next chunk to the unconsumed input. Returns false at the end of the file. */
  async #load(): Promise<boolean> {
    if (this.#ended) return false;
    try {
      const { value, done } = await this.#pieces.next();
      this.#ended = done === true;
      if (done === true) return false;
      this.#text = this.#text.slice(this.#at) + value;
      this.#lineStart -= this.#at;
      this.#at = 0;
      return true;
    } catch (error) {
      if (!(error instanceof NoText)) throw error;
      const lines = this.#text.slice(this.#at).split('\n');
      const place = this.#place();
      const column = lines.at(-1)!.length + (lines.length === 1 ? place.column : 1);
      throw this.wrong({ line: place.line + lines.length - 1, column }, `${error.message}: save the file as UTF-8`);
    }
  }

  async #string(): Promise<Token> {
    /** Number of characters already scanned without finding the closing quote. */
    let length = 1;
    for (;;) {
      const quote = this.#text.indexOf('"', this.#at + length);
      if (quote !== -1) {
        length = quote + 1 - this.#at;
        let slashes = 0;
        while (this.#text[quote - 1 - slashes] === '\\') slashes++;
        if (slashes % 2 === 0) return this.#token('string', length, this.#valueOf(length));
        continue;
      }
      const open = this.#text.indexOf('\n', this.#at + length) !== -1;
      length = this.#text.length - this.#at;
      if (open || length > STRING_CHARACTERS_MAX || !(await this.#load())) {
        throw this.wrong(this.#place(), 'unterminated string');
      }
    }
  }

  #valueOf(length: number): string {
    const raw = this.#text.slice(this.#at, this.#at + length);
    try {
      const value = JSON.parse(raw) as string;
      if (!/\p{Surrogate}/u.test(value)) return value;
      throw this.wrong(this.#place(), 'string contains an unpaired surrogate (\\ud800 to \\udfff)');
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      if (raw.includes('\n')) throw this.wrong(this.#place(), 'unterminated string');
      const wrong = /\p{Cc}|\\(?!["\\/bfnrt]|u[\dA-Fa-f]{4})/u.exec(raw.replace(/\\\\/g, '__'));
      const { line, column } = this.#place();
      const at = { line, column: column + (wrong?.index ?? 0) };
      const what =
        wrong?.[0] === '\\'
          ? 'backslashes in strings must be escaped as \\\\'
          : 'control characters in strings must be escaped as \\u00XX';
      throw this.wrong(at, what);
    }
  }
}

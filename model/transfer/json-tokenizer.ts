/**
 * Streaming JSON tokenizer that tracks each token's line and column for error messages. Accepts only strict JSON (RFC
 * 8259), with specific error messages for common extensions.
 */

export interface SourcePosition {
  line: number;
  column: number;
}

export interface JsonToken extends SourcePosition {
  kind: 'string' | 'number' | 'word' | 'end' | '{' | '}' | '[' | ']' | ':' | ',';
  /** The decoded value for strings, or the source text for other tokens. */
  text: string;
}

export interface JsonSource {
  /** Returns the next part of the text, or undefined at its end. `line` is for errors in the encoding. */
  read(line: number): Promise<string | undefined>;
  errorAt(position: SourcePosition, message: string): Error;
  /** Quotes unexpected text for an error message. */
  quote(text: string): string;
}

/** Far larger than any value that a store accepts. */
const STRING_CHARACTERS_MAX = 256 * 1024 * 1024;

const COMMON_ERRORS: readonly [RegExp, string][] = [
  [/^\/[/*]|^#/, 'comments are not allowed in JSON'],
  [/^['`\u2018\u2019]/, 'strings must use double quotes (")'],
  [/^[\u201c\u201d\u201e\u00ab\u00bb]/, 'replace this curly quote with a straight quote (")'],
];

export class JsonTokenizer {
  readonly #source: JsonSource;
  #text = '';
  #offset = 0;
  #done = false;
  #line = 1;
  /** Offset of the start of the current line. Negative if it has already been discarded from the buffer. */
  #lineStart = 0;

  constructor(source: JsonSource) {
    this.#source = source;
  }

  async next(): Promise<JsonToken> {
    while (!this.#skipWhitespace()) if (!(await this.#load())) return this.#consumeToken('end', 0);
    const character = this.#text.charAt(this.#offset);
    if ('{}[]:,'.includes(character)) return this.#consumeToken(character as JsonToken['kind'], 1);
    if (character === '"') return this.#readString();
    let length = 0;
    do while (/[\w+.$-]/.test(this.#text[this.#offset + length] ?? '')) length++;
    while (this.#offset + length === this.#text.length && (await this.#load()));
    const word = this.#text.slice(this.#offset, this.#offset + length);
    if (/^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/.test(word)) return this.#consumeToken('number', length);
    if (/^[A-Za-z_$][\w$-]*$/.test(word)) return this.#consumeToken('word', length);
    if (this.#text.length < this.#offset + 2) await this.#load();
    const rest = this.#text.slice(this.#offset, this.#offset + 2);
    const knownError = COMMON_ERRORS.find(([pattern]) => pattern.test(rest));
    throw this.errorAt(this.#getPosition(), knownError?.[1] ?? `unexpected ${this.#source.quote(word || character)}`);
  }

  /** Creates an error for the given position in the file. */
  errorAt(position: SourcePosition, message: string): Error {
    return this.#source.errorAt(position, message);
  }

  #getPosition(): SourcePosition {
    return { line: this.#line, column: this.#offset - this.#lineStart + 1 };
  }

  #consumeToken(
    kind: JsonToken['kind'],
    length: number,
    text = this.#text.slice(this.#offset, this.#offset + length),
  ): JsonToken {
    const token = { kind, text, line: this.#line, column: this.#offset - this.#lineStart + 1 };
    this.#offset += length;
    return token;
  }

  /** Skips whitespace. Returns true if any buffered input remains. */
  #skipWhitespace(): boolean {
    for (; this.#offset < this.#text.length; this.#offset++) {
      const code = this.#text.charCodeAt(this.#offset);
      if (code === 0x0a) {
        this.#line++;
        this.#lineStart = this.#offset + 1;
        // Skip byte-order marks anywhere, since editors and `cat` can leave them mid-file.
      } else if (code !== 0x20 && code !== 0x09 && code !== 0x0d && code !== 0xfeff) return true;
    }
    return false;
  }

  /** Appends the next chunk to the unconsumed input. Returns false at the end of the file. */
  async #load(): Promise<boolean> {
    if (this.#done) return false;
    const text = await this.#source.read(this.#line);
    this.#done = text === undefined;
    if (text === undefined) return false;
    this.#text = this.#text.slice(this.#offset) + text;
    this.#lineStart -= this.#offset;
    this.#offset = 0;
    return true;
  }

  async #readString(): Promise<JsonToken> {
    /** Number of characters already scanned without finding the closing quote. */
    let length = 1;
    for (;;) {
      const quote = this.#text.indexOf('"', this.#offset + length);
      if (quote !== -1) {
        length = quote + 1 - this.#offset;
        let backslashes = 0;
        while (this.#text[quote - 1 - backslashes] === '\\') backslashes++;
        if (backslashes % 2 === 0) return this.#consumeToken('string', length, this.#decodeString(length));
        continue;
      }
      const hasNewline = this.#text.indexOf('\n', this.#offset + length) !== -1;
      length = this.#text.length - this.#offset;
      if (hasNewline || length > STRING_CHARACTERS_MAX || !(await this.#load())) {
        throw this.errorAt(this.#getPosition(), 'unterminated string');
      }
    }
  }

  #decodeString(length: number): string {
    const raw = this.#text.slice(this.#offset, this.#offset + length);
    try {
      const value = JSON.parse(raw) as string;
      if (!/\p{Surrogate}/u.test(value)) return value;
      throw this.errorAt(this.#getPosition(), 'string contains an unpaired surrogate (\\ud800 to \\udfff)');
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      if (raw.includes('\n')) throw this.errorAt(this.#getPosition(), 'unterminated string');
      const invalid = /\p{Cc}|\\(?!["\\/bfnrt]|u[\dA-Fa-f]{4})/u.exec(raw.replace(/\\\\/g, '__'));
      const { line, column } = this.#getPosition();
      const at = { line, column: column + (invalid?.index ?? 0) };
      const message =
        invalid?.[0] === '\\'
          ? 'backslashes in strings must be escaped as \\\\'
          : 'control characters in strings must be escaped as \\u00XX';
      throw this.errorAt(at, message);
    }
  }
}

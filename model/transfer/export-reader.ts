/**
 * Reads an export file entry by entry. Errors include the line and column because users edit these files by hand. See
 * docs/reference/rosterctl-rules.md for the format.
 */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import { type JsonSource, type JsonToken, JsonTokenizer, type SourcePosition } from './json-tokenizer.ts';

export const EXPORT_VERSION = 1;
/** Marks a key that is not valid UTF-8 or that itself starts with this marker. */
export const BASE64_KEY_PREFIX = 'base64:';

const ENTRIES_PER_BATCH = 500;

/** `V` is the caller's representation of bytes. */
export interface ExportSource<V> extends JsonSource {
  encodeText(text: string): V;
  decodeBase64(text: string): V | undefined;
  toByteText(bytes: V): ByteText;
  close?(): Promise<void>;
}

export interface ExportedKey<V> {
  key: ByteText;
  value: V;
  lease: bigint | undefined;
  /** TTL of the lease in seconds, if given. */
  ttl: number;
  place: SourcePosition;
}

/** Streams the entries of a file in batches. Throws the source's error for any invalid input. */
export class ExportReader<V> {
  readonly #source: ExportSource<V>;
  readonly #tokens: JsonTokenizer;
  /** Available once all entries have been read. Undefined if the file declares no prefix. */
  prefix: ByteText | undefined;

  constructor(source: ExportSource<V>) {
    this.#source = source;
    this.#tokens = new JsonTokenizer(source);
  }

  errorAt(position: SourcePosition, message: string): Error {
    return this.#tokens.errorAt(position, message);
  }

  async *entries(): AsyncGenerator<ExportedKey<V>[], void> {
    const seen = new Set<string>();
    try {
      const start = await this.#expect('{', 'expected { at the start of the file');
      for await (const field of this.#readFieldNames()) {
        if (seen.has(field.text)) throw this.errorAt(field, `duplicate field "${field.text}"`);
        seen.add(field.text);
        if (field.text === 'keys') {
          await this.#expect('{', '"keys" must be an object');
          yield* this.#readKeys();
        } else if (field.text === 'prefix') {
          this.prefix = this.#decodeKey(await this.#expect('string', '"prefix" must be a string'));
        } else if (field.text === 'rosterExport') {
          const version = await this.#tokens.next();
          if (version.text !== String(EXPORT_VERSION)) {
            throw this.errorAt(version, `unsupported format version ${version.text}; expected ${EXPORT_VERSION}`);
          }
        } else throw this.errorAt(field, `unknown field "${field.text}"; keys belong inside "keys": { }`);
      }
      if (!seen.has('keys')) throw this.errorAt(start, 'missing field "keys"');
      await this.#expect('end', 'expected the file to end after the closing }');
    } finally {
      await this.#source.close?.();
    }
  }

  async *#readKeys(): AsyncGenerator<ExportedKey<V>[], void> {
    let entries: ExportedKey<V>[] = [];
    for await (const name of this.#readFieldNames()) {
      const key = this.#decodeKey(name);
      if (key === '') throw this.errorAt(name, 'keys must not be empty');
      const { line, column } = name;
      entries.push({ key, ...(await this.#readValue(await this.#tokens.next())), place: { line, column } });
      if (entries.length < ENTRIES_PER_BATCH) continue;
      yield entries;
      entries = [];
    }
    yield entries;
  }

  #decodeKey(token: JsonToken): ByteText {
    if (!token.text.startsWith(BASE64_KEY_PREFIX)) return encodeUtf8(token.text);
    return this.#source.toByteText(this.#decodeBase64(token, token.text.slice(BASE64_KEY_PREFIX.length)));
  }

  async #readValue(token: JsonToken): Promise<Pick<ExportedKey<V>, 'value' | 'lease' | 'ttl'>> {
    if (token.kind === 'string') return { value: this.#source.encodeText(token.text), lease: undefined, ttl: 0 };
    if (token.kind !== '{') {
      const hint = token.kind === 'number' || token.kind === 'word' ? `; use "${token.text}"` : '';
      throw this.errorAt(token, `values must be strings${hint}`);
    }
    let value: V | undefined;
    let lease: bigint | undefined;
    let ttl = 0;
    for await (const field of this.#readFieldNames()) {
      if (['value', 'lines', 'base64'].includes(field.text)) {
        if (value !== undefined) throw this.errorAt(field, 'only one of "value", "lines" and "base64" is allowed');
        value = await this.#readContent(field.text);
      } else if (field.text === 'lease') {
        const token = await this.#expect('string', '"lease" must be a hexadecimal string');
        const id = /^[\dA-Fa-f]{1,16}$/.test(token.text) ? BigInt.asIntN(64, BigInt(`0x${token.text}`)) : 0n;
        if (id === 0n) throw this.errorAt(token, '"lease" must be a nonzero hexadecimal ID');
        lease = id;
      } else if (field.text === 'ttl') {
        const token = await this.#expect('number', '"ttl" must be a number of seconds');
        if (!/^[1-9]\d{0,17}$/.test(token.text)) throw this.errorAt(token, '"ttl" must be a positive integer');
        ttl = Number(token.text);
      } else throw this.errorAt(field, `unknown field "${field.text}"; expected value, lines, base64, lease or ttl`);
    }
    if (value === undefined) throw this.errorAt(token, 'missing "value", "lines" or "base64"');
    if ((lease === undefined) !== (ttl === 0)) throw this.errorAt(token, '"lease" and "ttl" must be set together');
    return { value, lease, ttl };
  }

  async #readContent(form: string): Promise<V> {
    if (form !== 'lines') {
      const token = await this.#expect('string', `"${form}" must be a string`);
      return form === 'value' ? this.#source.encodeText(token.text) : this.#decodeBase64(token, token.text);
    }
    await this.#expect('[', '"lines" must be a list of strings');
    const lines: string[] = [];
    for (
      let token = await this.#tokens.next();
      token.kind !== ']' || lines.length > 0;
      token = await this.#tokens.next()
    ) {
      if (token.kind !== 'string')
        throw this.errorAt(token, '"lines" must contain only strings, with no trailing comma');
      lines.push(token.text);
      const next = await this.#tokens.next();
      if (next.kind === ']') break;
      if (next.kind !== ',') throw this.errorAt(next, 'missing comma before this line');
    }
    return this.#source.encodeText(lines.join('\n'));
  }

  #decodeBase64(position: SourcePosition, text: string): V {
    const bytes = this.#source.decodeBase64(text);
    if (bytes === undefined) throw this.errorAt(position, 'invalid base64');
    return bytes;
  }

  /** Yields an object's field names until the closing brace. The caller must consume each value. */
  async *#readFieldNames(): AsyncGenerator<JsonToken, void> {
    let token = await this.#tokens.next();
    if (token.kind === '}') return;
    for (;;) {
      if (token.kind === '}') throw this.errorAt(token, 'trailing comma before } is not allowed');
      if (token.kind !== 'string')
        throw this.errorAt(token, `expected a name in double quotes, found ${describeToken(token)}`);
      await this.#expect(':', 'expected : after the name');
      yield token;
      const next = await this.#tokens.next();
      if (next.kind === '}') return;
      if (next.kind !== ',') throw this.errorAt(next, `expected , or }, found ${describeToken(next)}`);
      token = await this.#tokens.next();
    }
  }

  async #expect(kind: JsonToken['kind'], message: string): Promise<JsonToken> {
    const token = await this.#tokens.next();
    if (token.kind === kind) return token;
    throw this.errorAt(token, `${message}; found ${describeToken(token)}`);
  }
}

const describeToken = ({ kind, text }: JsonToken): string =>
  kind === 'end' ? 'the end of the file' : kind === 'string' ? `"${text.slice(0, 40)}"` : text;

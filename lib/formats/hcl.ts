/**
 * Parses HCL 1, the format of Consul's configuration files. The maintained parsers on npm implement HCL 2, which rejects
 * quoted attribute names, repeated attributes and commas between attributes.
 */
import { DEPTH_MAX, isTooDeep, TOO_DEEP_MESSAGE } from './depth.ts';
import { FormatError } from './format-error.ts';
import { HclScanner, type HclToken } from './hcl-scanner.ts';
import { parseJson } from './json.ts';

type HclObject = Record<string, unknown>;

/**
 * Block labels become nested objects. If a key is repeated, its blocks, objects and lists are concatenated into one
 * array; for scalars, the last one wins. Throws {@link FormatError}.
 */
export function parseHcl(text: string): HclObject {
  // JSON is valid HCL 1.
  if (text.trimStart().startsWith('{')) return parseJson(text) as HclObject;
  const file = new Parser(text).parseBody('end', 1);
  // Repeated blocks become arrays, which add nesting levels that the parser does not count.
  if (isTooDeep(file)) throw new FormatError(TOO_DEEP_MESSAGE, text);
  return file;
}

class Parser {
  readonly #scanner: HclScanner;
  #token: HclToken;

  constructor(text: string) {
    this.#scanner = new HclScanner(text);
    this.#token = this.#scanner.next();
  }

  parseBody(closer: '}' | 'end', depth: number): HclObject {
    this.#checkDepth(depth);
    const entries = new Map<string, unknown>();
    while (!this.#accept(closer)) {
      const { offset } = this.#token;
      const key = this.#parseKey(closer === 'end' ? 'a key' : 'a key or "}"');
      const value = this.#accept('=') ? this.#parseValue(depth + 1) : this.#parseBlock(depth + 1, '"=" or "{"');
      const previous = entries.get(key);
      if (previous !== undefined && typeof previous !== typeof value) {
        throw this.#scanner.error(`${JSON.stringify(key)} is repeated with a different type`, offset);
      }
      entries.set(key, typeof previous === 'object' ? append(previous, value) : value);
      this.#accept(',');
    }
    // Unlike assignment, this makes `__proto__` an ordinary key.
    return Object.fromEntries(entries);
  }

  #parseBlock(depth: number, expected: string): HclObject {
    this.#checkDepth(depth);
    if (this.#accept('{')) return this.parseBody('}', depth);
    return { [this.#parseKey(expected)]: this.#parseBlock(depth + 1, '"{" after the block label') };
  }

  #parseKey(expected: string): string {
    const token = this.#token;
    if (token.kind !== 'identifier' && token.kind !== 'string') throw this.#syntaxError(expected);
    this.#accept(token.kind);
    return token.value;
  }

  #parseValue(depth: number): unknown {
    if (this.#accept('{')) return this.parseBody('}', depth);
    if (this.#accept('[')) return this.#parseList(depth);
    const token = this.#token;
    if (token.kind === 'identifier') throw this.#syntaxError('a value (strings need double quotes)');
    if (token.kind !== 'string' && token.kind !== 'literal') throw this.#syntaxError('a value');
    this.#accept(token.kind);
    return token.value;
  }

  #parseList(depth: number): unknown[] {
    this.#checkDepth(depth);
    const items: unknown[] = [];
    while (!this.#accept(']')) {
      if (this.#accept(',')) continue;
      items.push(this.#parseValue(depth + 1));
      if (this.#token.kind !== ',' && this.#token.kind !== ']') throw this.#syntaxError('"," or "]"');
    }
    return items;
  }

  #accept(kind: HclToken['kind']): boolean {
    if (this.#token.kind !== kind) return false;
    this.#token = this.#scanner.next();
    return true;
  }

  #checkDepth(depth: number): void {
    if (depth > DEPTH_MAX) throw this.#scanner.error(TOO_DEEP_MESSAGE, this.#token.offset);
  }

  #syntaxError(expected: string): FormatError {
    return this.#scanner.error(`expected ${expected}`, this.#token.offset);
  }
}

/** Appends in place, so that many repeated blocks take linear time. */
function append(previous: unknown, value: unknown): unknown[] {
  const items: unknown[] = Array.isArray(previous) ? previous : [previous];
  for (const item of [value].flat()) items.push(item);
  return items;
}

/**
 * Parses HCL 1, the format of Consul's configuration files. The maintained parsers on npm implement HCL 2, which rejects
 * quoted attribute names, repeated attributes and commas between attributes.
 */
import { DEPTH_MAX, isTooDeep, TOO_DEEP } from './depth.ts';
import { FormatError } from './format-error.ts';
import { HclScanner, type Token } from './hcl-scanner.ts';
import { parseJson } from './json.ts';

type HclObject = Record<string, unknown>;

/**
 * Block labels become nested objects. If a key is repeated, its blocks, objects and lists are concatenated into one
 * array; for scalars, the last one wins. Throws {@link FormatError}.
 */
export function parseHcl(text: string): HclObject {
  // JSON is valid HCL 1.
  if (text.trimStart().startsWith('{')) return parseJson(text) as HclObject;
  const file = new Parser(text).body('end', 1);
  // Repeated blocks become arrays, which add nesting levels that the parser does not count.
  if (isTooDeep(file)) throw new FormatError(TOO_DEEP, text);
  return file;
}

class Parser {
  readonly #scanner: HclScanner;
  #token: Token;

  constructor(text: string) {
    this.#scanner = new HclScanner(text);
    this.#token = this.#scanner.next();
  }

  body(closer: '}' | 'end', depth: number): HclObject {
    this.#checkDepth(depth);
    const entries = new Map<string, unknown>();
    while (!this.#accept(closer)) {
      const { offset } = this.#token;
      const key = this.#key(closer === 'end' ? 'a key' : 'a key or "}"');
      const value = this.#accept('=') ? this.#value(depth + 1) : this.#block(depth + 1, '"=" or "{"');
      const earlier = entries.get(key);
      if (earlier !== undefined && typeof earlier !== typeof value) {
        throw this.#scanner.error(`${JSON.stringify(key)} is repeated with a different type`, offset);
      }
      entries.set(key, typeof earlier === 'object' ? append(earlier, value) : value);
      this.#accept(',');
    }
    // Unlike assignment, this makes `__proto__` an ordinary key.
    return Object.fromEntries(entries);
  }

  #block(depth: number, expected: string): HclObject {
    this.#checkDepth(depth);
    if (this.#accept('{')) return this.body('}', depth);
    return { [this.#key(expected)]: this.#block(depth + 1, '"{" after the block label') };
  }

  #key(expected: string): string {
    const token = this.#token;
    if (token.kind !== 'identifier' && token.kind !== 'string') throw this.#expected(expected);
    this.#accept(token.kind);
    return token.value;
  }

  #value(depth: number): unknown {
    if (this.#accept('{')) return this.body('}', depth);
    if (this.#accept('[')) return this.#list(depth);
    const token = this.#token;
    if (token.kind === 'identifier') throw this.#expected('a value (strings need double quotes)');
    if (token.kind !== 'string' && token.kind !== 'literal') throw this.#expected('a value');
    this.#accept(token.kind);
    return token.value;
  }

  #list(depth: number): unknown[] {
    this.#checkDepth(depth);
    const items: unknown[] = [];
    while (!this.#accept(']')) {
      if (this.#accept(',')) continue;
      items.push(this.#value(depth + 1));
      if (this.#token.kind !== ',' && this.#token.kind !== ']') throw this.#expected('"," or "]"');
    }
    return items;
  }

  #accept(kind: Token['kind']): boolean {
    if (this.#token.kind !== kind) return false;
    this.#token = this.#scanner.next();
    return true;
  }

  #checkDepth(depth: number): void {
    if (depth > DEPTH_MAX) throw this.#scanner.error(TOO_DEEP, this.#token.offset);
  }

  #expected(what: string): FormatError {
    return this.#scanner.error(`expected ${what}`, this.#token.offset);
  }
}

/** Appends in place, so that many repeated blocks take linear time. */
function append(earlier: unknown, value: unknown): unknown[] {
  const items: unknown[] = Array.isArray(earlier) ? earlier : [earlier];
  for (const item of [value].flat()) items.push(item);
  return items;
}

/** Parses a JSON Schema. Rejects schemas that would silently enforce less than their author expects. */
import { findSimilarNames } from '../../../core/util/similar-names.ts';
import { FormatError } from '../format-error.ts';
import { isObject, parseJson } from '../json.ts';
import { type KeySyntax, SecretMatcher } from './key-syntax.ts';
import {
  ANNOTATIONS,
  findKeywordSpec,
  KEYWORD_SPECS,
  type Keywords,
  type Rules,
  UNSUPPORTED_KEYWORDS,
} from './keywords.ts';
import { decodeLenient } from './utf8.ts';

/** Maximum length of a chain of schemas that apply to the same value via `$ref`, `allOf` and similar keywords. */
const SCHEMA_CHAIN_LENGTH_MAX = 20;

/** The message includes the location in the schema. */
export class SchemaError extends Error {
  override name = 'SchemaError';
}

export class Schema {
  readonly root: Keywords;
  readonly syntax: KeySyntax;
  readonly secrets: SecretMatcher;
  readonly #patterns = new Map<string, RegExp>();
  readonly #refTargets = new Map<string, Rules>();
  /** Maps each subschema to its JSON Pointer. */
  readonly #pointers = new Map<Keywords, string>();

  /** Throws {@link SchemaError}. */
  static parse(text: string, syntax: KeySyntax): Schema {
    try {
      return new Schema(parseJson(text.replace(/^\ufeff/, '')), syntax);
    } catch (error) {
      throw error instanceof FormatError ? new SchemaError(`invalid JSON: ${error.message}`) : error;
    }
  }

  /** Throws {@link SchemaError}. */
  constructor(data: unknown, syntax: KeySyntax) {
    if (!isObject(data)) throw new SchemaError('a schema must be an object, such as {"properties": {...}}');
    this.root = data;
    this.syntax = syntax;
    this.secrets = new SecretMatcher(syntax);
    this.#read(data, '#');
    // The loop also visits the schemas that it adds. Recursion could overflow the stack on a long chain.
    for (const [{ $ref }, pointer] of this.#pointers) if ($ref !== undefined) this.#linkRef($ref, pointer);
    const heights = new Map<Keywords, number>();
    for (const rules of this.#pointers.keys()) this.#measureChain(rules, heights, 0);
  }

  pattern(source: string): RegExp {
    return this.#patterns.get(source)!;
  }

  target($ref: string): Rules {
    return this.#refTargets.get($ref)!;
  }

  #read(rules: unknown, pointer: string): void {
    if (typeof rules === 'boolean') return;
    if (!isObject(rules)) throw new SchemaError(`${pointer} must be a schema, such as {"type": "string"}`);
    if (this.#pointers.has(rules)) return;
    this.#pointers.set(rules, pointer);
    for (const [keyword, value] of Object.entries(rules)) {
      const keywordPointer = `${pointer}/${keyword}`;
      const spec = findKeywordSpec(keyword);
      if (spec === undefined) checkUnknownKeyword(keyword, keywordPointer);
      else if (!spec.has(value)) throw new SchemaError(`${keywordPointer} must be ${spec.text}`);
      else for (const [rest, inner] of spec.inner?.(value as never) ?? []) this.#read(inner, keywordPointer + rest);
    }
    const { pattern, patternProperties = {} } = rules as Keywords;
    if (pattern !== undefined) this.#compile(pattern, `${pointer}/pattern`);
    for (const source of Object.keys(patternProperties)) this.#compile(source, `${pointer}/patternProperties`);
  }

  #compile(source: string, pointer: string): void {
    // The spec calls for Unicode mode, but that forbids common escapes such as `\_`.
    const pattern = tryCompile(source, 'u') ?? tryCompile(source, '');
    if (pattern === undefined)
      throw new SchemaError(`${pointer}: ${source} is not a valid JavaScript regular expression`);
    this.#patterns.set(source, pattern);
  }

  #linkRef($ref: string, pointer: string): void {
    if (!/^#(?:\/|$)/.test($ref)) {
      throw new SchemaError(`${pointer}/$ref must refer to a location in this schema, such as #/$defs/NAME`);
    }
    const target = resolvePointer(this.root, $ref);
    if (target === undefined) throw new SchemaError(`${pointer}/$ref: ${$ref} is not defined in the schema`);
    this.#read(target, $ref);
    this.#refTargets.set($ref, target as Rules);
  }

  /**
   * Returns the length of the longest chain of schemas that apply to the same value. A cycle would make validation loop
   * forever.
   */
  #measureChain(rules: Rules | undefined, heights: Map<Keywords, number>, depth: number): number {
    if (typeof rules !== 'object') return 0;
    let height = heights.get(rules);
    if (depth + (height ?? 0) > SCHEMA_CHAIN_LENGTH_MAX) {
      throw new SchemaError(
        `${this.#pointers.get(rules)!} has a circular reference or a chain of more than ${SCHEMA_CHAIN_LENGTH_MAX} references`,
      );
    }
    if (height !== undefined) return height;
    const { $ref, allOf = [], anyOf = [], oneOf = [], dependentSchemas, dependencies } = rules;
    const dependent = Object.values({ ...dependentSchemas, ...dependencies }).filter(isObject);
    const others = [...allOf, ...anyOf, ...oneOf, ...dependent, rules.not, rules.if, rules.then, rules.else];
    if ($ref !== undefined) others.push(this.target($ref));
    height = 0;
    for (const other of others) height = Math.max(height, this.#measureChain(other, heights, depth + 1));
    heights.set(rules, height + 1);
    return height + 1;
  }
}

function checkUnknownKeyword(keyword: string, pointer: string): void {
  if (UNSUPPORTED_KEYWORDS.includes(keyword)) throw new SchemaError(`${pointer}: this keyword is not supported`);
  if (ANNOTATIONS.includes(keyword) || keyword.startsWith('x-')) return;
  const [suggestion] = findSimilarNames(keyword, Object.keys(KEYWORD_SPECS));
  if (suggestion === undefined) return;
  throw new SchemaError(
    `${pointer} is not a known keyword: did you mean ${suggestion}? Custom keywords must start with x-`,
  );
}

function tryCompile(source: string, flags: string): RegExp | undefined {
  try {
    return new RegExp(source, flags);
  } catch {
    return undefined;
  }
}

/** Unlike `decodeURIComponent`, tolerates a percent sign that does not start an escape. */
function percentDecode(text: string): string {
  const toByte = (_: string, hex: string) => String.fromCharCode(Number.parseInt(hex, 16));
  return text.replace(/(?:%[\da-f]{2})+/gi, (escapes) => decodeLenient(escapes.replace(/%(..)/g, toByte)));
}

/** Resolves a JSON Pointer in URL fragment form. */
function resolvePointer(root: unknown, pointer: string): unknown {
  let found = root;
  for (const step of percentDecode(pointer).split('/').slice(1)) {
    const name = step.replaceAll('~1', '/').replaceAll('~0', '~');
    if (typeof found !== 'object' || found === null || !Object.hasOwn(found, name)) return undefined;
    found = (found as Record<string, unknown>)[name];
  }
  return found;
}

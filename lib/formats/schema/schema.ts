/** Parses a JSON Schema. Rejects schemas that would silently enforce less than their author expects. */
import { similarNames } from '../../../core/util/similar-names.ts';
import { FormatError } from '../format-error.ts';
import { isObject, parseJson } from '../json.ts';
import { type KeySyntax, Secrets } from './key-syntax.ts';
import { ANNOTATIONS, FORMS, formOf, type Keywords, type Rules, UNSUPPORTED } from './keywords.ts';
import { decodeLenient } from './utf8.ts';

/** Maximum length of a chain of schemas that apply to the same value via `$ref`, `allOf` and similar keywords. */
const CHAIN_MAX = 20;

/** The message includes the location in the schema. */
export class SchemaError extends Error {
  override name = 'SchemaError';
}

export class Schema {
  readonly root: Keywords;
  readonly syntax: KeySyntax;
  readonly secrets: Secrets;
  readonly #patterns = new Map<string, RegExp>();
  readonly #targets = new Map<string, Rules>();
  /** Maps each subschema to its JSON Pointer. */
  readonly #places = new Map<Keywords, string>();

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
    this.secrets = new Secrets(syntax);
    this.#read(data, '#');
    // The loop also visits the schemas that it adds. Recursion could overflow the stack on a long chain.
    for (const [{ $ref }, place] of this.#places) if ($ref !== undefined) this.#link($ref, place);
    const heights = new Map<Keywords, number>();
    for (const rules of this.#places.keys()) this.#measure(rules, heights, 0);
  }

  pattern(source: string): RegExp {
    return this.#patterns.get(source)!;
  }

  target($ref: string): Rules {
    return this.#targets.get($ref)!;
  }

  #read(rules: unknown, place: string): void {
    if (typeof rules === 'boolean') return;
    if (!isObject(rules)) throw new SchemaError(`${place} must be a schema, such as {"type": "string"}`);
    if (this.#places.has(rules)) return;
    this.#places.set(rules, place);
    for (const [keyword, value] of Object.entries(rules)) {
      const at = `${place}/${keyword}`;
      const form = formOf(keyword);
      if (form === undefined) refuseMistyped(keyword, at);
      else if (!form.has(value)) throw new SchemaError(`${at} must be ${form.text}`);
      else for (const [rest, inner] of form.inner?.(value as never) ?? []) this.#read(inner, at + rest);
    }
    const { pattern, patternProperties = {} } = rules as Keywords;
    if (pattern !== undefined) this.#compile(pattern, `${place}/pattern`);
    for (const source of Object.keys(patternProperties)) this.#compile(source, `${place}/patternProperties`);
  }

  #compile(source: string, place: string): void {
    // The spec calls for Unicode mode, but that forbids common escapes such as `\_`.
    const pattern = compiled(source, 'u') ?? compiled(source, '');
    if (pattern === undefined)
      throw new SchemaError(`${place}: ${source} is not a valid JavaScript regular expression`);
    this.#patterns.set(source, pattern);
  }

  #link($ref: string, place: string): void {
    if (!/^#(?:\/|$)/.test($ref)) {
      throw new SchemaError(`${place}/$ref must refer to a location in this schema, such as #/$defs/NAME`);
    }
    const target = pointedAt(this.root, $ref);
    if (target === undefined) throw new SchemaError(`${place}/$ref: ${$ref} is not defined in the schema`);
    this.#read(target, $ref);
    this.#targets.set($ref, target as Rules);
  }

  /**
   * Returns the length of the longest chain of schemas that apply to the same value. A cycle would make validation loop
   * forever.
   */
  #measure(rules: Rules | undefined, heights: Map<Keywords, number>, above: number): number {
    if (typeof rules !== 'object') return 0;
    let height = heights.get(rules);
    if (above + (height ?? 0) > CHAIN_MAX) {
      throw new SchemaError(
        `${this.#places.get(rules)!} has a circular reference or a chain of more than ${CHAIN_MAX} references`,
      );
    }
    if (height !== undefined) return height;
    const { $ref, allOf = [], anyOf = [], oneOf = [], dependentSchemas, dependencies } = rules;
    const dependent = Object.values({ ...dependentSchemas, ...dependencies }).filter(isObject);
    const others = [...allOf, ...anyOf, ...oneOf, ...dependent, rules.not, rules.if, rules.then, rules.else];
    if ($ref !== undefined) others.push(this.target($ref));
    height = 0;
    for (const other of others) height = Math.max(height, this.#measure(other, heights, above + 1));
    heights.set(rules, height + 1);
    return height + 1;
  }
}

function refuseMistyped(keyword: string, place: string): void {
  if (UNSUPPORTED.includes(keyword)) throw new SchemaError(`${place}: this keyword is not supported`);
  if (ANNOTATIONS.includes(keyword) || keyword.startsWith('x-')) return;
  const [meant] = similarNames(keyword, Object.keys(FORMS));
  if (meant === undefined) return;
  throw new SchemaError(`${place} is not a known keyword: did you mean ${meant}? Custom keywords must start with x-`);
}

function compiled(source: string, flags: string): RegExp | undefined {
  try {
    return new RegExp(source, flags);
  } catch {
    return undefined;
  }
}

/** Unlike `decodeURIComponent`, tolerates a percent sign that does not start an escape. */
function percentDecoded(text: string): string {
  const toByte = (_: string, hex: string) => String.fromCharCode(Number.parseInt(hex, 16));
  return text.replace(/(?:%[\da-f]{2})+/gi, (escapes) => decodeLenient(escapes.replace(/%(..)/g, toByte)));
}

/** Resolves a JSON Pointer in URL fragment form. */
function pointedAt(root: unknown, pointer: string): unknown {
  let found = root;
  for (const step of percentDecoded(pointer).split('/').slice(1)) {
    const name = step.replaceAll('~1', '/').replaceAll('~0', '~');
    if (typeof found !== 'object' || found === null || !Object.hasOwn(found, name)) return undefined;
    found = (found as Record<string, unknown>)[name];
  }
  return found;
}

/** Reads the bytes of a value as the types that its schema asks for. */

import { FormatError } from '../format-error.ts';
import { formatOf } from '../format-of.ts';
import { parseJson } from '../json.ts';
import { parseYaml } from '../yaml.ts';
import type { Marker } from './key-syntax.ts';
import { formOf, type Keywords, type Rules, type Type } from './keywords.ts';
import type { Schema } from './schema.ts';
import { type ByteString, decodeStrict } from './utf8.ts';

/** A value of the store, which has no type yet. */
export interface StoredValue {
  /** The last part of its key. */
  readonly name: string;
  readonly bytes: ByteString;
  readonly marker?: Marker | undefined;
  /** Other keys may hold the content of a marked list or map. */
  readonly isPartial?: boolean;
}

export const TYPE_WORDS: Readonly<Record<Type, string>> = {
  null: 'null',
  boolean: 'true or false',
  integer: 'an integer',
  number: 'a number',
  array: 'a list',
  object: 'an object',
  string: 'a string',
};

export function typeOf(value: unknown): Type {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'array';
  return Number.isInteger(value) ? 'integer' : (typeof value as Type);
}

export function declaredTypes({ type, nullable }: Keywords): Type[] | undefined {
  return type === undefined ? undefined : [type, nullable === true ? (['null'] as const) : []].flat();
}

/** The types that `rules` name. Without `type`, the other keywords tell: `maximum` asks for a number. */
export function wantedTypes(schema: Schema, rules: Rules | undefined): Type[] {
  if (typeof rules !== 'object') return [];
  if (rules.type !== undefined) return declaredTypes(rules)!;
  if (rules.const !== undefined) return [typeOf(rules.const)];
  if (rules.enum !== undefined) return rules.enum.map(typeOf);
  const { $ref, allOf = [], anyOf = [], oneOf = [] } = rules;
  const others = [...($ref === undefined ? [] : [schema.target($ref)]), ...allOf, ...anyOf, ...oneOf];
  const named = others.flatMap((other) => wantedTypes(schema, other));
  return [...new Set(named.length > 0 ? named : Object.keys(rules).flatMap((keyword) => formOf(keyword)?.of ?? []))];
}

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
/** The words of zod's `stringbool`. */
const TRUE = /^(?:true|1|yes|on|y|enabled)$/i;
const FALSE = /^(?:false|0|no|off|n|disabled)$/i;

/** The value that `text` stands for; undefined if it is not of `type`. Throws {@link FormatError} for documents. */
function readAs(schema: Schema, type: Type, text: string, name: string): unknown {
  switch (type) {
    case 'string':
      return text;
    case 'null':
      return text === 'null' ? null : undefined;
    case 'boolean':
      return TRUE.test(text) ? true : FALSE.test(text) ? false : undefined;
    case 'integer':
      return /^[+-]?\d+$/.test(text) ? finite(text) : undefined;
    case 'number':
      return DECIMAL.test(text) ? finite(text) : undefined;
    default: {
      const data = readDocument(schema, text, name);
      return typeOf(data) === type ? data : undefined;
    }
  }
}

const finite = (text: string): number | undefined => (Number.isFinite(Number(text)) ? Number(text) : undefined);

function readDocument(schema: Schema, text: string, name: string): unknown {
  if (formatOf(name) === 'yaml') return [...parseYaml(text, { merge: true })][0]?.data;
  return parseJson(schema.secrets.quote(text).replace(/^\ufeff/, ''));
}

/** Returns `text` itself if it may be a string, has none of the types, or is an integer that JSON readers would round. */
export function readTyped(schema: Schema, types: ReadonlySet<Type>, text: string): unknown {
  if (types.has('string') || (/^[+-]?\d+$/.test(text) && !Number.isSafeInteger(Number(text)))) return text;
  for (const type of ['integer', 'number', 'boolean', 'null', 'array', 'object'] as const) {
    try {
      const value = types.has(type) ? readAs(schema, type, text, '') : undefined;
      if (value !== undefined) return value;
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
    }
  }
  return text;
}

/** The documents after the first, if the value is valid YAML under a name that says so. */
export function readLaterDocuments({ name, bytes }: StoredValue): unknown[] {
  if (formatOf(name) !== 'yaml' || !/\n(?:---|\.\.\.)/.test(bytes)) return [];
  return Array.from(parseYaml(decodeStrict(bytes) ?? '', { merge: true }), ({ data }) => data)
    .slice(1)
    .filter((data) => data !== null);
}

/** The value as one of its types, or in words what it would have to be. */
export type Reading = { readonly value: unknown } | { readonly expected: string };

export function readingOf(schema: Schema, type: Type, { name, bytes }: StoredValue): Reading {
  const text = decodeStrict(bytes);
  if (text === undefined) return { expected: 'a UTF-8 string' };
  const words = TYPE_WORDS[type];
  try {
    const value = readAs(schema, type, text, name);
    if (value !== undefined) return { value };
    const isPadded = type !== 'array' && type !== 'object' && readAs(schema, type, text.trim(), name) !== undefined;
    return { expected: isPadded ? `${words} without surrounding whitespace or a trailing newline` : words };
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    // The parser's message may quote the value.
    const format = formatOf(name) === 'yaml' ? 'YAML' : 'JSON';
    return { expected: `${words} in ${format} (syntax error on line ${error.line})` };
  }
}

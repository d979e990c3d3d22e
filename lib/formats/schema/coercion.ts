/** Parses a stored value as the types that its schema expects. */

import { detectFormat } from '../detect-format.ts';
import { FormatError } from '../format-error.ts';
import { parseJson } from '../json.ts';
import { parseYaml } from '../yaml.ts';
import type { TypeMarker } from './key-syntax.ts';
import { findKeywordSpec, type Keywords, type Rules, type Type } from './keywords.ts';
import type { Schema } from './schema.ts';
import { decodeStrict, type Latin1Bytes } from './utf8.ts';

/** A raw, untyped value from the store. */
export interface UntypedValue {
  /** The last segment of the key. */
  readonly name: string;
  readonly bytes: Latin1Bytes;
  readonly marker?: TypeMarker | undefined;
  /** Other keys may hold the content of a marked list or map. */
  readonly isPartial?: boolean;
}

export const TYPE_DESCRIPTIONS: Readonly<Record<Type, string>> = {
  null: 'null',
  boolean: 'true or false',
  integer: 'an integer',
  number: 'a number',
  array: 'a list',
  object: 'an object',
  string: 'a string',
};

export function getJsonType(value: unknown): Type {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'array';
  return Number.isInteger(value) ? 'integer' : (typeof value as Type);
}

export function getDeclaredTypes({ type, nullable }: Keywords): Type[] | undefined {
  return type === undefined ? undefined : [type, nullable === true ? (['null'] as const) : []].flat();
}

/**
 * Returns the types that `rules` expects. Without `type`, infers them from other keywords: `maximum` implies a number.
 */
export function inferTypes(schema: Schema, rules: Rules | undefined): Type[] {
  if (typeof rules !== 'object') return [];
  if (rules.type !== undefined) return getDeclaredTypes(rules)!;
  if (rules.const !== undefined) return [getJsonType(rules.const)];
  if (rules.enum !== undefined) return rules.enum.map(getJsonType);
  const { $ref, allOf = [], anyOf = [], oneOf = [] } = rules;
  const others = [...($ref === undefined ? [] : [schema.target($ref)]), ...allOf, ...anyOf, ...oneOf];
  const inferred = others.flatMap((other) => inferTypes(schema, other));
  return [
    ...new Set(
      inferred.length > 0 ? inferred : Object.keys(rules).flatMap((keyword) => findKeywordSpec(keyword)?.of ?? []),
    ),
  ];
}

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
/** The values that zod's `stringbool` accepts. */
const TRUE_PATTERN = /^(?:true|1|yes|on|y|enabled)$/i;
const FALSE_PATTERN = /^(?:false|0|no|off|n|disabled)$/i;

/**
 * Parses `text` as `type`, or returns undefined if it is not of that type. Throws {@link FormatError} for a malformed
 * document.
 */
function parseAsType(schema: Schema, type: Type, text: string, name: string): unknown {
  switch (type) {
    case 'string':
      return text;
    case 'null':
      return text === 'null' ? null : undefined;
    case 'boolean':
      return TRUE_PATTERN.test(text) ? true : FALSE_PATTERN.test(text) ? false : undefined;
    case 'integer':
      return /^[+-]?\d+$/.test(text) ? parseFinite(text) : undefined;
    case 'number':
      return DECIMAL.test(text) ? parseFinite(text) : undefined;
    default: {
      const data = parseDocumentValue(schema, text, name);
      return getJsonType(data) === type ? data : undefined;
    }
  }
}

const parseFinite = (text: string): number | undefined => (Number.isFinite(Number(text)) ? Number(text) : undefined);

function parseDocumentValue(schema: Schema, text: string, name: string): unknown {
  if (detectFormat(name) === 'yaml') return [...parseYaml(text, { merge: true })][0]?.data;
  return parseJson(schema.secrets.quote(text).replace(/^\ufeff/, ''));
}

/**
 * Returns `text` unchanged if strings are allowed, if it matches none of the types, or if it is an integer that JSON
 * parsers would round.
 */
export function parseTypedValue(schema: Schema, types: ReadonlySet<Type>, text: string): unknown {
  if (types.has('string') || (/^[+-]?\d+$/.test(text) && !Number.isSafeInteger(Number(text)))) return text;
  for (const type of ['integer', 'number', 'boolean', 'null', 'array', 'object'] as const) {
    try {
      const value = types.has(type) ? parseAsType(schema, type, text, '') : undefined;
      if (value !== undefined) return value;
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
    }
  }
  return text;
}

/** Returns the documents after the first, if the value is valid YAML and its key has a YAML extension. */
export function parseAdditionalDocuments({ name, bytes }: UntypedValue): unknown[] {
  if (detectFormat(name) !== 'yaml' || !/\n(?:---|\.\.\.)/.test(bytes)) return [];
  return Array.from(parseYaml(decodeStrict(bytes) ?? '', { merge: true }), ({ data }) => data)
    .slice(1)
    .filter((data) => data !== null);
}

/** The parsed value, or a description of what was expected. */
export type CoercionResult = { readonly value: unknown } | { readonly expected: string };

export function coerceValue(schema: Schema, type: Type, { name, bytes }: UntypedValue): CoercionResult {
  const text = decodeStrict(bytes);
  if (text === undefined) return { expected: 'a UTF-8 string' };
  const description = TYPE_DESCRIPTIONS[type];
  try {
    const value = parseAsType(schema, type, text, name);
    if (value !== undefined) return { value };
    const isPadded =
      type !== 'array' && type !== 'object' && parseAsType(schema, type, text.trim(), name) !== undefined;
    return { expected: isPadded ? `${description} without surrounding whitespace or a trailing newline` : description };
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    // The parser's message may quote the value.
    const format = detectFormat(name) === 'yaml' ? 'YAML' : 'JSON';
    return { expected: `${description} in ${format} (syntax error on line ${error.line})` };
  }
}

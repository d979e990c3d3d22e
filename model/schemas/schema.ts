/** Where per-prefix schemas are stored, and which schema applies to a key. */

import { ENCRYPTED_PATTERN } from '../config/encrypted-value.ts';
import { parseKey } from '../config/key-path.ts';
import { isListIndex, type Marker } from '../config/tree.ts';
import { append } from '../grouping.ts';
import { findReservedPrefix } from '../prefixes.ts';

/** Followed by the prefix that the schema applies to. */
export const SCHEMAS_PREFIX = '/_roster/schemas/';
export const SCHEMA_BYTES_MAX = 64 * 1024;
export const SCHEMAS_MAX = 1_000;
/** Bounds the search for a key's schema. */
const PREFIX_BYTES_MAX = 1_024;

/** Key and value syntax for the JSON Schema checker. */
export const KEY_SYNTAX = {
  parseKey(key: string, isValueEmpty: boolean): { names: string[]; marker: Marker | undefined } {
    const { steps, marker } = parseKey(key, isValueEmpty);
    return { names: steps.map(({ name }) => name), marker };
  },
  isListIndex,
  secret: ENCRYPTED_PATTERN,
} as const;

interface PrefixSet {
  has(prefix: string): boolean;
}

export const formatSchemaKey = (prefix: string): string => SCHEMAS_PREFIX + prefix;

/**
 * Returns the prefix that the schema at `key` applies to. Returns undefined for an invalid prefix, which etcd and older
 * members accept.
 */
export function parseSchemaKey(key: string): string | undefined {
  const prefix = key.slice(SCHEMAS_PREFIX.length);
  return key.startsWith(SCHEMAS_PREFIX) && validateSchemaPrefix(prefix) === undefined ? prefix : undefined;
}

/** Returns why `prefix` cannot have a schema, or undefined if it can. */
export function validateSchemaPrefix(prefix: string): string | undefined {
  const reserved = findReservedPrefix(prefix);
  if (reserved !== undefined) return `a schema cannot apply to Roster's internal keys under ${reserved}`;
  if (!prefix.endsWith('/')) return 'a schema prefix must end with a slash';
  if (prefix.length > PREFIX_BYTES_MAX) return `schema prefixes are limited to ${PREFIX_BYTES_MAX} bytes`;
  return undefined;
}

/**
 * Removes the profile from a key: `/config/web,prod/port` overrides `/config/web/port`, including under a label. Other
 * keys are unchanged.
 */
export const stripProfile = (key: string): string =>
  key.includes(',') ? key.replace(/^(\/config\/(?:[^/,]+\/)?[^/,]+),[^/]*\//, '$1/') : key;

/** Lists the prefixes of the schemas that define the value types for these layers, in the same order. */
export const listSchemaLayers = (layers: readonly string[]): string[] =>
  [...new Set(layers.flatMap((layer) => [stripProfile(layer), layer]))].map(formatSchemaKey);

/** Returns the part of a key after its schema's prefix. */
export const sliceSchemaName = (key: string, prefix: string): string =>
  (key.startsWith(prefix) ? key : stripProfile(key)).slice(prefix.length);

/** Only the schema with the longest matching prefix applies. For a profile, that may be its application's schema. */
export function findSchemaPrefix(key: string, prefixes: PrefixSet): string | undefined {
  const hasProfile = stripProfile(key) !== key;
  for (let at = key.lastIndexOf('/', PREFIX_BYTES_MAX - 1); at >= 0; at = key.lastIndexOf('/', at - 1)) {
    const prefix = key.slice(0, at + 1);
    if (prefixes.has(prefix)) return prefix;
    if (hasProfile && prefixes.has(stripProfile(prefix))) return stripProfile(prefix);
    if (at === 0) break;
  }
  return undefined;
}

/** Groups key-value pairs by schema prefix, omitting those without a schema. */
export function groupBySchema<P extends { readonly key: string }>(
  pairs: readonly P[],
  prefixes: PrefixSet,
): Map<string, P[]> {
  const groups = new Map<string, P[]>();
  for (const pair of pairs) {
    const prefix = findSchemaPrefix(pair.key, prefixes);
    if (prefix !== undefined) append(groups, prefix, pair);
  }
  return groups;
}

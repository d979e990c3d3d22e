/** Where the schemas of prefixes are stored, and which one applies to a key. */
import { ownPrefixAt } from '../prefixes.ts';

/** The key of a schema is this prefix and the one that it applies to. */
export const SCHEMAS_PREFIX = '/_roster/schemas/';
export const SCHEMA_BYTES_MAX = 64 * 1024;
export const SCHEMAS_MAX = 1_000;
/** Bounds the search for the schema of a key. */
const PREFIX_BYTES_MAX = 1_024;

/** Why `prefix` cannot have a schema; undefined if it can. */
export function unfitPrefix(prefix: string): string | undefined {
  const own = ownPrefixAt(prefix);
  if (own !== undefined) return `a schema must not apply to Roster's own keys below ${own}`;
  if (!prefix.endsWith('/')) return 'the prefix of a schema must end with a slash';
  if (prefix.length > PREFIX_BYTES_MAX) return `the prefix of a schema has at most ${PREFIX_BYTES_MAX} bytes`;
  return undefined;
}

/** The longest of `prefixes` that `key` begins with. Each of them ends with a slash. */
export function nearestPrefix(key: string, prefixes: { has(prefix: string): boolean }): string | undefined {
  for (let at = key.lastIndexOf('/', PREFIX_BYTES_MAX - 1); at >= 0; at = key.lastIndexOf('/', at - 1)) {
    const prefix = key.slice(0, at + 1);
    if (prefixes.has(prefix)) return prefix;
    if (at === 0) break;
  }
  return undefined;
}

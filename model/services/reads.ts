/** Records of the keys that a service's instances declare they read. */
import { isString, parseObjectOrEmpty } from '../json.ts';

/**
 * Keys under this prefix end in `<service>/<writer>` and hold a {@link ReadsRecord} as JSON. An agent writes one record
 * covering all of its instances of a service. An application that uses the client library writes its own.
 */
export const READS_PREFIX = '/_roster/reads/';

/** Maximum number of keys per record. */
export const READS_MAX = 100;
/** Maximum length of a declared key, in characters. */
export const READ_KEY_MAX = 1_000;

export interface ReadsRecord {
  /** The writer's hostname. */
  readonly host: string;
  /** Sorted keys. A trailing slash denotes every key under that prefix. */
  readonly keys: readonly string[];
}

/** Returns the reason that `key` is not a valid key or prefix, or undefined if it is valid. */
export function findReadKeyError(key: unknown): string | undefined {
  if (typeof key !== 'string' || key === '') return 'expected a key, or a prefix that ends with "/"';
  return key.length > READ_KEY_MAX ? `keys are limited to ${READ_KEY_MAX} characters` : undefined;
}

/** Parses an entry under {@link READS_PREFIX}. Returns undefined for an invalid one. */
export function parseReads(key: string, value: string): { service: string; keys: string[] } | undefined {
  const service = key.slice(READS_PREFIX.length, key.lastIndexOf('/'));
  const { keys } = parseObjectOrEmpty(value);
  return service === '' || !Array.isArray(keys) ? undefined : { service, keys: keys.filter(isString) };
}

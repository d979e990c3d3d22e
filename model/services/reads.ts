/**
 * Which keys the instances of a service read, as far as they say so. The console reads these records, so this file
 * imports nothing.
 */

/**
 * A key below this prefix has `<service>/<writer>`, and a {@link ReadsRecord} as JSON. An agent writes one for all
 * instances of a service that it registers, and a program that uses the client library writes its own.
 */
export const READS_PREFIX = '/_roster/reads/';

/** Limit on the keys in one record. */
export const READS_MAX = 100;
/** Limit on the length of one of them, in characters. */
export const READ_KEY_MAX = 1_000;

export interface ReadsRecord {
  /** The host name of the machine. */
  readonly host: string;
  /** Keys; with a slash at the end, all keys below. Sorted. */
  readonly keys: readonly string[];
}

/** Returns why a text cannot name a key to read, or undefined if it can. */
export function readKeyFault(key: unknown): string | undefined {
  if (typeof key !== 'string' || key === '') return 'expected a key, or a prefix that ends with "/"';
  return key.length > READ_KEY_MAX ? `keys are limited to ${READ_KEY_MAX} characters` : undefined;
}

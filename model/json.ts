/** Helpers for parsing untrusted JSON records. */

/** Returns undefined if `text` is not valid JSON. */
export function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Returns an empty object if `text` is not a JSON object. */
export function parseObjectOrEmpty(text: string): Readonly<Record<string, unknown>> {
  const parsed = tryParseJson(text);
  return isObject(parsed) ? parsed : {};
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/**
 * Converts a scalar to a string. Returns '' for null, a missing field, and arrays and objects, on which `String` can
 * throw.
 */
export function stringifyScalar(value: unknown): string {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean' ? String(value) : '';
}

export const isString = (value: unknown): value is string => typeof value === 'string';

export const isOneOf = <T>(value: unknown, choices: readonly T[]): value is T => choices.includes(value as T);

export const isIntegerUpTo = (value: unknown, max: number): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= max;

export const isOptionalString = (value: unknown): value is string | undefined => value === undefined || isString(value);

export const isStringList = (value: unknown): value is string[] => Array.isArray(value) && value.every(isString);

export const isRecordOf = (value: unknown, isItem: (item: unknown) => boolean): boolean =>
  isObject(value) && Object.values(value).every(isItem);

/** Within the range of `Date`. */
export const isTime = (value: unknown): value is number => typeof value === 'number' && Math.abs(value) <= 8.64e15;

/** Reads records that anybody may have written. */

/** Returns undefined if `text` is not valid JSON. */
export function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Returns an object without fields if `text` is no object in JSON. */
export function objectOf(text: string): Readonly<Record<string, unknown>> {
  const found = tryParseJson(text);
  return isObject(found) ? found : {};
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** A field as text; '' for a list, an object, null or a missing field, on which `String` can throw. */
export function scalarText(value: unknown): string {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean' ? String(value) : '';
}

export const isString = (value: unknown): value is string => typeof value === 'string';

export const isOneOf = <T>(value: unknown, choices: readonly T[]): value is T => choices.includes(value as T);

export const isIntegerUpTo = (value: unknown, max: number): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= max;

export const isOptionalString = (value: unknown): value is string | undefined => value === undefined || isString(value);

export const isStringList = (value: unknown): boolean => Array.isArray(value) && value.every(isString);

export const isRecordOf = (value: unknown, isItem: (item: unknown) => boolean): boolean =>
  isObject(value) && Object.values(value).every(isItem);

/**
 * Validation rules for numbers and strings. Each function returns a description of what the schema expects, or
 * undefined if the value is valid.
 */
import { regexes } from 'zod/v4/core';
import type { Keywords } from './keywords.ts';
import type { Schema } from './schema.ts';

export function validateNumber(rules: Keywords, value: number): string | undefined {
  const { minimum, maximum, exclusiveMinimum, exclusiveMaximum, multipleOf } = rules;
  const above = exclusiveMinimum === true ? minimum : exclusiveMinimum;
  const below = exclusiveMaximum === true ? maximum : exclusiveMaximum;
  if (typeof above === 'number' && value <= above) return `expected a number greater than ${above}`;
  if (typeof below === 'number' && value >= below) return `expected a number less than ${below}`;
  if (minimum !== undefined && value < minimum) return `expected at least ${minimum}`;
  if (maximum !== undefined && value > maximum) return `expected at most ${maximum}`;
  if (multipleOf !== undefined && !isNearlyInteger(value / multipleOf)) return `expected a multiple of ${multipleOf}`;
  return undefined;
}

/** Allows for rounding: 0.3 / 0.1 is 2.9999999999999996. */
const isNearlyInteger = (ratio: number): boolean =>
  Math.abs(ratio - Math.round(ratio)) <= 4 * Number.EPSILON * Math.abs(ratio);

/** A string that contains a secret is valid if it passes with any of these placeholders substituted for the secret. */
const SECRET_PLACEHOLDERS = ['a', '1', 'a'.repeat(32), 'Aa1-'.repeat(8)];

export function validateString(schema: Schema, rules: Keywords, text: string): string | undefined {
  if (!schema.secrets.hasSecret(text))
    return validateLength(rules, text) ?? validateFormatAndPattern(schema, rules, text);
  const violations = SECRET_PLACEHOLDERS.map((placeholder) =>
    validateFormatAndPattern(schema, rules, schema.secrets.replace(text, placeholder)),
  );
  return violations.includes(undefined) ? undefined : violations[0];
}

function validateLength({ minLength, maxLength }: Keywords, text: string): string | undefined {
  if (minLength === undefined && maxLength === undefined) return undefined;
  const length = text.replace(/[\ud800-\udbff][\udc00-\udfff]/g, '.').length;
  return validateCount(length, minLength, maxLength, 'character');
}

export function validateCount(count: number, min = 0, max = count, unit: string): string | undefined {
  const units = (number: number) => `${number} ${unit}${number === 1 ? '' : 's'}`;
  if (count < min) return `expected at least ${units(min)}`;
  return count > max ? `expected at most ${units(max)}` : undefined;
}

function validateFormatAndPattern(
  schema: Schema,
  { pattern, format = '' }: Keywords,
  text: string,
): string | undefined {
  // Check the format first: its name is more informative than the pattern that schema generators emit alongside it.
  if (FORMATS.get(format)?.(text) === false) return `expected the format ${format}`;
  if (pattern !== undefined && !schema.pattern(pattern).test(text)) return `expected a value matching ${pattern}`;
  return undefined;
}

const createMatcher = (pattern: RegExp) => (text: string) => pattern.test(text);

/** Like `net.isIPv6`, accepts a zone such as `%eth0`. */
function isIPv6(text: string): boolean {
  const address = /^([\da-f:.]+)(?:%[\da-z:.-]+)?$/i.exec(text)?.[1];
  return address !== undefined && URL.canParse(`http://[${address}]`);
}

/** Other formats are ignored, as the spec prescribes. */
const FORMATS = new Map<string, (text: string) => boolean>([
  ['date', createMatcher(regexes.date)],
  ['date-time', createMatcher(regexes.datetime({ offset: true }))],
  ['duration', createMatcher(regexes.duration)],
  ['email', createMatcher(regexes.html5Email)],
  ['hostname', createMatcher(regexes.hostname)],
  ['ipv4', createMatcher(regexes.ipv4)],
  ['ipv6', isIPv6],
  ['uri', (text) => !/\s/.test(text) && URL.canParse(text)],
  ['uuid', createMatcher(regexes.guid)],
]);

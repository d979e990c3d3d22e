/**
 * Additional Handlebars functions that confd does not have. Names and argument order follow Sprig, as in the confd fork
 * and consul-template: the value comes last. Errors include the function name but never a value.
 */
import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { hostname } from 'node:os';
import type { Budget } from '../../lib/go-template/budget.ts';
import { GoCallError } from '../../lib/go-template/errors.ts';
import { findFirstMatch, PatternError, replacePattern } from '../../lib/go-template/pattern.ts';
import { byteStringToText, textToByteString, textToBytes } from '../../lib/text/byte-text.ts';
import { trimSpace } from '../../lib/text/runes.ts';
import { findInterfaceAddress } from './go/interface-address.ts';
import { quotingFunctions } from './go/word-quoting.ts';
import { getRenderBudget } from './render-budget.ts';
import { expectString, getLength, HelperError, type HelperFunction, isTruthy } from './text-helpers.ts';

/** Maximum number of spaces that `indent` adds to a line. */
const INDENT_MAX = 1_000;
const VARIADIC = Number.POSITIVE_INFINITY;

/** Creates a helper that calls `run` with string arguments and prefixes pattern errors with the function name. */
function createRegexHelper<T>(name: string, run: (budget: Budget, ...texts: string[]) => T): (...args: unknown[]) => T {
  return (...args) => {
    try {
      return run(getRenderBudget(), ...args.map((arg) => expectString(name, arg)));
    } catch (error) {
      throw error instanceof PatternError ? new HelperError(`${name}: ${error.message}`) : error;
    }
  };
}

function indent(name: string, columns: unknown, value: unknown): string {
  const count = Number(columns);
  if (!Number.isInteger(count) || count < 0 || count > INDENT_MAX) {
    throw new HelperError(`${name}: expected a number of spaces from 0 to ${INDENT_MAX}`);
  }
  const lines = expectString(name, value).split('\n');
  getRenderBudget().chargeString(lines.reduce((length, line) => length + line.length + count + 1, 0));
  const space = ' '.repeat(count);
  return space + lines.join(`\n${space}`);
}

function index(value: unknown, ...keys: unknown[]): unknown {
  return keys.reduce((container, key) => {
    const known = Array.isArray(container)
      ? Number.isInteger(key) && Object.hasOwn(container, key as number)
      : typeof container === 'object' && container !== null && Object.hasOwn(container, String(key));
    if (!known) throw new HelperError('index: key not found or index out of range');
    return (container as Record<string, unknown>)[String(key)];
  }, value);
}

function isEmpty(value: unknown): boolean {
  if (typeof value === 'object' && value !== null) return getLength(value) === 0;
  return !isTruthy(value);
}

function fileExists(path: unknown): boolean {
  return statSync(expectString('fileExists', path), { throwIfNoEntry: false }) !== undefined;
}

function toJson(value: unknown, space?: number): string {
  let length = 0;
  const count = (_name: string, item: unknown): unknown => {
    getRenderBudget().spend(1);
    if (typeof item === 'string') {
      length += item.length;
      getRenderBudget().chargeString(length, item.length);
    }
    return item;
  };
  return JSON.stringify(value, count, space) ?? 'null';
}

function createWordHelper(name: string, run: (text: string) => string): HelperFunction {
  return (value) => {
    try {
      return byteStringToText(run(textToByteString(expectString(name, value))));
    } catch (error) {
      throw error instanceof GoCallError ? new HelperError(`${name}: ${error.message}`) : error;
    }
  };
}

/** Functions by name, with their minimum and maximum number of arguments. */
export const utilityHelpers: Readonly<Record<string, readonly [HelperFunction, number, number]>> = {
  ...Object.fromEntries(
    Object.entries(quotingFunctions).map(([name, run]) => [name, [createWordHelper(name, run), 1, 1]] as const),
  ),
  default: [(fallback, value) => (isEmpty(value) ? fallback : value), 2, 2],
  coalesce: [(...values) => values.find((value) => !isEmpty(value)) ?? '', 1, VARIADIC],
  ternary: [(yes, no, condition) => (isTruthy(condition) ? yes : no), 3, 3],
  empty: [isEmpty, 1, 1],
  index: [index, 2, VARIADIC],
  list: [(...values) => values, 0, VARIADIC],
  trim: [(text) => trimSpace(expectString('trim', text)), 1, 1],
  quote: [(text) => JSON.stringify(expectString('quote', text)), 1, 1],
  squote: [(text) => `'${expectString('squote', text).replaceAll("'", "''")}'`, 1, 1],
  indent: [(columns, text) => indent('indent', columns, text), 2, 2],
  nindent: [(columns, text) => `\n${indent('nindent', columns, text)}`, 2, 2],
  hasPrefix: [(text, part) => expectString('hasPrefix', text).startsWith(expectString('hasPrefix', part)), 2, 2],
  hasSuffix: [(text, part) => expectString('hasSuffix', text).endsWith(expectString('hasSuffix', part)), 2, 2],
  regexMatch: [
    createRegexHelper('regexMatch', (budget, pattern, text) => findFirstMatch(pattern!, text!, budget) !== undefined),
    2,
    2,
  ],
  regexFind: [
    createRegexHelper('regexFind', (budget, pattern, text) => findFirstMatch(pattern!, text!, budget) ?? ''),
    2,
    2,
  ],
  regexReplaceAll: [
    createRegexHelper('regexReplaceAll', (budget, pattern, text, by) => replacePattern(pattern!, text!, by!, budget)),
    3,
    3,
  ],
  sha256sum: [
    (text) =>
      createHash('sha256')
        .update(textToBytes(expectString('sha256sum', text)))
        .digest('hex'),
    1,
    1,
  ],
  toJson: [(value) => toJson(value), 1, 1],
  toPrettyJson: [(value) => toJson(value, 2), 1, 1],
  hostname: [() => hostname(), 0, 0],
  fileExists: [fileExists, 1, 1],
  lookupIfaceIPV4: [(device) => findInterfaceAddress(expectString('lookupIfaceIPV4', device), 'IPv4'), 1, 1],
  lookupIfaceIPV6: [(device) => findInterfaceAddress(expectString('lookupIfaceIPV6', device), 'IPv6'), 1, 1],
};

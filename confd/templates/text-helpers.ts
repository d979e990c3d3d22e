/**
 * confd's string, list and number template functions, with the same results as in Go. Errors include the function name
 * but never a value.
 */
import { randomUUID } from 'node:crypto';
import { ITEMS_MAX } from '../../lib/go-template/budget.ts';
import { byteStringToText, bytesToText, textToByteString, textToBytes } from '../../lib/text/byte-text.ts';
import { parseGoBoolean } from '../../lib/text/go-boolean.ts';
import { basePath, compareText, dirPath } from '../../lib/text/go-path.ts';
import { toLower, toUpper } from '../../lib/text/runes.ts';
import { getRenderBudget } from './render-budget.ts';

/** A template function was called with invalid arguments. */
export class HelperError extends Error {
  override name = 'HelperError';
}

/** Maximum length of a `seq` list. */
export const SEQ_MAX = 100_000;

export type HelperFunction = (...args: unknown[]) => unknown;

export function expectString(name: string, value: unknown): string {
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  throw new HelperError(`${name}: expected a string, got ${value === null ? 'null' : typeof value}`);
}

function expectInteger(name: string, value: unknown): number {
  const number = typeof value === 'string' && /^[+-]?\d+$/.test(value) ? Number(value) : value;
  if (typeof number === 'number' && Number.isSafeInteger(number)) return number;
  throw new HelperError(`${name}: expected an integer`);
}

function expectList(name: string, value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value;
  throw new HelperError(`${name}: expected a list`);
}

/**
 * The string that an object prints as. It is random so that no value can contain it, which lets handlebars.ts detect
 * printed objects.
 */
export const PRINTED_OBJECT = `\0object ${randomUUID()}\0`;

/**
 * Prototype of the objects that templates create. Handlebars needs `toString` for its error messages; nothing else is
 * inherited.
 */
const BARE_PROTOTYPE: object = Object.freeze(Object.create(null, { toString: { value: () => PRINTED_OBJECT } }));

export const createEmptyRecord = (): Record<string, unknown> => Object.create(BARE_PROTOTYPE);

/**
 * Creates an object without other inherited properties, so that keys such as `__proto__` and `constructor` are ordinary
 * keys.
 */
export function createBareRecord(entries: Iterable<readonly [string, unknown]>): object {
  const record = createEmptyRecord();
  for (const [key, value] of entries) {
    Object.defineProperty(record, key, { value, enumerable: true, writable: false, configurable: false });
  }
  return record;
}

function toBareValue(value: unknown): unknown {
  getRenderBudget().spend(1);
  if (Array.isArray(value)) return value.map(toBareValue);
  if (typeof value !== 'object' || value === null) return value;
  return createBareRecord(Object.entries(value).map(([key, item]) => [key, toBareValue(item)] as const));
}

function parseJson(name: string, value: unknown, kind: 'object' | 'array'): unknown {
  let parsed: unknown;
  try {
    parsed = JSON.parse(expectString(name, value));
  } catch {
    // JSON.parse's error message quotes the input, which may be a secret.
    throw new HelperError(`${name}: the value is not valid JSON`);
  }
  const found = Array.isArray(parsed) ? 'array' : typeof parsed;
  if (parsed === null || found !== kind) throw new HelperError(`${name}: the JSON value is not an ${kind}`);
  return toBareValue(parsed);
}

/** Splits text at a separator, or into characters if the separator is empty. */
function splitText(text: string, separator: string): string[] {
  if (separator === '') getRenderBudget().chargeItems(text.length);
  const found = separator === '' ? [...text] : text.split(separator, ITEMS_MAX + 1);
  getRenderBudget().chargeItems(found.length);
  return found;
}

export function joinText(texts: readonly string[], separator: string): string {
  getRenderBudget().spend(texts.length);
  getRenderBudget().chargeString(texts.reduce((length, text) => length + text.length + separator.length, 0));
  return texts.join(separator);
}

/** Returns a reordered copy of a list. */
function reorder(name: string, value: unknown, order: (items: unknown[]) => unknown[]): unknown[] {
  const items = expectList(name, value);
  getRenderBudget().chargeItems(items.length);
  return order([...items]);
}

/**
 * Go's strings.Replace: replaces at most `count` times, or everywhere if `count` is negative. An empty `old` matches
 * before every character and at the end.
 */
function goReplace(text: string, old: string, replacement: string, count: number): string {
  const parts = splitText(text, old);
  if (old === '') {
    parts.unshift('');
    parts.push('');
  }
  const times = count < 0 ? parts.length - 1 : Math.min(count, parts.length - 1);
  getRenderBudget().chargeString(text.length + times * replacement.length);
  return (
    parts.slice(0, times + 1).join(replacement) +
    parts
      .slice(times + 1)
      .map((part) => old + part)
      .join('')
  );
}

function parseBool(value: unknown): boolean {
  const parsed = parseGoBoolean(expectString('parseBool', value));
  if (parsed !== undefined) return parsed;
  throw new HelperError('parseBool: the value is not a valid boolean');
}

function base64Decode(value: unknown): string {
  const text = expectString('base64Decode', value).replace(/[\r\n]/g, '');
  const bytes = Buffer.from(text, 'base64');
  if (bytes.toString('base64') !== text) throw new HelperError('base64Decode: the value is not valid base64');
  return bytesToText(bytes);
}

function divide(name: 'div' | 'mod', a: unknown, b: unknown): number {
  const divisor = expectInteger(name, b);
  if (divisor === 0) throw new HelperError(`${name}: division by zero`);
  const dividend = expectInteger(name, a);
  return (name === 'div' ? Math.trunc(dividend / divisor) : dividend % divisor) + 0;
}

function createSequence(first: unknown, last: unknown): number[] {
  const from = expectInteger('seq', first);
  const length = expectInteger('seq', last) - from + 1;
  if (length > SEQ_MAX) throw new HelperError(`seq: sequences are limited to ${SEQ_MAX} numbers`);
  getRenderBudget().spend(Math.max(0, length));
  return length <= 0 ? [] : Array.from({ length }, (_, i) => from + i);
}

function createMap(args: unknown[]): object {
  if (args.length % 2 !== 0) throw new HelperError('map: expected an even number of arguments (key-value pairs)');
  const entries: [string, unknown][] = [];
  for (let i = 0; i < args.length; i += 2) entries.push([expectString('map', args[i]), args[i + 1]]);
  // If a name is given twice, the last value wins.
  return createBareRecord(new Map(entries));
}

function byteLength(value: unknown): number {
  return textToByteString(expectString('sortByLength', value)).length;
}

function getenv(name: unknown, fallback: unknown): string {
  const value = process.env[expectString('getenv', name)];
  if (value !== undefined && value !== '') return value;
  return fallback === undefined ? '' : expectString('getenv', fallback);
}

export function getLength(value: unknown): number {
  if (typeof value === 'string') return textToByteString(value).length;
  if (Array.isArray(value)) return value.length;
  if (typeof value === 'object' && value !== null) return Object.keys(value).length;
  throw new HelperError('len: expected a string, a list or an object');
}

function compare(name: string, a: unknown, b: unknown): number {
  if (typeof a === 'number' && typeof b === 'number') return a - b;
  return compareText(expectString(name, a), expectString(name, b));
}

/** Whether a list contains an item, or a string contains a substring. */
export function contains(name: string, haystack: unknown, needle: unknown): boolean {
  if (!Array.isArray(haystack)) return expectString(name, haystack).includes(expectString(name, needle));
  getRenderBudget().spend(haystack.length);
  return haystack.includes(needle);
}

export function isTruthy(value: unknown): boolean {
  return Array.isArray(value) ? value.length > 0 : Boolean(value);
}

/**
 * Helpers by name: confd's functions, with confd's argument order, followed by the comparisons built into Go templates.
 */
export const textHelpers: Readonly<Record<string, HelperFunction>> = {
  base: (path) => basePath(expectString('base', path)),
  dir: (path) => dirPath(expectString('dir', path)),
  name: (path) => extractServiceName(expectString('name', path)),
  split: (text, separator) => splitText(expectString('split', text), expectString('split', separator)),
  join: (items, separator) =>
    joinText(
      expectList('join', items).map((item) => expectString('join', item)),
      expectString('join', separator),
    ),
  toUpper: (text) => byteStringToText(toUpper(textToByteString(expectString('toUpper', text)))),
  toLower: (text) => byteStringToText(toLower(textToByteString(expectString('toLower', text)))),
  contains: (within, part) => contains('contains', within, part),
  replace: (text, old, by, count) =>
    goReplace(
      expectString('replace', text),
      expectString('replace', old),
      expectString('replace', by),
      expectInteger('replace', count),
    ),
  trimSuffix: (value, suffix) => {
    const text = expectString('trimSuffix', value);
    const end = expectString('trimSuffix', suffix);
    return end !== '' && text.endsWith(end) ? text.slice(0, -end.length) : text;
  },
  json: (text) => parseJson('json', text, 'object'),
  jsonArray: (text) => parseJson('jsonArray', text, 'array'),
  map: (...args) => createMap(args),
  base64Encode: (text) => textToBytes(expectString('base64Encode', text)).toString('base64'),
  base64Decode,
  parseBool,
  atoi: (text) => expectInteger('atoi', text),
  reverse: (value) => reorder('reverse', value, (items) => items.reverse()),
  sortByLength: (value) =>
    reorder('sortByLength', value, (items) => items.sort((a, b) => byteLength(a) - byteLength(b))),
  sortKVByLength: (value) =>
    reorder('sortKVByLength', value, (items) =>
      items.sort((a, b) => byteLength((a as { key?: unknown }).key) - byteLength((b as { key?: unknown }).key)),
    ),
  seq: createSequence,
  add: (a, b) => expectInteger('add', a) + expectInteger('add', b),
  sub: (a, b) => expectInteger('sub', a) - expectInteger('sub', b),
  div: (a, b) => divide('div', a, b),
  mod: (a, b) => divide('mod', a, b),
  mul: (a, b) => expectInteger('mul', a) * expectInteger('mul', b),
  getenv: getenv,
  eq: (a, ...others) => others.some((b) => a === b),
  ne: (a, b) => a !== b,
  lt: (a, b) => compare('lt', a, b) < 0,
  le: (a, b) => compare('le', a, b) <= 0,
  gt: (a, b) => compare('gt', a, b) > 0,
  ge: (a, b) => compare('ge', a, b) >= 0,
  and: (...args) => args.find((value) => !isTruthy(value)) ?? args.at(-1),
  or: (...args) => args.find(isTruthy) ?? args.at(-1),
  not: (value) => !isTruthy(value),
  len: getLength,
};

/** Minimum and maximum number of arguments. Functions that are not listed take one. */
export const textArity: Readonly<Record<string, readonly [number, number]>> = {
  split: [2, 2],
  join: [2, 2],
  contains: [2, 2],
  replace: [4, 4],
  trimSuffix: [2, 2],
  map: [0, Number.POSITIVE_INFINITY],
  seq: [2, 2],
  add: [2, 2],
  sub: [2, 2],
  div: [2, 2],
  mod: [2, 2],
  mul: [2, 2],
  getenv: [1, 2],
  eq: [2, Number.POSITIVE_INFINITY],
  ne: [2, 2],
  lt: [2, 2],
  le: [2, 2],
  gt: [2, 2],
  ge: [2, 2],
  and: [1, Number.POSITIVE_INFINITY],
  or: [1, Number.POSITIVE_INFINITY],
};

/**
 * Returns the service name in a path `<prefix>/<name>/<id>`, which is the second-to-last element
 * (`/services/web/host:1` gives `web`), or '' if there is none.
 */
function extractServiceName(path: string): string {
  const parts = path.split('/').filter((part) => part !== '');
  return parts.length < 2 ? '' : parts[parts.length - 2]!;
}

/**
 * confd's string, list and number template functions, with the same results as in Go. Errors include the function name
 * but never a value.
 */
import { randomUUID } from 'node:crypto';
import { ITEMS_MAX } from '../../lib/go-template/budget.ts';
import { byteStringToText, bytesToText, textToByteString, textToBytes } from '../../lib/text/byte-text.ts';
import { parseGoBoolean } from '../../lib/text/go-boolean.ts';
import { basePath, compareText, dirPath, servicePath } from '../../lib/text/go-path.ts';
import { toLower, toUpper } from '../../lib/text/runes.ts';
import { renderBudget } from './render-budget.ts';

/** A template function was called with invalid arguments. */
export class HelperError extends Error {
  override name = 'HelperError';
}

/** Maximum length of a `seq` list. */
export const SEQ_MAX = 100_000;

export type HelperFunction = (...args: unknown[]) => unknown;

export function textArgument(name: string, value: unknown): string {
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  throw new HelperError(`${name}: expected a string, got ${value === null ? 'null' : typeof value}`);
}

function integer(name: string, value: unknown): number {
  const number = typeof value === 'string' && /^[+-]?\d+$/.test(value) ? Number(value) : value;
  if (typeof number === 'number' && Number.isSafeInteger(number)) return number;
  throw new HelperError(`${name}: expected an integer`);
}

function list(name: string, value: unknown): readonly unknown[] {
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
const BARE: object = Object.freeze(Object.create(null, { toString: { value: () => PRINTED_OBJECT } }));

/**
 * Creates an object without other inherited properties, so that keys such as `__proto__` and `constructor` are ordinary
 * keys.
 */
export function bareRecord(entries: Iterable<readonly [string, unknown]>): object {
  const record: object = Object.create(BARE);
  for (const [key, value] of entries) {
    Object.defineProperty(record, key, { value, enumerable: true, writable: false, configurable: false });
  }
  return record;
}

function bare(value: unknown): unknown {
  renderBudget().spend(1);
  if (Array.isArray(value)) return value.map(bare);
  if (typeof value !== 'object' || value === null) return value;
  return bareRecord(Object.entries(value).map(([key, item]) => [key, bare(item)] as const));
}

function parseJson(name: string, value: unknown, kind: 'object' | 'array'): unknown {
  let parsed: unknown;
  try {
    parsed = JSON.parse(textArgument(name, value));
  } catch {
    // JSON.parse's error message quotes the input, which may be a secret.
    throw new HelperError(`${name}: the value is not valid JSON`);
  }
  const found = Array.isArray(parsed) ? 'array' : typeof parsed;
  if (parsed === null || found !== kind) throw new HelperError(`${name}: the JSON value is not an ${kind}`);
  return bare(parsed);
}

/** Splits text at a separator, or into characters if the separator is empty. */
function pieces(text: string, separator: string): string[] {
  if (separator === '') renderBudget().items(text.length);
  const found = separator === '' ? [...text] : text.split(separator, ITEMS_MAX + 1);
  renderBudget().items(found.length);
  return found;
}

export function joined(texts: readonly string[], separator: string): string {
  renderBudget().spend(texts.length);
  renderBudget().make(texts.reduce((length, text) => length + text.length + separator.length, 0));
  return texts.join(separator);
}

/** Returns a reordered copy of a list. */
function reordered(name: string, value: unknown, order: (items: unknown[]) => unknown[]): unknown[] {
  const items = list(name, value);
  renderBudget().items(items.length);
  return order([...items]);
}

/**
 * Go's strings.Replace: replaces at most `count` times, or everywhere if `count` is negative. An empty `old` matches
 * before every character and at the end.
 */
function goReplace(text: string, old: string, by: string, count: number): string {
  const parts = pieces(text, old);
  if (old === '') {
    parts.unshift('');
    parts.push('');
  }
  const times = count < 0 ? parts.length - 1 : Math.min(count, parts.length - 1);
  renderBudget().make(text.length + times * by.length);
  return (
    parts.slice(0, times + 1).join(by) +
    parts
      .slice(times + 1)
      .map((part) => old + part)
      .join('')
  );
}

function parseBool(value: unknown): boolean {
  const parsed = parseGoBoolean(textArgument('parseBool', value));
  if (parsed !== undefined) return parsed;
  throw new HelperError('parseBool: the value is not a valid boolean');
}

function base64Decode(value: unknown): string {
  const text = textArgument('base64Decode', value).replace(/[\r\n]/g, '');
  const bytes = Buffer.from(text, 'base64');
  if (bytes.toString('base64') !== text) throw new HelperError('base64Decode: the value is not valid base64');
  return bytesToText(bytes);
}

function divide(name: 'div' | 'mod', a: unknown, b: unknown): number {
  const divisor = integer(name, b);
  if (divisor === 0) throw new HelperError(`${name}: division by zero`);
  const dividend = integer(name, a);
  return (name === 'div' ? Math.trunc(dividend / divisor) : dividend % divisor) + 0;
}

function sequence(first: unknown, last: unknown): number[] {
  const from = integer('seq', first);
  const length = integer('seq', last) - from + 1;
  if (length > SEQ_MAX) throw new HelperError(`seq: sequences are limited to ${SEQ_MAX} numbers`);
  renderBudget().spend(Math.max(0, length));
  return length <= 0 ? [] : Array.from({ length }, (_, i) => from + i);
}

function record(args: unknown[]): object {
  if (args.length % 2 !== 0) throw new HelperError('map: expected an even number of arguments (key-value pairs)');
  const entries: [string, unknown][] = [];
  for (let i = 0; i < args.length; i += 2) entries.push([textArgument('map', args[i]), args[i + 1]]);
  // If a name is given twice, the last value wins.
  return bareRecord(new Map(entries));
}

function byteLength(value: unknown): number {
  return textToByteString(textArgument('sortByLength', value)).length;
}

function environment(name: unknown, fallback: unknown): string {
  const value = process.env[textArgument('getenv', name)];
  if (value !== undefined && value !== '') return value;
  return fallback === undefined ? '' : textArgument('getenv', fallback);
}

export function size(value: unknown): number {
  if (typeof value === 'string') return textToByteString(value).length;
  if (Array.isArray(value)) return value.length;
  if (typeof value === 'object' && value !== null) return Object.keys(value).length;
  throw new HelperError('len: expected a string, a list or an object');
}

function compare(name: string, a: unknown, b: unknown): number {
  if (typeof a === 'number' && typeof b === 'number') return a - b;
  return compareText(textArgument(name, a), textArgument(name, b));
}

/** Whether a list contains an item, or a string contains a substring. */
export function contains(name: string, within: unknown, part: unknown): boolean {
  if (!Array.isArray(within)) return textArgument(name, within).includes(textArgument(name, part));
  renderBudget().spend(within.length);
  return within.includes(part);
}

export function truthy(value: unknown): boolean {
  return Array.isArray(value) ? value.length > 0 : Boolean(value);
}

/**
 * Helpers by name: confd's functions, with confd's argument order, followed by the comparisons built into Go templates.
 */
export const textHelpers: Readonly<Record<string, HelperFunction>> = {
  base: (path) => basePath(textArgument('base', path)),
  dir: (path) => dirPath(textArgument('dir', path)),
  name: (path) => servicePath(textArgument('name', path)),
  split: (text, separator) => pieces(textArgument('split', text), textArgument('split', separator)),
  join: (items, separator) =>
    joined(
      list('join', items).map((item) => textArgument('join', item)),
      textArgument('join', separator),
    ),
  toUpper: (text) => byteStringToText(toUpper(textToByteString(textArgument('toUpper', text)))),
  toLower: (text) => byteStringToText(toLower(textToByteString(textArgument('toLower', text)))),
  contains: (within, part) => contains('contains', within, part),
  replace: (text, old, by, count) =>
    goReplace(
      textArgument('replace', text),
      textArgument('replace', old),
      textArgument('replace', by),
      integer('replace', count),
    ),
  trimSuffix: (value, suffix) => {
    const text = textArgument('trimSuffix', value);
    const end = textArgument('trimSuffix', suffix);
    return end !== '' && text.endsWith(end) ? text.slice(0, -end.length) : text;
  },
  json: (text) => parseJson('json', text, 'object'),
  jsonArray: (text) => parseJson('jsonArray', text, 'array'),
  map: (...args) => record(args),
  base64Encode: (text) => textToBytes(textArgument('base64Encode', text)).toString('base64'),
  base64Decode,
  parseBool,
  atoi: (text) => integer('atoi', text),
  reverse: (value) => reordered('reverse', value, (items) => items.reverse()),
  sortByLength: (value) =>
    reordered('sortByLength', value, (items) => items.sort((a, b) => byteLength(a) - byteLength(b))),
  sortKVByLength: (value) =>
    reordered('sortKVByLength', value, (items) =>
      items.sort((a, b) => byteLength((a as { key?: unknown }).key) - byteLength((b as { key?: unknown }).key)),
    ),
  seq: sequence,
  add: (a, b) => integer('add', a) + integer('add', b),
  sub: (a, b) => integer('sub', a) - integer('sub', b),
  div: (a, b) => divide('div', a, b),
  mod: (a, b) => divide('mod', a, b),
  mul: (a, b) => integer('mul', a) * integer('mul', b),
  getenv: environment,
  eq: (a, ...others) => others.some((b) => a === b),
  ne: (a, b) => a !== b,
  lt: (a, b) => compare('lt', a, b) < 0,
  le: (a, b) => compare('le', a, b) <= 0,
  gt: (a, b) => compare('gt', a, b) > 0,
  ge: (a, b) => compare('ge', a, b) >= 0,
  and: (...args) => args.find((value) => !truthy(value)) ?? args.at(-1),
  or: (...args) => args.find(truthy) ?? args.at(-1),
  not: (value) => !truthy(value),
  len: size,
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

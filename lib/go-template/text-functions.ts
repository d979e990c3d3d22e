/** confd's string and list functions, matching the behavior of Go's strings, path and strconv packages. */
import { createHash } from 'node:crypto';
import type { ByteString } from '../../core/util/bytes.ts';
import { parseGoBoolean } from '../text/go-boolean.ts';
import { basePath, dirPath } from '../text/go-path.ts';
import { runeCount, splitRunes, toLower, toUpper } from '../text/runes.ts';
import { type Budget, ITEMS_MAX } from './budget.ts';
import { GoCallError } from './errors.ts';
import { defineStringFunction, type GoFunction, type Parameter } from './function.ts';
import { INT_MAX, INT_MIN } from './literals.ts';
import { GoList, type GoStruct, type GoValue } from './values.ts';

/** Splits text at a separator, or into characters if the separator is empty. */
function splitString(text: ByteString, separator: ByteString, budget: Budget): ByteString[] {
  if (separator === '') budget.chargeItems(runeCount(text));
  const found = separator === '' ? splitRunes(text) : text.split(separator, ITEMS_MAX + 1);
  budget.chargeItems(found.length);
  return found;
}

function join(list: GoList, separator: ByteString, budget: Budget): ByteString {
  const items = list.toArray() as ByteString[];
  budget.spend(items.length);
  budget.chargeString(items.reduce((length, item) => length + item.length + separator.length, 0));
  return items.join(separator);
}

/**
 * Go's strings.Replace: replaces at most `count` times, or everywhere if `count` is negative. An empty `old` matches
 * before every character and at the end.
 */
function replace(
  text: ByteString,
  old: ByteString,
  replacement: ByteString,
  count: bigint,
  budget: Budget,
): ByteString {
  const parts = splitString(text, old, budget);
  if (old === '') {
    parts.unshift('');
    parts.push('');
  }
  const matchCount = parts.length - 1;
  const times = count < 0n || count > BigInt(matchCount) ? matchCount : Number(count);
  budget.chargeString(text.length + times * replacement.length);
  return (
    parts.slice(0, times + 1).join(replacement) +
    parts
      .slice(times + 1)
      .map((part) => old + part)
      .join('')
  );
}

function atoi(text: ByteString): bigint {
  if (!/^[+-]?[0-9]+$/.test(text)) throw new GoCallError('cannot parse the string as an integer');
  const digits = text.replace(/^[+-]?0*(?=[0-9])/, '');
  const value = digits.length > 20 ? INT_MAX + 1n : BigInt(text.startsWith('-') ? `-${digits}` : digits);
  if (value < INT_MIN || value > INT_MAX) throw new GoCallError('the number does not fit in 64 bits');
  return value;
}

function parseBool(text: ByteString): boolean {
  const value = parseGoBoolean(text);
  if (value === undefined) throw new GoCallError('cannot parse the string as a boolean');
  return value;
}

function decodeBase64(text: ByteString): ByteString {
  const clean = text.replace(/[\r\n]/g, '');
  if (clean.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(clean))
    throw new GoCallError('the string is not valid base64');
  return Buffer.from(clean, 'base64').toString('latin1');
}

/**
 * Returns the first four bytes of the string's SHA-256 as an IPv4 address, for use as a Calico router ID. BGP rejects
 * IDs at or above 224.0.0.0, so those are mapped to a lower range.
 */
function hashToIpv4(text: ByteString): ByteString {
  const [first = 0, ...others] = createHash('sha256').update(Buffer.from(text, 'latin1')).digest().subarray(0, 4);
  return [first > 223 ? first - 32 : first, ...others].join('.');
}

/** Reorders the list in place, as confd does, so other variables that refer to it also change. */
function reorderInPlace(list: GoList, order: (items: GoValue[]) => GoValue[]): void {
  for (const [index, item] of order(list.toArray()).entries()) list.set(index, item);
}

function reverse(value: GoValue, budget: Budget): GoValue {
  // confd reverses only these two types. `gets` returns a different type.
  if (!(value instanceof GoList) || !['[]string', '[]memkv.KVPair'].includes(value.type)) return value;
  budget.spend(value.length);
  reorderInPlace(value, (items) => items.reverse());
  return value;
}

/** Steps charged per item for sorting. */
const SORT_STEPS_PER_ITEM = 4;

function defineSorter(
  type: Parameter & ('[]string' | '[]memkv.KVPair'),
  length: (item: GoValue) => number,
): GoFunction {
  return {
    parameters: [type],
    run: ([value], { budget }) => {
      const list = value as GoList;
      budget.spend(list.length * SORT_STEPS_PER_ITEM);
      reorderInPlace(list, (items) => items.sort((a, b) => length(a) - length(b)));
      return list.withType(type);
    },
  };
}

function defineCaseFunction(run: (text: ByteString) => ByteString): GoFunction {
  return {
    parameters: ['string'],
    run: ([text], { budget }) => {
      budget.chargeRunes(text as ByteString);
      return run(text as ByteString);
    },
  };
}

export const textFunctions: Readonly<Record<string, GoFunction>> = {
  base: defineStringFunction(1, basePath),
  dir: defineStringFunction(1, dirPath),
  split: {
    parameters: ['string', 'string'],
    run: ([text, separator], { budget }) =>
      new GoList('[]string', splitString(text as ByteString, separator as ByteString, budget)),
  },
  join: {
    parameters: ['[]string', 'string'],
    run: ([list, separator], { budget }) => join(list as GoList, separator as ByteString, budget),
  },
  toUpper: defineCaseFunction(toUpper),
  toLower: defineCaseFunction(toLower),
  contains: defineStringFunction(2, (text, part) => text.includes(part)),
  hasPrefix: defineStringFunction(2, (text, part) => text.startsWith(part)),
  hasSuffix: defineStringFunction(2, (text, part) => text.endsWith(part)),
  trimSuffix: defineStringFunction(2, (text, end) =>
    end !== '' && text.endsWith(end) ? text.slice(0, -end.length) : text,
  ),
  replace: {
    parameters: ['string', 'string', 'string', 'int'],
    run: ([text, old, replacement, count], { budget }) =>
      replace(text as ByteString, old as ByteString, replacement as ByteString, count as bigint, budget),
  },
  base64Encode: defineStringFunction(1, (text) => Buffer.from(text, 'latin1').toString('base64')),
  base64Decode: defineStringFunction(1, decodeBase64),
  parseBool: defineStringFunction(1, parseBool),
  atoi: defineStringFunction(1, atoi),
  hashToIPv4: defineStringFunction(1, hashToIpv4),
  reverse: { parameters: ['any'], run: ([value], { budget }) => reverse(value, budget) },
  sortByLength: defineSorter('[]string', (item) => (item as ByteString).length),
  sortKVByLength: defineSorter('[]memkv.KVPair', (item) => ((item as GoStruct).fields.get('Key') as ByteString).length),
};

/**
 * Functions of confd's maintained fork and of Helm, with the same names, argument order and results. The value to
 * process comes last, so that it can be piped.
 */
import { createHash } from 'node:crypto';
import { hostname } from 'node:os';
import type { ByteString } from '../../../core/util/bytes.ts';
import type { Budget } from '../../../lib/go-template/budget.ts';
import { GoCallError, GoRejection } from '../../../lib/go-template/errors.ts';
import { defineStringFunction } from '../../../lib/go-template/function.ts';
import { parseAnyJson, writeJson } from '../../../lib/go-template/json.ts';
import { findFirstMatch, PatternError, replacePattern } from '../../../lib/go-template/pattern.ts';
import { print } from '../../../lib/go-template/printf.ts';
import { quoteString } from '../../../lib/go-template/quote.ts';
import { GoList, GoMap, GoStruct, type GoValue, getTypeName, isTrue } from '../../../lib/go-template/values.ts';
import { writeYaml } from '../../../lib/go-template/yaml.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { SPACE, toLower, toUpper } from '../../../lib/text/runes.ts';
import { createMap } from './confd-functions.ts';
import { findInterfaceAddress } from './interface-address.ts';
import type { RenderFunction } from './render-context.ts';
import { quotingFunctions } from './word-quoting.ts';

const SPACES = new RegExp(SPACE, 'g');

/** The inverse of `isTrue`, except that a key-value pair of two empty strings also counts as empty. */
function isEmpty(value: GoValue): boolean {
  if (!(value instanceof GoStruct)) return !isTrue(value);
  return value.type !== '*net.SRV' && [...value.fields.keys()].every((name) => isEmpty(value.fields.get(name)));
}

function asMap(value: GoValue): GoMap {
  if (value instanceof GoMap) return value;
  if (value === undefined || value === null) return new GoMap(new Map());
  throw new GoCallError(`expected a map, but the value is of type ${getTypeName(value)}`);
}

function asList(value: GoValue): readonly GoValue[] {
  if (value instanceof GoList) return value.toArray();
  if (value === undefined || value === null) return [];
  throw new GoCallError(`expected a list, but the value is of type ${getTypeName(value)}`);
}

function createList(items: GoValue[], budget: Budget): GoList {
  budget.chargeItems(items.length);
  return new GoList('[]interface {}', items);
}

function ternary(yes: GoValue, no: GoValue, condition: GoValue): GoValue {
  if (typeof condition !== 'boolean') throw new GoCallError('the condition must be a boolean');
  return condition ? yes : no;
}

function reject(reason: ByteString): never {
  throw new GoRejection(reason);
}

function repeat(count: bigint, text: ByteString, budget: Budget): ByteString {
  const times = Math.max(0, Number(count));
  budget.chargeString(times * text.length);
  return text.repeat(text === '' ? 0 : times);
}

function indent(count: bigint, text: ByteString, budget: Budget): ByteString {
  if (text === '') return '';
  const columns = Math.max(0, Number(count));
  budget.chargeString(text.length + columns * text.split('\n').length);
  const space = ' '.repeat(columns);
  return space + text.replaceAll('\n', `\n${space}`);
}

/** Splits text at `_`, `-`, spaces and the start of each capitalized word, so `HTTPServer` yields two words. */
function splitWords(text: ByteString): ByteString[] {
  return byteStringToText(text)
    .split(/[-_ ]+|(?<=[^-_ ])(?=\p{Lu}\p{Ll})|(?<=[^-_ \p{Lu}])(?=\p{Lu})/u)
    .filter((word) => word !== '')
    .map((word) => toLower(textToByteString(word)));
}

function toCamelCase(text: ByteString): ByteString {
  const capitalize = (word: string) => {
    const [first = ''] = byteStringToText(word);
    const head = textToByteString(first);
    return toUpper(head) + word.slice(head.length);
  };
  return splitWords(text)
    .map((word, index) => (index === 0 ? word : capitalize(word)))
    .join('');
}

function definePerByteFunction(run: (text: ByteString) => ByteString): RenderFunction {
  return {
    parameters: ['string'],
    run: ([text], { budget }) => {
      budget.spend((text as ByteString).length);
      return run(text as ByteString);
    },
  };
}

function defineRegexFunction(
  count: number,
  run: (budget: Budget, ...texts: string[]) => string | boolean,
): RenderFunction {
  return {
    parameters: Array.from({ length: count }, () => 'string' as const),
    run: (args, { budget }) => {
      try {
        const result = run(budget, ...args.map((text) => byteStringToText(text as ByteString)));
        if (typeof result === 'boolean') return result;
        budget.chargeString(result.length);
        return textToByteString(result);
      } catch (error) {
        throw error instanceof PatternError ? new GoCallError(error.message) : error;
      }
    },
  };
}

/** Defines a function that formats a string, number or boolean as a single token. */
function defineQuotingFunction(run: (text: ByteString) => ByteString): RenderFunction {
  return {
    parameters: ['any'],
    run: ([value], { budget }) => {
      if (value === undefined || value === null || !/^(?:string|bigint|number|boolean)$/.test(typeof value)) {
        throw new GoCallError(`expected a string, but the value is of type ${getTypeName(value)}`);
      }
      const text = print([value], budget);
      budget.spend(text.length);
      budget.chargeString(text.length * 2);
      return run(text);
    },
  };
}

export const utilityFunctions: Readonly<Record<string, RenderFunction>> = {
  ...Object.fromEntries(Object.entries(quotingFunctions).map(([name, run]) => [name, defineQuotingFunction(run)])),

  default: { parameters: ['any', 'any'], run: ([fallback, value]) => (isEmpty(value) ? fallback : value) },
  ternary: { parameters: ['any', 'any', 'any'], run: ([yes, no, condition]) => ternary(yes, no, condition) },
  coalesce: { parameters: [], variadic: 'any', run: (values) => values.find((value) => !isEmpty(value)) ?? null },
  empty: { parameters: ['any'], run: ([value]) => isEmpty(value) },
  fail: defineStringFunction(1, reject),
  required: {
    parameters: ['string', 'any'],
    run: ([reason, value]) => ((value ?? '') === '' ? reject(reason as ByteString) : value),
  },

  toJson: { parameters: ['any'], run: ([value], { budget }) => writeJson(value, budget) },
  toPrettyJson: { parameters: ['any'], run: ([value], { budget }) => writeJson(value, budget, '  ') },
  toYaml: { parameters: ['any'], run: ([value], { budget }) => writeYaml(value, budget) },
  fromJson: { parameters: ['string'], run: ([text], { budget }) => parseAnyJson(text as ByteString, budget) },

  indent: {
    parameters: ['int', 'string'],
    run: ([count, text], { budget }) => indent(count as bigint, text as ByteString, budget),
  },
  nindent: {
    parameters: ['int', 'string'],
    run: ([count, text], { budget }) => `\n${indent(count as bigint, text as ByteString, budget)}`,
  },
  quote: definePerByteFunction(quoteString),
  squote: defineStringFunction(1, (text) => `'${text.replaceAll("'", "''")}'`),

  regexMatch: defineRegexFunction(2, (budget, pattern, text) => findFirstMatch(pattern!, text!, budget) !== undefined),
  regexFind: defineRegexFunction(2, (budget, pattern, text) => findFirstMatch(pattern!, text!, budget) ?? ''),
  regexReplaceAll: defineRegexFunction(3, (budget, pattern, text, replacement) =>
    replacePattern(pattern!, text!, replacement!, budget),
  ),

  trimPrefix: defineStringFunction(2, (text, start) => (text.startsWith(start) ? text.slice(start.length) : text)),
  repeat: {
    parameters: ['int', 'string'],
    run: ([count, text], { budget }) => repeat(count as bigint, text as ByteString, budget),
  },
  nospace: definePerByteFunction((text) => textToByteString(byteStringToText(text).replace(SPACES, ''))),
  snakecase: definePerByteFunction((text) => splitWords(text).join('_')),
  kebabcase: definePerByteFunction((text) => splitWords(text).join('-')),
  camelcase: definePerByteFunction(toCamelCase),

  dict: { parameters: [], variadic: 'any', run: createMap },
  list: { parameters: [], variadic: 'any', run: (values, { budget }) => createList([...values], budget) },
  hasKey: { parameters: ['any', 'string'], run: ([map, key]) => asMap(map).entries.has(key as ByteString) },
  keys: {
    parameters: ['any'],
    run: ([map], { budget }) => {
      const names = asMap(map).sortedKeys();
      budget.chargeItems(names.length);
      return new GoList('[]string', names);
    },
  },
  values: {
    parameters: ['any'],
    run: ([value], { budget }) => {
      const map = asMap(value);
      return createList(
        map.sortedKeys().map((key) => map.entries.get(key)),
        budget,
      );
    },
  },
  append: {
    parameters: ['any', 'any'],
    run: ([list, value], { budget }) => createList([...asList(list), value], budget),
  },
  pluck: {
    parameters: ['string'],
    variadic: 'any',
    run: ([key, ...maps], { budget }) =>
      createList(
        maps
          .map(asMap)
          .filter(({ entries }) => entries.has(key as ByteString))
          .map(({ entries }) => entries.get(key as ByteString)),
        budget,
      ),
  },

  sha256sum: defineStringFunction(1, (text) => createHash('sha256').update(Buffer.from(text, 'latin1')).digest('hex')),
  hostname: { parameters: [], run: () => textToByteString(hostname()) },
  lookupIfaceIPV4: defineStringFunction(1, (device) => findInterfaceAddress(byteStringToText(device), 'IPv4')),
  lookupIfaceIPV6: defineStringFunction(1, (device) => findInterfaceAddress(byteStringToText(device), 'IPv6')),
};

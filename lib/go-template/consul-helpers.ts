/** consul-template's helper functions. The value to process comes last, so that it can be piped. */
import type { ByteString } from '../../core/util/bytes.ts';
import { byteStringToText, textToByteString } from '../text/byte-text.ts';
import { trimSpace } from '../text/runes.ts';
import { confdFunctions } from './confd-functions.ts';
import { GoCallError } from './errors.ts';
import { type GoFunction, type RenderContext, textFunction } from './function.ts';
import { GoTime } from './time.ts';
import { utilityFunctions } from './utility-functions.ts';
import { GoList, GoMap, GoStruct, type GoValue, typeName, wrapInt } from './values.ts';

const shared = { ...utilityFunctions, ...confdFunctions };

function call(name: string, args: readonly GoValue[], context: RenderContext): GoValue {
  return shared[name]!.run(args, context);
}

/**
 * Wraps a confd function with a different argument order. `order` gives the new position of each of confd's arguments.
 */
function reorder(name: string, ...order: number[]): GoFunction {
  return {
    parameters: order.map((_, position) => shared[name]!.parameters[order.indexOf(position)]!),
    run: (args, context) =>
      call(
        name,
        order.map((position) => args[position]),
        context,
      ),
  };
}

/**
 * Defines a parse function. consul-template accepts the empty string, because that is how it represents a missing key.
 */
function parser(empty: GoValue, parse: (text: ByteString, context: RenderContext) => GoValue): GoFunction {
  return {
    parameters: ['string'],
    run: ([text], context) => (text === '' ? empty : parse(text as ByteString, context)),
  };
}

function parseDecimal(text: ByteString): number {
  if (!/^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?$/.test(text))
    throw new GoCallError('cannot parse the string as a number');
  return Number(text);
}

function includes(within: GoValue, item: GoValue, { budget }: RenderContext): boolean {
  if (typeof within === 'string') return typeof item === 'string' && within.includes(item);
  if (!(within instanceof GoList)) return false;
  budget.spend(within.length);
  return within.toArray().includes(item);
}

function itemsOf(list: GoValue, { budget }: RenderContext): GoValue[] {
  if (list === null) return [];
  if (!(list instanceof GoList)) throw new GoCallError(`expected a list, but the value is of type ${typeName(list)}`);
  budget.spend(list.length);
  return list.toArray();
}

function quantifier(decide: (found: readonly boolean[]) => boolean): GoFunction {
  return {
    parameters: ['any', 'any'],
    run: ([wanted, within], context) => decide(itemsOf(wanted, context).map((item) => includes(within, item, context))),
  };
}

function groupBy(list: GoValue, field: string, namesOf: (value: GoValue) => GoValue[], context: RenderContext): GoMap {
  const groups = new Map<ByteString, GoValue[]>();
  for (const item of itemsOf(list, context)) {
    if (!(item instanceof GoStruct && item.fields.has(field))) throw new GoCallError('expected the result of service');
    for (const name of namesOf(item.fields.get(field)) as ByteString[]) {
      const group = groups.get(name) ?? [];
      group.push(item);
      groups.set(name, group);
    }
  }
  const lists = [...groups].map(([name, items]) => [name, new GoList('[]interface {}', items)] as const);
  return new GoMap(new Map(lists), false, new GoList('[]interface {}', []));
}

function byMeta([names, list]: readonly GoValue[], context: RenderContext): GoMap {
  const partOf = (meta: GoMap, name: ByteString): ByteString => {
    const value = meta.entries.get(name.replace(/\|int$/, ''));
    if (!name.endsWith('|int')) return (value as ByteString | undefined) || `_no_${name}_`;
    return String(call('atoi', [value || '0'], context) as bigint).padStart(5, '0');
  };
  const nameOf = (meta: GoValue): ByteString[] => {
    const parts = (names as ByteString).split(',').map((name) => partOf(meta as GoMap, name));
    return [byteStringToText(parts.join('_')).replace(/[^\w-]/gu, '_')];
  };
  return groupBy(list, 'ServiceMeta', nameOf, context);
}

function loop(args: readonly GoValue[], context: RenderContext): GoValue {
  const bounds = args.map((arg) => (typeof arg === 'string' ? call('atoi', [arg || '0'], context) : arg));
  const [start, end] = bounds.length === 1 ? [0n, ...bounds] : bounds;
  if (args.length > 2 || typeof start !== 'bigint' || typeof end !== 'bigint')
    throw new GoCallError('expected one or two integers');
  return call('seq', [start, end - 1n], context);
}

/** The second argument is the left operand. If either operand is a float, the result is a float. */
function arithmetic(
  integer: (a: bigint, b: bigint, context: RenderContext) => GoValue,
  float?: (a: number, b: number) => number,
): GoFunction {
  return {
    parameters: ['any', 'any'],
    run: ([b, a], context) => {
      if (typeof a === 'bigint' && typeof b === 'bigint') return integer(a, b, context);
      const isNumeric = [a, b].every((value) => typeof value === 'bigint' || typeof value === 'number');
      if (float === undefined || !isNumeric)
        throw new GoCallError(`cannot calculate with ${typeName(a)} and ${typeName(b)}`);
      return float(Number(a), Number(b));
    },
  };
}

function environment(name: ByteString, fallback: ByteString = ''): ByteString {
  const value = process.env[byteStringToText(name)];
  return value === undefined ? fallback : textToByteString(value);
}

function timestamp([layout = '2006-01-02T15:04:05Z07:00']: readonly GoValue[], { now }: RenderContext): ByteString {
  return layout === 'unix'
    ? String(Math.floor(now.getTime() / 1_000))
    : new GoTime(now, true).format(layout as ByteString);
}

const trim = (text: ByteString): ByteString => textToByteString(trimSpace(byteStringToText(text)));
const has: GoFunction = {
  parameters: ['any', 'any'],
  run: ([item, within], context) => includes(within, item, context),
};
const join = reorder('join', 1, 0);

/** Functions whose names do not conflict with confd's. */
export const consulHelpers: Readonly<Record<string, GoFunction>> = {
  has,
  in: { parameters: ['any', 'any'], run: ([within, item], context) => includes(within, item, context) },
  containsAll: quantifier((found) => !found.includes(false)),
  containsAny: quantifier((found) => found.includes(true)),
  containsNone: quantifier((found) => !found.includes(true)),
  containsNotAll: quantifier((found) => found.includes(false)),
  byTag: {
    parameters: ['any'],
    run: ([list], context) => groupBy(list, 'Tags', (tags) => itemsOf(tags, context), context),
  },
  byMeta: { parameters: ['string', 'any'], run: byMeta },
  loop: { parameters: ['any'], variadic: 'any', run: loop },
  env: textFunction(1, environment),
  envOrDefault: textFunction(2, environment),
  replaceAll: {
    parameters: ['string', 'string', 'string'],
    run: ([old, by, text], context) => call('replace', [text, old, by, -1n], context),
  },
  timestamp: { parameters: [], variadic: 'string', run: timestamp },
  trimSpace: textFunction(1, trim),
  parseInt: parser(0n, (text, context) => call('atoi', [text], context)),
  parseFloat: parser(0, parseDecimal),
  parseJSON: parser(new GoMap(new Map()), (text, context) => call('fromJson', [text], context)),
  toJSON: shared.toJson!,
  toJSONPretty: shared.toPrettyJson!,
  sha256Hex: shared.sha256sum!,
  subtract: arithmetic(
    (a, b) => wrapInt(a - b),
    (a, b) => a - b,
  ),
  multiply: arithmetic(
    (a, b) => wrapInt(a * b),
    (a, b) => a * b,
  ),
  divide: arithmetic(
    (a, b, context) => call('div', [a, b], context),
    (a, b) => a / b,
  ),
  modulo: arithmetic((a, b, context) => call('mod', [a, b], context)),
  minimum: arithmetic((a, b) => (a - b < 0n ? a : b), Math.min),
  maximum: arithmetic((a, b) => (a - b > 0n ? a : b), Math.max),
};

/** consul-template's variants of functions that confd also defines, with different arguments or results. */
export const consulVariants: Readonly<Record<string, GoFunction>> = {
  contains: has,
  join,
  split: {
    parameters: ['string', 'string'],
    run: ([separator, value], context) => {
      const text = trim(value as ByteString);
      return text === '' ? new GoList('[]string', []) : call('split', [text, separator], context);
    },
  },
  regexReplaceAll: reorder('regexReplaceAll', 0, 2, 1),
  trimPrefix: reorder('trimPrefix', 1, 0),
  trimSuffix: reorder('trimSuffix', 1, 0),
  parseBool: parser(false, (text, context) => call('parseBool', [text], context)),
  add: arithmetic(
    (a, b) => wrapInt(a + b),
    (a, b) => a + b,
  ),
  indent: {
    parameters: ['int', 'string'],
    run: (args, context) => {
      const lines = (call('indent', args, context) as ByteString).split('\n');
      return lines.map((line) => (line.length === Number(args[0]) ? '' : line)).join('\n');
    },
  },
};

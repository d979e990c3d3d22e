/** consul-template's helper functions. The value to process comes last, so that it can be piped. */
import type { ByteString } from '../../../core/util/bytes.ts';
import { GoCallError } from '../../../lib/go-template/errors.ts';
import { defineStringFunction } from '../../../lib/go-template/function.ts';
import { GoTime } from '../../../lib/go-template/time.ts';
import { GoList, GoMap, GoStruct, type GoValue, getTypeName, wrapInt } from '../../../lib/go-template/values.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { trimSpace } from '../../../lib/text/runes.ts';
import { confdFunctions } from './confd-functions.ts';
import type { RenderContext, RenderFunction } from './render-context.ts';
import { utilityFunctions } from './utility-functions.ts';

const sharedFunctions = { ...utilityFunctions, ...confdFunctions };

function call(name: string, args: readonly GoValue[], context: RenderContext): GoValue {
  return sharedFunctions[name]!.run(args, context);
}

/**
 * Wraps a confd function with a different argument order. `order` gives the new position of each of confd's arguments.
 */
function reorderArguments(name: string, ...order: number[]): RenderFunction {
  return {
    parameters: order.map((_, position) => sharedFunctions[name]!.parameters[order.indexOf(position)]!),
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
function defineParser(empty: GoValue, parse: (text: ByteString, context: RenderContext) => GoValue): RenderFunction {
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

function includes(container: GoValue, item: GoValue, { budget }: RenderContext): boolean {
  if (typeof container === 'string') return typeof item === 'string' && container.includes(item);
  if (!(container instanceof GoList)) return false;
  budget.spend(container.length);
  return container.toArray().includes(item);
}

function readListItems(list: GoValue, { budget }: RenderContext): GoValue[] {
  if (list === null) return [];
  if (!(list instanceof GoList))
    throw new GoCallError(`expected a list, but the value is of type ${getTypeName(list)}`);
  budget.spend(list.length);
  return list.toArray();
}

function defineQuantifier(decide: (found: readonly boolean[]) => boolean): RenderFunction {
  return {
    parameters: ['any', 'any'],
    run: ([candidates, container], context) =>
      decide(readListItems(candidates, context).map((item) => includes(container, item, context))),
  };
}

function groupBy(
  list: GoValue,
  field: string,
  getGroupNames: (value: GoValue) => GoValue[],
  context: RenderContext,
): GoMap {
  const groups = new Map<ByteString, GoValue[]>();
  for (const item of readListItems(list, context)) {
    if (!(item instanceof GoStruct && item.fields.has(field))) throw new GoCallError('expected the result of service');
    for (const name of getGroupNames(item.fields.get(field)) as ByteString[]) {
      const group = groups.get(name) ?? [];
      group.push(item);
      groups.set(name, group);
    }
  }
  const lists = [...groups].map(([name, items]) => [name, new GoList('[]interface {}', items)] as const);
  return new GoMap(new Map(lists), false, new GoList('[]interface {}', []));
}

function byMeta([names, list]: readonly GoValue[], context: RenderContext): GoMap {
  const formatPart = (meta: GoMap, name: ByteString): ByteString => {
    const value = meta.entries.get(name.replace(/\|int$/, ''));
    if (!name.endsWith('|int')) return (value as ByteString | undefined) || `_no_${name}_`;
    return String(call('atoi', [value || '0'], context) as bigint).padStart(5, '0');
  };
  const getGroupNames = (meta: GoValue): ByteString[] => {
    const parts = (names as ByteString).split(',').map((name) => formatPart(meta as GoMap, name));
    return [byteStringToText(parts.join('_')).replace(/[^\w-]/gu, '_')];
  };
  return groupBy(list, 'ServiceMeta', getGroupNames, context);
}

function loop(args: readonly GoValue[], context: RenderContext): GoValue {
  const bounds = args.map((arg) => (typeof arg === 'string' ? call('atoi', [arg || '0'], context) : arg));
  const [start, end] = bounds.length === 1 ? [0n, ...bounds] : bounds;
  if (args.length > 2 || typeof start !== 'bigint' || typeof end !== 'bigint')
    throw new GoCallError('expected one or two integers');
  return call('seq', [start, end - 1n], context);
}

/** The second argument is the left operand. If either operand is a float, the result is a float. */
function defineArithmetic(
  integer: (a: bigint, b: bigint, context: RenderContext) => GoValue,
  float?: (a: number, b: number) => number,
): RenderFunction {
  return {
    parameters: ['any', 'any'],
    run: ([b, a], context) => {
      if (typeof a === 'bigint' && typeof b === 'bigint') return integer(a, b, context);
      const isNumeric = [a, b].every((value) => typeof value === 'bigint' || typeof value === 'number');
      if (float === undefined || !isNumeric)
        throw new GoCallError(`cannot calculate with ${getTypeName(a)} and ${getTypeName(b)}`);
      return float(Number(a), Number(b));
    },
  };
}

function getenv(name: ByteString, fallback: ByteString = ''): ByteString {
  const value = process.env[byteStringToText(name)];
  return value === undefined ? fallback : textToByteString(value);
}

function formatTimestamp(
  [layout = '2006-01-02T15:04:05Z07:00']: readonly GoValue[],
  { now }: RenderContext,
): ByteString {
  return layout === 'unix'
    ? String(Math.floor(now.getTime() / 1_000))
    : new GoTime(now, true).format(layout as ByteString);
}

const trim = (text: ByteString): ByteString => textToByteString(trimSpace(byteStringToText(text)));
const has: RenderFunction = {
  parameters: ['any', 'any'],
  run: ([item, container], context) => includes(container, item, context),
};
const join = reorderArguments('join', 1, 0);

/** Functions whose names do not conflict with confd's. */
export const consulHelpers: Readonly<Record<string, RenderFunction>> = {
  has,
  in: { parameters: ['any', 'any'], run: ([container, item], context) => includes(container, item, context) },
  containsAll: defineQuantifier((found) => !found.includes(false)),
  containsAny: defineQuantifier((found) => found.includes(true)),
  containsNone: defineQuantifier((found) => !found.includes(true)),
  containsNotAll: defineQuantifier((found) => found.includes(false)),
  byTag: {
    parameters: ['any'],
    run: ([list], context) => groupBy(list, 'Tags', (tags) => readListItems(tags, context), context),
  },
  byMeta: { parameters: ['string', 'any'], run: byMeta },
  loop: { parameters: ['any'], variadic: 'any', run: loop },
  env: defineStringFunction(1, getenv),
  envOrDefault: defineStringFunction(2, getenv),
  replaceAll: {
    parameters: ['string', 'string', 'string'],
    run: ([old, replacement, text], context) => call('replace', [text, old, replacement, -1n], context),
  },
  timestamp: { parameters: [], variadic: 'string', run: formatTimestamp },
  trimSpace: defineStringFunction(1, trim),
  parseInt: defineParser(0n, (text, context) => call('atoi', [text], context)),
  parseFloat: defineParser(0, parseDecimal),
  parseJSON: defineParser(new GoMap(new Map()), (text, context) => call('fromJson', [text], context)),
  toJSON: sharedFunctions.toJson!,
  toJSONPretty: sharedFunctions.toPrettyJson!,
  toYAML: sharedFunctions.toYaml!,
  sha256Hex: sharedFunctions.sha256sum!,
  subtract: defineArithmetic(
    (a, b) => wrapInt(a - b),
    (a, b) => a - b,
  ),
  multiply: defineArithmetic(
    (a, b) => wrapInt(a * b),
    (a, b) => a * b,
  ),
  divide: defineArithmetic(
    (a, b, context) => call('div', [a, b], context),
    (a, b) => a / b,
  ),
  modulo: defineArithmetic((a, b, context) => call('mod', [a, b], context)),
  minimum: defineArithmetic((a, b) => (a - b < 0n ? a : b), Math.min),
  maximum: defineArithmetic((a, b) => (a - b > 0n ? a : b), Math.max),
};

/** consul-template's variants of functions that confd also defines, with different arguments or results. */
export const consulVariants: Readonly<Record<string, RenderFunction>> = {
  contains: has,
  join,
  split: {
    parameters: ['string', 'string'],
    run: ([separator, value], context) => {
      const text = trim(value as ByteString);
      return text === '' ? new GoList('[]string', []) : call('split', [text, separator], context);
    },
  },
  regexReplaceAll: reorderArguments('regexReplaceAll', 0, 2, 1),
  trimPrefix: reorderArguments('trimPrefix', 1, 0),
  trimSuffix: reorderArguments('trimSuffix', 1, 0),
  parseBool: defineParser(false, (text, context) => call('parseBool', [text], context)),
  add: defineArithmetic(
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

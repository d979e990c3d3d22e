/**
 * The template functions that confd adds to Go's built-ins, covering confd 0.16, confd's latest source and Calico's
 * fork.
 */
import { statSync } from 'node:fs';
import type { ByteString } from '../../core/util/bytes.ts';
import { byteStringToText, textToByteString } from '../text/byte-text.ts';
import { GoCallError } from './errors.ts';
import type { GoFunction, RenderContext, ServiceRecord } from './function.ts';
import { parseJson } from './json.ts';
import { storeFunctions } from './store-functions.ts';
import { textFunctions } from './text-functions.ts';
import { GoTime } from './time.ts';
import { GoInteger, GoList, GoMap, GoStruct, type GoValue, nilList, wrapInt } from './values.ts';

function arithmetic(run: (a: bigint, b: bigint) => bigint): GoFunction {
  return { parameters: ['int', 'int'], run: ([a, b]) => wrapInt(run(a as bigint, b as bigint)) };
}

function divisor(value: bigint): bigint {
  if (value === 0n) throw new GoCallError('division by zero');
  return value;
}

function sequence(first: bigint, last: bigint, { budget }: RenderContext): GoList {
  if (last < first) return nilList('[]int');
  const length = Number(last - first) + 1;
  budget.items(length);
  return new GoList(
    '[]int',
    Array.from({ length }, (_, i) => first + BigInt(i)),
  );
}

/** Creates a map from alternating keys and values. */
export function createMap(args: readonly GoValue[]): GoMap {
  if (args.length % 2 !== 0) throw new GoCallError('names and values must come in pairs');
  const entries = new Map<ByteString, GoValue>();
  for (let i = 0; i < args.length; i += 2) {
    const name = args[i];
    if (typeof name !== 'string') throw new GoCallError('map keys must be strings');
    entries.set(name, args[i + 1] ?? null);
  }
  return new GoMap(entries);
}

function environment(name: ByteString, fallback: GoValue): GoValue {
  const value = process.env[byteStringToText(name)];
  return value === undefined || value === '' ? (fallback ?? '') : textToByteString(value);
}

function fileExists(path: ByteString): boolean {
  try {
    statSync(Buffer.from(path, 'latin1'));
    return true;
  } catch (error) {
    // As in confd, a file that cannot be accessed counts as existing.
    return !['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '');
  }
}

function addresses(keep: (address: string) => boolean): GoFunction {
  return {
    parameters: ['string'],
    run: ([name], { names }) => {
      const found = names
        .addresses(byteStringToText(name as ByteString))
        .filter(keep)
        .sort();
      return found.length === 0 ? nilList('[]string') : new GoList('[]string', found);
    },
  };
}

function serviceRecord({ target, port, priority, weight }: ServiceRecord): GoStruct {
  const small = (value: number) => new GoInteger('uint16', BigInt(value));
  return new GoStruct(
    '*net.SRV',
    new Map<string, GoValue>([
      ['Target', target],
      ['Port', small(port)],
      ['Priority', small(priority)],
      ['Weight', small(weight)],
    ]),
  );
}

function services(args: readonly GoValue[], { names }: RenderContext): GoList {
  const [service, protocol, name] = args.map((text) => byteStringToText(text as ByteString));
  const full = service === '' && protocol === '' ? name! : `_${service}._${protocol}.${name}`;
  const order = ({ target, port, priority, weight }: ServiceRecord) => `${target}${port}${priority}${weight}`;
  const records = [...names.services(full)].sort((a, b) => (order(a) < order(b) ? -1 : 1));
  return new GoList('[]*net.SRV', records.map(serviceRecord));
}

export const confdFunctions: Readonly<Record<string, GoFunction>> = {
  ...storeFunctions,
  ...textFunctions,
  json: { parameters: ['string'], run: ([text], { budget }) => parseJson(text as ByteString, 'object', budget) },
  jsonArray: { parameters: ['string'], run: ([text], { budget }) => parseJson(text as ByteString, 'array', budget) },
  map: { parameters: [], variadic: 'any', run: createMap },
  getenv: {
    parameters: ['string'],
    variadic: 'string',
    run: ([name, fallback]) => environment(name as ByteString, fallback),
  },
  datetime: { parameters: [], run: (_args, { now }) => new GoTime(now) },
  fileExists: { parameters: ['string'], run: ([path]) => fileExists(path as ByteString) },
  lookupIP: addresses(() => true),
  lookupIPV4: addresses((address) => address.includes('.')),
  lookupIPV6: addresses((address) => address.includes(':')),
  lookupSRV: { parameters: ['string', 'string', 'string'], run: services },
  add: arithmetic((a, b) => a + b),
  sub: arithmetic((a, b) => a - b),
  mul: arithmetic((a, b) => a * b),
  div: arithmetic((a, b) => a / divisor(b)),
  mod: arithmetic((a, b) => a % divisor(b)),
  seq: {
    parameters: ['int', 'int'],
    run: ([first, last], context) => sequence(first as bigint, last as bigint, context),
  },
};

/** Functions from confd 0.14 to 0.16 that read PGP-encrypted values. Roster does not support them. */
export const decryptingFunctions: ReadonlySet<string> = new Set(['cget', 'cgets', 'cgetv', 'cgetvs']);

/**
 * The template functions that confd adds to Go's built-ins, covering confd 0.16, confd's latest source and Calico's
 * fork.
 */
import { statSync } from 'node:fs';
import type { ByteString } from '../../../core/util/bytes.ts';
import { GoCallError } from '../../../lib/go-template/errors.ts';
import { parseJson } from '../../../lib/go-template/json.ts';
import { textFunctions } from '../../../lib/go-template/text-functions.ts';
import { GoTime } from '../../../lib/go-template/time.ts';
import { GoInteger, GoList, GoMap, GoStruct, type GoValue, nilList, wrapInt } from '../../../lib/go-template/values.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import type { RenderContext, RenderFunction, ServiceRecord } from './render-context.ts';
import { storeFunctions } from './store-functions.ts';

function defineArithmetic(run: (a: bigint, b: bigint) => bigint): RenderFunction {
  return { parameters: ['int', 'int'], run: ([a, b]) => wrapInt(run(a as bigint, b as bigint)) };
}

function checkDivisor(value: bigint): bigint {
  if (value === 0n) throw new GoCallError('division by zero');
  return value;
}

function createSequence(first: bigint, last: bigint, { budget }: RenderContext): GoList {
  if (last < first) return nilList('[]int');
  const length = Number(last - first) + 1;
  budget.chargeItems(length);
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

function getenv(name: ByteString, fallback: GoValue): GoValue {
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

function defineIpLookup(keep: (address: string) => boolean): RenderFunction {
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

function toSrvStruct({ target, port, priority, weight }: ServiceRecord): GoStruct {
  const toUint16 = (value: number) => new GoInteger('uint16', BigInt(value));
  return new GoStruct(
    '*net.SRV',
    new Map<string, GoValue>([
      ['Target', target],
      ['Port', toUint16(port)],
      ['Priority', toUint16(priority)],
      ['Weight', toUint16(weight)],
    ]),
  );
}

function lookupSrv(args: readonly GoValue[], { names }: RenderContext): GoList {
  const [service, protocol, name] = args.map((text) => byteStringToText(text as ByteString));
  const fullName = service === '' && protocol === '' ? name! : `_${service}._${protocol}.${name}`;
  const sortKey = ({ target, port, priority, weight }: ServiceRecord) => `${target}${port}${priority}${weight}`;
  const records = [...names.services(fullName)].sort((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1));
  return new GoList('[]*net.SRV', records.map(toSrvStruct));
}

export const confdFunctions: Readonly<Record<string, RenderFunction>> = {
  ...storeFunctions,
  ...textFunctions,
  json: { parameters: ['string'], run: ([text], { budget }) => parseJson(text as ByteString, 'object', budget) },
  jsonArray: { parameters: ['string'], run: ([text], { budget }) => parseJson(text as ByteString, 'array', budget) },
  map: { parameters: [], variadic: 'any', run: createMap },
  getenv: {
    parameters: ['string'],
    variadic: 'string',
    run: ([name, fallback]) => getenv(name as ByteString, fallback),
  },
  datetime: { parameters: [], run: (_args, { now }) => new GoTime(now) },
  fileExists: { parameters: ['string'], run: ([path]) => fileExists(path as ByteString) },
  lookupIP: defineIpLookup(() => true),
  lookupIPV4: defineIpLookup((address) => address.includes('.')),
  lookupIPV6: defineIpLookup((address) => address.includes(':')),
  lookupSRV: { parameters: ['string', 'string', 'string'], run: lookupSrv },
  add: defineArithmetic((a, b) => a + b),
  sub: defineArithmetic((a, b) => a - b),
  mul: defineArithmetic((a, b) => a * b),
  div: defineArithmetic((a, b) => a / checkDivisor(b)),
  mod: defineArithmetic((a, b) => a % checkDivisor(b)),
  seq: {
    parameters: ['int', 'int'],
    run: ([first, last], context) => createSequence(first as bigint, last as bigint, context),
  },
};

/** Functions from confd 0.14 to 0.16 that read PGP-encrypted values. Roster does not support them. */
export const decryptingFunctions: ReadonlySet<string> = new Set(['cget', 'cgets', 'cgetv', 'cgetvs']);

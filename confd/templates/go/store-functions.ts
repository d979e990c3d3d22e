/** confd's key-reading functions. They match confd's behavior in edge cases too. */
import type { ByteString } from '../../../core/util/bytes.ts';
import { GoCallError } from '../../../lib/go-template/errors.ts';
import { createKvPair, GoList, GoStruct } from '../../../lib/go-template/values.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { BadPatternError } from '../../../lib/text/glob.ts';
import { basePath, cleanPath } from '../../../lib/text/go-path.ts';
import type { TemplatePair } from '../../keys/reader.ts';
import { type FieldReaders, LazyFields } from './lazy-fields.ts';
import type { RenderContext, RenderFunction, TemplateKeys } from './render-context.ts';

/** Returns the value of a key. Keys are absolute, so a name without a leading slash has no value. */
export function readValue(key: ByteString, { keys, budget }: RenderContext): ByteString | undefined {
  if (!key.startsWith('/')) return undefined;
  const value = keys.value(byteStringToText(key));
  if (value !== undefined) budget.read(value.length);
  return value === undefined ? undefined : textToByteString(value);
}

export const hasValue = (key: ByteString, { keys }: RenderContext): boolean =>
  key.startsWith('/') && keys.exists(byteStringToText(key));

/** A template that lists only the keys needs no value decrypted. */
const PAIR_FIELDS: FieldReaders<TemplatePair> = {
  Key: ({ key }) => textToByteString(key),
  Value: ({ value }) => textToByteString(value),
};

export function missingKeyError(key: ByteString): GoCallError {
  return new GoCallError(`key does not exist: ${byteStringToText(key)}`);
}

function globPairs(pattern: ByteString, { keys, budget }: RenderContext): readonly TemplatePair[] {
  let found: ReturnType<TemplateKeys['glob']>;
  const visitedBefore = keys.visitedCount;
  try {
    found = keys.glob(byteStringToText(pattern));
  } catch (error) {
    throw error instanceof BadPatternError ? new GoCallError(error.message) : error;
  }
  budget.spend(keys.visitedCount - visitedBefore);
  return found;
}

function toNameList(list: readonly string[], { budget }: RenderContext): GoList {
  budget.spend(list.length);
  return new GoList('[]string', list.map(textToByteString));
}

function listChildren(path: ByteString, context: RenderContext): GoList {
  if (!path.startsWith('/')) return toNameList([], context);
  const clean = cleanPath(path);
  // At the root, confd lists keys but not directories.
  if (clean === '/')
    return toNameList(
      context.keys.glob('/*').map(({ key }) => basePath(key)),
      context,
    );
  return toNameList(context.keys.list(byteStringToText(clean), !path.endsWith('/')), context);
}

function listDirectories(path: ByteString, context: RenderContext): GoList {
  const clean = cleanPath(path);
  if (!path.startsWith('/') || clean === '/') return toNameList([], context);
  return toNameList(context.keys.listDirectories(byteStringToText(clean)), context);
}

export const storeFunctions: Readonly<Record<string, RenderFunction>> = {
  exists: {
    parameters: ['string'],
    run: ([key], context) => hasValue(key as ByteString, context),
  },
  get: {
    parameters: ['string'],
    run: ([key], context) => {
      const value = readValue(key as ByteString, context);
      if (value === undefined) throw missingKeyError(key as ByteString);
      return createKvPair(key as ByteString, value);
    },
  },
  getv: {
    parameters: ['string'],
    variadic: 'string',
    run: ([key, fallback], context) => {
      const value = readValue(key as ByteString, context) ?? fallback;
      if (value === undefined) throw missingKeyError(key as ByteString);
      return value;
    },
  },
  gets: {
    parameters: ['string'],
    run: ([pattern], context) =>
      new GoList(
        'memkv.KVPairs',
        globPairs(pattern as ByteString, context).map(
          (pair) => new GoStruct('memkv.KVPair', new LazyFields(pair, PAIR_FIELDS)),
        ),
      ),
  },
  getvs: {
    parameters: ['string'],
    run: ([pattern], context) =>
      new GoList(
        '[]string',
        globPairs(pattern as ByteString, context)
          .map(({ value }) => textToByteString(value))
          .sort(),
      ),
  },
  ls: { parameters: ['string'], run: ([path], context) => listChildren(path as ByteString, context) },
  lsdir: { parameters: ['string'], run: ([path], context) => listDirectories(path as ByteString, context) },
};

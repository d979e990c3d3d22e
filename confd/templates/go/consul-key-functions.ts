/** consul-template's key-value functions. Consul keys have no leading slash. */
import type { ByteString } from '../../../core/util/bytes.ts';
import { GoCallError } from '../../../lib/go-template/errors.ts';
import { GoList, GoMap, GoStruct, type GoValue } from '../../../lib/go-template/values.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { type FieldReaders, LazyFields } from './lazy-fields.ts';
import type { RenderContext, RenderFunction } from './render-context.ts';
import { hasValue, missingKeyError, readValue } from './store-functions.ts';

/** Returns '' for the root, or `/a/b`. */
function toPath(key: GoValue, context: RenderContext): ByteString {
  const [, name, suffix] = /^(.*)@([\w-]+)$/s.exec(key as ByteString) ?? [];
  const path = suffix !== undefined && isLocalDatacenter(suffix, context) ? name : key;
  return `/${path as ByteString}`.replace(/^\/+/, '/').replace(/\/+$/, '');
}

/** Any other suffix is part of the key, because Roster's keys may contain `@`. */
function isLocalDatacenter(name: string, { services }: RenderContext): boolean {
  try {
    services?.catalog.assertDatacenter(name);
    return services !== undefined;
  } catch (error) {
    if (error instanceof GoCallError) return false;
    throw error;
  }
}

/** A template that lists only the keys needs no value decrypted. */
const PAIR_FIELDS: FieldReaders<{ path: GoValue; key: ByteString; read: () => GoValue }> = {
  Path: ({ path }) => path,
  Key: ({ key }) => key,
  Value: ({ read }) => read(),
};

const createConsulKeyPair = (path: GoValue, key: ByteString, read: () => GoValue): GoStruct =>
  new GoStruct('*dependency.KeyPair', new LazyFields({ path, key, read }, PAIR_FIELDS));

function readPairs(prefix: GoValue, isRecursive: boolean, context: RenderContext): GoList {
  const root = toPath(prefix, context);
  const found: ByteString[] = [];
  const directories = prefix === '' ? [] : [root];
  for (const directory of directories) {
    const names = context.keys.list(byteStringToText(directory), false);
    context.budget.spend(names.length + 1);
    for (const name of names) {
      const path = `${directory}/${textToByteString(name)}`;
      if (hasValue(path, context)) found.push(path);
      if (isRecursive) directories.push(path);
    }
  }
  found.sort();
  return new GoList(
    '[]interface {}',
    found.map((path) =>
      createConsulKeyPair(path.slice(1), path.slice(root.length + 1), () => readValue(path, context)),
    ),
  );
}

/**
 * Where consul-template would block until keys exist, this fails the render instead, which also leaves the file
 * unchanged.
 */
function defineList(isRecursive: boolean, mayBeEmpty: boolean): RenderFunction {
  return {
    parameters: ['string'],
    run: ([prefix], context) => {
      const pairs = readPairs(prefix, isRecursive, context);
      if (pairs.length === 0 && !mayBeEmpty)
        throw new GoCallError(`no keys under ${byteStringToText(toPath(prefix, context))}/`);
      return pairs;
    },
  };
}

/** Returns each key-value pair's key segments and fields. */
function splitPairs(pairs: GoValue, { budget }: RenderContext): [ByteString[], GoStruct['fields']][] {
  const items = pairs instanceof GoList ? pairs.toArray() : [pairs];
  budget.spend(items.length);
  return items.map((pair) => {
    if (!(pair instanceof GoStruct && pair.type === '*dependency.KeyPair')) {
      throw new GoCallError('expected the result of ls or tree');
    }
    return [(pair.fields.get('Key') as ByteString).split('/'), pair.fields];
  });
}

/** Returns the child map with the given name, creating it if necessary. */
function getOrCreateChild(parent: Map<ByteString, GoValue>, name: ByteString): Map<ByteString, GoValue> {
  const child = parent.get(name) ?? new GoMap(new Map());
  if (!(child instanceof GoMap)) throw new GoCallError('a key has both a value and keys under it');
  parent.set(name, child);
  return child.entries as Map<ByteString, GoValue>;
}

function explode([pairs]: readonly GoValue[], context: RenderContext): GoMap {
  const root = new Map<ByteString, GoValue>();
  for (const [segments, fields] of splitPairs(pairs, context)) {
    const name = segments.pop() ?? '';
    segments.reduce(getOrCreateChild, root).set(name, fields.get('Value'));
  }
  return new GoMap(root);
}

function byKey([pairs]: readonly GoValue[], context: RenderContext): GoMap {
  const root = new Map<ByteString, GoValue>();
  for (const [[top = '', ...rest], fields] of splitPairs(pairs, context)) {
    const key = rest.join('/');
    if (key !== '')
      getOrCreateChild(root, top).set(
        key,
        createConsulKeyPair(fields.get('Path'), key, () => fields.get('Value')),
      );
  }
  return new GoMap(root);
}

export const consulLs = defineList(false, true);

export const consulKeyFunctions: Readonly<Record<string, RenderFunction>> = {
  key: {
    parameters: ['string'],
    run: ([key], context) => {
      const value = key === '' ? '' : readValue(toPath(key, context), context);
      if (value === undefined) throw missingKeyError(toPath(key, context));
      return value;
    },
  },
  keyOrDefault: {
    parameters: ['string', 'string'],
    run: ([key, fallback], context) => readValue(toPath(key, context), context) || fallback,
  },
  keyExists: {
    parameters: ['string'],
    run: ([key], context) => hasValue(toPath(key, context), context),
  },
  tree: defineList(true, true),
  safeLs: defineList(false, false),
  safeTree: defineList(true, false),
  explode: { parameters: ['any'], run: explode },
  byKey: { parameters: ['any'], run: byKey },
};

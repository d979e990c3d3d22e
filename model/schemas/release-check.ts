/** Validates all values of a release together. The caller supplies the JSON Schema checker. */
import { type ByteText, decodeUtf8, encodeUtf8 } from '../byte-text.ts';
import { createConflictPredicate } from '../config/document.ts';
import type { Marker } from '../config/tree.ts';
import { isStringList, parseObjectOrEmpty } from '../json.ts';
import { listAncestors } from '../releases/key-layout.ts';
import type { Values } from '../releases/values.ts';
import { listEntries, readIfPermitted, type Store } from '../store.ts';
import {
  findSchemaPrefix,
  formatSchemaKey,
  KEY_SYNTAX,
  parseSchemaKey,
  sliceSchemaName,
  stripProfile,
} from './schema.ts';

/** Schema keyword that lists the prefixes of lower layers, whose keys count toward `required`. */
export const LAYERS_KEYWORD = 'x-layers';
const LAYERS_MAX = 100;

export interface SchemaDirectory {
  readonly children: Map<
    string,
    SchemaDirectory | { readonly name: string; readonly bytes: ByteText; readonly marker: Marker | undefined }
  >;
  readonly external: Set<string>;
}

export interface SchemaSubject {
  readonly prefix: ByteText;
  readonly text: ByteText;
  /** The path from the schema's prefix to the directory. */
  readonly names: readonly string[];
  readonly folder: SchemaDirectory;
}

interface SchemaViolation {
  readonly prefix: ByteText;
  readonly rule: string;
}

/** Lists the prefixes of the schemas that can apply to keys under `prefix`, limited to those that the user may read. */
export async function listSchemaPrefixes(store: Store, prefix: ByteText): Promise<Set<ByteText>> {
  const reads = [...new Set([prefix, stripProfile(prefix)])].flatMap((candidate) => [
    listEntries(store, formatSchemaKey(candidate), { keysOnly: true }),
    ...listAncestors(candidate).map(async (outer) => (await store.get([formatSchemaKey(outer)])).entries),
  ]);
  const lists = await Promise.all(reads.map((read) => readIfPermitted(store, read)));
  return new Set(
    lists.flatMap((entries) => entries ?? []).flatMap((entry) => (entry && parseSchemaKey(entry.key)) ?? []),
  );
}

/** `check` returns the violated rule. Lower layers are read only if the release is invalid without them. */
export async function findSchemaViolation(
  store: Store,
  prefix: ByteText,
  releaseValues: Values,
  check: (subject: SchemaSubject) => string | undefined | Promise<string | undefined>,
): Promise<SchemaViolation | undefined> {
  const prefixes = await listSchemaPrefixes(store, prefix);
  const values = prefixes.size === 0 ? releaseValues : await mergeProfile(store, prefix, releaseValues);
  const owners = new Map(Array.from(values.keys(), (key) => [key, findSchemaPrefix(key, prefixes)]));
  for (const owner of new Set([findSchemaPrefix(prefix, prefixes), ...owners.values()])) {
    const [stored] = owner === undefined ? [] : (await store.get([formatSchemaKey(owner)])).entries;
    if (owner === undefined || stored === undefined) continue;
    const isOuter = [prefix, stripProfile(prefix)].some((candidate) => candidate.startsWith(owner));
    const names = isOuter ? toNames(sliceSchemaName(prefix, owner)) : [];
    const directory = createDirectory();
    const expandedPaths: string[][] = [];
    for (const [key, bytes] of values) {
      if (![key, stripProfile(key)].some((candidate) => candidate.startsWith(owner))) continue;
      const { names: all, marker } = parseKey(sliceSchemaName(key, owner), bytes === '');
      const path = all.slice(names.length);
      if (owners.get(key) === owner) addValue(directory, path, bytes, marker);
      else addExternal(directory, path);
      // Spring reads `server.port` as `server/port`.
      if (path.some((name) => /[.[]/.test(name)))
        expandedPaths.push(path.flatMap((name) => name.split(/[.[\]]+/)).filter(Boolean));
    }
    for (const path of expandedPaths) addExternal(directory, path);
    const subject = { prefix: owner, text: stored.value, names, folder: directory };
    if ((await check(subject)) === undefined) continue;
    for (const path of await readLayers(store, subject)) addExternal(directory, path.slice(names.length));
    const rule = await check(subject);
    if (rule !== undefined) return { prefix: owner, rule };
  }
  return undefined;
}

/** Overlays a profile's values on its application's values. */
async function mergeProfile(store: Store, prefix: ByteText, values: Values): Promise<Values> {
  const base = stripProfile(prefix);
  if (base === prefix) return values;
  const inherited = ((await readIfPermitted(store, listEntries(store, base))) ?? []).map(
    ({ key, value }) => [prefix + key.slice(base.length), value] as const,
  );
  const markers = [...values].filter(([key, value]) => parseKey(key, value === '').marker);
  const isReplaced = createConflictPredicate(markers.map(([key, value]) => ({ key, value })));
  const kept = inherited.filter(([key, value]) => !isReplaced({ key, value }));
  return new Map([...kept, ...values]);
}

/** Returns the key paths in the schema's lower layers. */
async function readLayers(store: Store, { text, names }: SchemaSubject): Promise<string[][]> {
  const declared = parseObjectOrEmpty(decodeUtf8(text) ?? '')[LAYERS_KEYWORD];
  const layers = (isStringList(declared) ? (declared as string[]) : []).slice(0, LAYERS_MAX);
  const paths: string[][] = [];
  for (const layer of layers.map((layerPrefix) => encodeUtf8(layerPrefix.replace(/\/?$/, '/')))) {
    for (const { key } of await listEntries(store, layer, { keysOnly: true })) {
      const path = toNames(key.slice(layer.length));
      if (names.every((name, index) => path[index] === name)) paths.push(path);
    }
  }
  return paths;
}

const parseKey = (key: ByteText, isValueEmpty: boolean) => KEY_SYNTAX.parseKey(decodeUtf8(key) ?? key, isValueEmpty);
const toNames = (key: ByteText): string[] => parseKey(key, true).names;
const createDirectory = (): SchemaDirectory => ({ children: new Map(), external: new Set() });

/** A directory hides a value of the same name, as in model/config/layers.ts. */
function addValue(root: SchemaDirectory, path: readonly string[], bytes: ByteText, marker: Marker | undefined): void {
  let directory = root;
  for (const [index, name] of path.entries()) {
    const child = directory.children.get(name);
    if (index === path.length - 1) {
      if (child === undefined || ('marker' in child && child.marker))
        directory.children.set(name, { name, bytes, marker });
      return;
    }
    const inner = child !== undefined && 'children' in child ? child : createDirectory();
    directory.children.set(name, inner);
    directory = inner;
  }
}

function addExternal(root: SchemaDirectory, path: readonly string[]): void {
  let directory = root;
  for (const name of path) {
    const child = directory.children.get(name);
    if (child === undefined) directory.external.add(name);
    if (child === undefined || !('children' in child)) return;
    directory = child;
  }
}

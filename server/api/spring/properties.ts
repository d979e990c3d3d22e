/** Names and values as Spring writes them: `db/host` is `db.host`, and `list/0` is `list[0]`. */
import { utf8ToText } from '../../../core/util/bytes.ts';
import { DEPTH_MAX, TOO_DEEP } from '../../../lib/formats/depth.ts';
import { type Directory, isListIndex, readList, setValue, splitKey } from '../../../model/config/tree.ts';
import { badRequest } from '../kv/errors.ts';
import { type Source, tooLarge } from './sources.ts';
import type { Work } from './work-queue.ts';

export type Properties = ReadonlyMap<string, string>;
export type Tree = Directory<string>;
export type Child = readonly [name: string, node: string | Tree];

/** Limit on the maps and lists of a document: a key of 200 bytes can create 100 of them. */
export const CONTAINERS_MAX = 200_000;

/** Omits values that are not UTF-8; they can be read individually. */
export function* readProperties({ values }: Source): Work<Properties> {
  const properties = new Map<string, string>();
  for (const [key, value] of values) {
    const name = nameOf(key);
    const text = utf8ToText(value);
    if (name !== '' && text !== undefined) properties.set(name, text);
    yield;
  }
  return properties;
}

function nameOf(key: string): string {
  let name = '';
  for (const part of splitKey(key)) {
    if (name !== '' && isIndex(part)) name += `[${part}]`;
    else name += name === '' ? part : `.${part}`;
  }
  return name;
}

/** Spring parses an index as a 32-bit integer. */
const isIndex = (name: string): boolean => name.length <= 9 && isListIndex(name);

/**
 * Spring's merge rule: the first source with a name decides, a list replaces a list as a whole, and a value never hides
 * the names under it. The result is sorted.
 */
export function* mergeSources(sources: readonly Source[]): Work<Properties> {
  const result = new Map<string, string>();
  const lists = new Map<string, Source>();
  for (const source of sources) {
    for (const [name, value] of yield* readProperties(source)) {
      yield;
      const bracket = name.indexOf('[');
      if (bracket > 0) {
        const list = name.slice(0, bracket);
        if (!lists.has(list)) lists.set(list, source);
        if (lists.get(list) !== source) continue;
      }
      if (!result.has(name)) result.set(name, value);
    }
  }
  const sorted = new Map<string, string>();
  for (const name of [...result.keys()].sort()) {
    sorted.set(name, result.get(name)!);
    yield;
  }
  return sorted;
}

/** Writes the properties in `order`, in which a name may recur. The last write wins, as in model/config/layers.ts. */
export function* buildTree(properties: Properties, order: Iterable<string> = properties.keys()): Work<Tree> {
  const root: Tree = new Map();
  let containers = 0;
  for (const name of order) {
    // The first and the last part can be empty.
    const names = name.split(/[.[\]]+/, DEPTH_MAX + 2).filter((part) => part !== '');
    if (names.length > DEPTH_MAX) {
      const hint = 'Shorten the key, or request the .properties format.';
      throw badRequest('TooDeep', `the property ${name.slice(0, 60)}... has ${TOO_DEEP}`, hint);
    }
    containers += setValue(root, names.length > 0 ? names : [name], properties.get(name)!);
    if (containers > CONTAINERS_MAX)
      throw tooLarge(`the configuration contains more than ${CONTAINERS_MAX} maps and lists`);
    yield;
  }
  return root;
}

/** Numeric names come first, in numeric order, and the others follow in alphabetical order. */
export function childrenOf(tree: Tree): { isList: boolean; children: Child[] } {
  const numbered: Child[] = [];
  const named: Child[] = [];
  for (const child of tree) (isIndex(child[0]) ? numbered : named).push(child);
  numbered.sort(([a], [b]) => Number(a) - Number(b));
  named.sort(([a], [b]) => (a < b ? -1 : 1));
  return { isList: readList(tree) !== undefined, children: numbered.concat(named) };
}

/** Names and values as Spring writes them: `db/host` is `db.host`, and `list/0` is `list[0]`. */
import { utf8ToText } from '../../../core/util/bytes.ts';
import { DEPTH_MAX, TOO_DEEP } from '../../../lib/formats/depth.ts';
import { badRequest } from '../kv/errors.ts';
import { type Source, tooLarge } from './sources.ts';
import type { Work } from './work-queue.ts';

export type Properties = ReadonlyMap<string, string>;
export type Tree = Map<string, string | Tree>;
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
  for (const part of key.split('/')) {
    if (part === '') continue;
    if (name !== '' && isIndex(part)) name += `[${part}]`;
    else name += name === '' ? part : `.${part}`;
  }
  return name;
}

const isIndex = (text: string): boolean => /^(?:0|[1-9][0-9]{0,8})$/.test(text);

/** The first source with a name decides. A list is taken as a whole, so that a shorter one replaces a longer one. */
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

/** If a name has both a value and children, the children win. */
export function* buildTree(properties: Properties): Work<Tree> {
  const root: Tree = new Map();
  let containers = 0;
  for (const [name, value] of properties) {
    // The first and the last part can be empty.
    const names = name.split(/[.[\]]+/, DEPTH_MAX + 2).filter((part) => part !== '');
    if (names.length > DEPTH_MAX) {
      const hint = 'Shorten the key, or request the .properties format.';
      throw badRequest('TooDeep', `the property ${name.slice(0, 60)}... has ${TOO_DEEP}`, hint);
    }
    const last = names.pop() ?? name;
    let parent = root;
    for (const part of names) {
      let next = parent.get(part);
      if (!(next instanceof Map)) {
        if (++containers > CONTAINERS_MAX) throw tooLarge(`the document exceeds ${CONTAINERS_MAX} maps and lists`);
        next = new Map();
        parent.set(part, next);
      }
      parent = next;
    }
    if (!(parent.get(last) instanceof Map)) parent.set(last, value);
    yield;
  }
  return root;
}

/** Numeric names come first, in numeric order. A node whose names are 0, 1, 2 and so on is a list. */
export function childrenOf(tree: Tree): { isList: boolean; children: Child[] } {
  const numbered: Child[] = [];
  const named: Child[] = [];
  for (const child of tree) (isIndex(child[0]) ? numbered : named).push(child);
  numbered.sort(([a], [b]) => Number(a) - Number(b));
  const isList = named.length === 0 && numbered.at(-1)?.[0] === `${tree.size - 1}`;
  return { isList, children: numbered.concat(named) };
}

/** Lossless mapping from a document to keys. See key-path.ts for the key syntax. */
import {
  formatKey,
  formatPropertyName,
  isIndexStep,
  type KeyPath,
  type PathStep,
  parseKey,
  parsePropertyName,
  toStep,
} from './key-path.ts';

/** Numbers and booleans are kept as their source text. */
type DocumentNode = string | null | DocumentNode[] | Map<string, DocumentNode>;

export interface DocumentEntry extends KeyPath {
  /** Empty for a marker. */
  readonly value: string;
}

/** `names` controls whether `a.b[0]` is a single name, or a path as in Java properties and Spring. */
export function listEntries(root: DocumentNode, names: 'literal' | 'paths'): DocumentEntry[] {
  const entries: DocumentEntry[] = [];
  const visit = (node: DocumentNode, steps: readonly PathStep[]): void => {
    if (typeof node === 'string') entries.push({ steps, value: node });
    else if (node === null) entries.push({ steps, marker: 'null', value: '' });
    else if (Array.isArray(node)) {
      entries.push({ steps, marker: 'list', value: '' });
      for (const [index, item] of node.entries()) visit(item, [...steps, { name: `${index}`, form: 'plain' }]);
    } else if (node.size === 0) entries.push({ steps, marker: 'map', value: '' });
    else
      for (const [name, child] of node)
        visit(child, names === 'literal' ? [...steps, toStep(name)] : extend(steps, name));
  };
  const extend = (parent: readonly PathStep[], name: string): PathStep[] => {
    const steps = [...parent];
    for (const step of parsePropertyName(name)) {
      // Only `a[0]` implies a list: `a[404]` may be a map key.
      if (isIndexStep(step) && step.name === '0') entries.push({ steps: [...steps], marker: 'list', value: '' });
      steps.push(step);
    }
    return steps;
  };
  visit(root, []);
  return entries.filter(({ steps }) => steps.length > 0);
}

/**
 * A tree cannot hold both `a.b` and `a.b.c`, so, like Spring's server, this makes `b.c` a sibling of `b`. `all`
 * includes the other layers. Returns a function that converts an entry.
 */
export function createCollisionResolver(all: readonly DocumentEntry[]): (entry: DocumentEntry) => DocumentEntry {
  const values = new Set(all.filter(({ marker }) => !marker).map(({ steps }) => formatPropertyName(steps)));
  return (entry) => {
    const steps: PathStep[] = [];
    for (const step of entry.steps) {
      const parent = steps.at(-1);
      const canJoin = parent !== undefined && parent.form !== 'bracketed' && !isIndexStep(parent) && !isIndexStep(step);
      if (!canJoin || !values.has(formatPropertyName(steps))) steps.push(step);
      else steps[steps.length - 1] = { name: formatPropertyName([parent, step]), form: 'literal' };
    }
    return { ...entry, steps };
  };
}

/** Returns a value that a reader would lose, because other entries are nested under it or have the same name. */
export function findShadowedValue(entries: readonly DocumentEntry[]): DocumentEntry | undefined {
  const encodePath = (steps: readonly PathStep[]): string => JSON.stringify(steps.map(({ name }) => name));
  const parents = new Set(entries.flatMap(({ steps }) => steps.map((_, at) => encodePath(steps.slice(0, at)))));
  const leaves = entries.filter(({ marker }) => marker !== 'list');
  const byPath = new Map(leaves.map(({ steps }) => [encodePath(steps), formatKey({ steps })]));
  const byName = new Map(leaves.map(({ steps }) => [formatPropertyName(steps), formatKey({ steps })]));
  return leaves.find(({ steps, marker }) => {
    const [path, key] = [encodePath(steps), formatKey({ steps })];
    return (!marker && parents.has(path)) || byPath.get(path) !== key || byName.get(formatPropertyName(steps)) !== key;
  });
}

export function toKeys(entries: Iterable<DocumentEntry>): Map<string, string> {
  return new Map(Array.from(entries, (entry) => [formatKey(entry), entry.value]));
}

type KeyValuePair = { readonly key: string; readonly value: { readonly length: number } };

/**
 * Returns a predicate for whether a leftover key would change the meaning of `pairs`: an item of a list that has since
 * shrunk, or the old form of a setting whose type has changed. Without `includesParents`, keys shadowed by `pairs` do
 * not count.
 */
export function createConflictPredicate(
  pairs: Iterable<KeyValuePair>,
  includesParents = true,
): (leftover: KeyValuePair) => boolean {
  /** Returns a key's path, followed by the paths of its ancestors. */
  const listLineage = ({ key, value }: KeyValuePair): string[] =>
    parseKey(key, value.length === 0).steps.map((_, at, steps) =>
      formatKey({ steps: steps.slice(0, steps.length - at) }),
    );
  const lineages = Array.from(pairs, listLineage);
  const defined = new Set(lineages.map(([own]) => own));
  const used = new Set<string | undefined>(lineages.flat());
  return (leftover) => {
    const paths = listLineage(leftover);
    return (includesParents && used.has(paths[0])) || paths.some((path) => defined.has(path));
  };
}

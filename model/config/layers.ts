/**
 * A configuration consists of layers, each of which is the keys under one prefix. Keys are written into one tree, layer
 * by layer and in key order within a layer. So a later layer replaces single values and list items, its value hides an
 * earlier directory and the reverse, and within one layer a directory hides a value. A marker (key-path.ts)
 * replaces whatever the earlier layers have at its path.
 */
import { formatPropertyName, isIndexStep, type KeyPath, parseKey, type Step } from './key-path.ts';
import { type Directory, isDirectory, setValue, type TreeNode } from './tree.ts';

export interface ConfigLayer {
  /** By key, without the prefix of the layer. */
  readonly values: Readonly<Record<string, string>>;
}

/**
 * Whether `key`, which begins with `prefix`, is an option of that layer. If another layer lies within it, as
 * `/web/prod/` within `/web/`, the keys there are options of the inner layer only.
 */
export function isOption(key: string, prefix: string, prefixes: readonly string[]): boolean {
  return !prefixes.some((other) => other.length > prefix.length && other.startsWith(prefix) && key.startsWith(other));
}

export function mergeLayers(layers: readonly ConfigLayer[]): Directory<string> {
  const root: Directory<string> = new Map();
  for (const { values } of layers) {
    const pairs = Object.entries(values).sort(([a], [b]) => (a < b ? -1 : 1));
    const entries = pairs.map(([key, value]) => ({ ...parseKey(key, value === ''), key, value }));
    for (const entry of markersFirst(entries)) writeEntry(root, entry, entry.value);
  }
  return root;
}

/** The order in which to write a layer, so that a marker never removes a key of its own layer. */
export function markersFirst<T extends Pick<KeyPath, 'marker'> & { readonly key: string }>(entries: readonly T[]): T[] {
  // The directory of a parent's key is shorter than that of its child's.
  const markers = entries
    .filter(({ marker }) => marker)
    .sort((a, b) => a.key.lastIndexOf('/') - b.key.lastIndexOf('/'));
  return markers.concat(entries.filter(({ marker }) => !marker));
}

/** If an earlier layer has both `log` and `log.file`, then `log/file` overrides the latter instead of hiding the former. */
export function resolveSteps<V>(root: Directory<V>, given: readonly Step[]): readonly Step[] {
  const steps: Step[] = [];
  let parent: Directory<V> | undefined = root;
  for (const step of given) {
    const last = steps.at(-1);
    const node: TreeNode<V> | undefined = last === undefined ? root : parent?.get(last.name);
    if (last && parent?.joined?.has(last.name) && node !== undefined && !isDirectory(node) && !isIndexStep(step)) {
      steps[steps.length - 1] = { name: formatPropertyName([last, step]), form: 'literal' };
    } else {
      parent = isDirectory<V>(node) ? node : undefined;
      steps.push(step);
    }
  }
  return steps;
}

/** Returns the number of directories created. */
export function writeEntry<V>(root: Directory<V>, { steps: given, marker }: KeyPath, value: V): number {
  const steps = resolveSteps(root, given);
  const leaf = marker === undefined ? value : Object.assign(new Map<string, TreeNode<V>>(), { marker });
  const created = setValue(
    root,
    steps.map(({ name }) => name),
    leaf,
  );
  let node: TreeNode<V> | undefined = root;
  for (const { name, form } of steps) {
    if (!isDirectory<V>(node)) break;
    if (form !== 'plain') node.marker = 'map';
    if (form === 'literal' && name.includes('.'))
      node.joined = (node.joined ?? new Set<string>()).add(name.slice(0, name.lastIndexOf('.')));
    node = node.get(name);
  }
  return created;
}

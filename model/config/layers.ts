/**
 * A configuration consists of layers, each holding the keys under one prefix. Keys are written into a single tree,
 * layer by layer and in key order within a layer. A later layer therefore replaces individual values and list items,
 * and its values shadow earlier directories and vice versa. Within a layer, a directory shadows a value. A marker
 * (key-path.ts) replaces whatever earlier layers have at its path.
 */
import { formatPropertyName, isIndexStep, type KeyPath, type PathStep, parseKey } from './key-path.ts';
import { type Directory, isDirectory, setValue, type TreeNode } from './tree.ts';

export interface ConfigLayer {
  /** Values by key, without the layer's prefix. */
  readonly values: Readonly<Record<string, string>>;
}

/**
 * Whether `key`, which starts with `prefix`, is an option of that layer. If another layer is nested inside it, such as
 * `/web/prod/` inside `/web/`, the nested keys belong only to the inner layer.
 */
export function belongsToLayer(key: string, prefix: string, prefixes: readonly string[]): boolean {
  return !prefixes.some((other) => other.length > prefix.length && other.startsWith(prefix) && key.startsWith(other));
}

export function mergeLayers(layers: readonly ConfigLayer[]): Directory<string> {
  const root: Directory<string> = new Map();
  for (const { values } of layers) {
    const pairs = Object.entries(values).sort(([a], [b]) => (a < b ? -1 : 1));
    const entries = pairs.map(([key, value]) => ({ ...parseKey(key, value === ''), key, value }));
    for (const entry of sortMarkersFirst(entries)) writeEntry(root, entry, entry.value);
  }
  return root;
}

/** Sorts a layer into write order, so that a marker never removes a key from its own layer. */
export function sortMarkersFirst<T extends Pick<KeyPath, 'marker'> & { readonly key: string }>(
  entries: readonly T[],
): T[] {
  // Parents sort first, because a parent key's directory is shorter than its child's.
  const markers = entries
    .filter(({ marker }) => marker)
    .sort((a, b) => a.key.lastIndexOf('/') - b.key.lastIndexOf('/'));
  return markers.concat(entries.filter(({ marker }) => !marker));
}

/** If an earlier layer has both `log` and `log.file`, then `log/file` overrides the latter instead of hiding the former. */
export function resolveSteps<V>(root: Directory<V>, given: readonly PathStep[]): readonly PathStep[] {
  const steps: PathStep[] = [];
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

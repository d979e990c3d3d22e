/**
 * Converts between keys and a tree: `db/host` is `host` in the directory `db`, and `hosts/0` is the first item of a
 * list.
 */

export type Marker = 'list' | 'map' | 'null';

/** A Map rather than an object, because a name can be `__proto__`. `V` must not itself be a Map. */
export interface Directory<V> extends Map<string, TreeNode<V>> {
  /** Set if a marker key declares the directory's type. `null` applies only while the directory is empty. */
  marker?: Marker | undefined;
  /** The names whose children are stored as siblings, such as `log` for `log.file`. */
  joined?: Set<string>;
}
export type TreeNode<V> = V | Directory<V>;

/** A configuration without a schema: strings, and directories of them. Only markers yield arrays and nulls. */
export interface ConfigTree {
  readonly [name: string]: string | ConfigTree;
}

export const isDirectory = <V>(node: TreeNode<V> | undefined): node is Directory<V> => node instanceof Map;

/** Ignores empty segments, as in `db//host`. */
export const splitKey = (key: string): string[] => key.split('/').filter((name) => name !== '');

export const isListIndex = (name: string): boolean => /^(?:0|[1-9]\d*)$/.test(name);

/**
 * The last write wins: the value replaces a directory at its path, and its parents replace values. Returns the number of
 * directories created.
 */
export function setValue<V>(root: Directory<V>, path: readonly string[], value: TreeNode<V>): number {
  const last = path.at(-1);
  if (last === undefined) return 0;
  let created = 0;
  let parent = root;
  for (const name of path.slice(0, -1)) {
    const child = parent.get(name);
    const directory: Directory<V> = isDirectory(child) ? child : new Map();
    if (directory !== child) created++;
    parent.set(name, directory);
    parent = directory;
  }
  parent.set(last, value);
  return created;
}

export function findNode<V>(root: Directory<V>, path: readonly string[]): TreeNode<V> | undefined {
  return path.reduce<TreeNode<V> | undefined>((node, name) => (isDirectory(node) ? node.get(name) : undefined), root);
}

/** Returns the items in order if the names are 0, 1, 2 and so on without a gap, and otherwise undefined. */
export function toListItems<V>(directory: Directory<V>): TreeNode<V>[] | undefined {
  const items: TreeNode<V>[] = [];
  for (let item = directory.get('0'); item !== undefined; item = directory.get(`${items.length}`)) items.push(item);
  const canBeList = directory.marker === 'list' || (directory.marker !== 'map' && items.length > 0);
  return canBeList && items.length === directory.size ? items : undefined;
}

export const isNull = <V>({ marker, size }: Directory<V>): boolean => marker === 'null' && size === 0;

/** All values in or under `node`, in no particular order. */
export function listValues<V>(node: TreeNode<V> | undefined): V[] {
  const values: V[] = [];
  // Iterative, because a key can be nested too deeply for recursion.
  for (const pending = [node]; pending.length > 0;) {
    const next = pending.pop();
    if (isDirectory(next)) for (const child of next.values()) pending.push(child);
    else if (next !== undefined) values.push(next);
  }
  return values;
}

/** Converts a tree to plain objects, using arrays for marked lists and for the directories in `lists`. */
export function toPlainObject(node: TreeNode<string>, lists?: ReadonlySet<Directory<string>>): unknown {
  if (!isDirectory(node)) return node;
  if (isNull(node)) return null;
  const items = node.marker === 'list' || lists?.has(node) ? toListItems(node) : undefined;
  if (items !== undefined) return items.map((item) => toPlainObject(item, lists));
  return Object.fromEntries([...node].map(([name, child]) => [name, toPlainObject(child, lists)]));
}

/** The keys of a document, each with a leading slash. As in confd, a name may be a path that includes `.` and `..`. */
export function flattenTree<V>(root: Directory<V>): Map<string, V> {
  const keys = new Map<string, V>();
  const visit = (directory: Directory<V>, parent: readonly string[]): void => {
    for (const [name, child] of directory) {
      const path = [...parent];
      for (const step of splitKey(name)) {
        if (step === '..') path.pop();
        else if (step !== '.') path.push(step);
      }
      if (isDirectory(child)) visit(child, path);
      else keys.set(`/${path.join('/')}`, child);
    }
  };
  visit(root, []);
  return keys;
}

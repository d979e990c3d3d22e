/**
 * Stores keys as a tree of path segments, so that listing a directory costs time proportional to its size. Each write
 * returns the key and the directories that it changed.
 */
import type { KeyValueText } from '../../lib/text/byte-text.ts';
import { compareText } from '../../lib/text/go-path.ts';

/** A key, a directory that contains keys, or both. */
export interface KeyNode {
  readonly name: string;
  /** The full key, or '' for the root. */
  readonly path: string;
  readonly parent: KeyNode | undefined;
  /** Undefined for a directory that is not also a key. */
  value: KeyValueText | undefined;
  children: Map<string, KeyNode> | undefined;
  /** Whether the key belongs to an expired instance that outage protection is holding. */
  isHeld: boolean;
}

/** The effect of one write. */
export interface TreeChange {
  key: string;
  /** Directories whose list of children or of subdirectories has changed. */
  names: readonly string[];
}

interface Node extends KeyNode {
  readonly parent: Node | undefined;
  children: Map<string, Node> | undefined;
  sorted: Node[] | undefined;
}

function isSameValue(a: KeyValueText | undefined, b: KeyValueText): boolean {
  if (typeof a === 'string' || typeof b === 'string' || a === undefined) return a === b;
  return Buffer.compare(a, b) === 0;
}

/**
 * Splits `/a/b` into segments. Returns undefined for a key that is relative, ends with a slash, or has an empty, `.` or
 * `..` segment.
 */
function splitKey(key: string): string[] | undefined {
  return isCleanKey(key) ? key.slice(1).split('/') : undefined;
}

/**
 * Returns whether a key is a normalized absolute path. The tree does not store other keys (`/a//b`, `/a/`, `/a/../b`,
 * `a`).
 */
export function isCleanKey(key: string): boolean {
  return key.startsWith('/') && !/\/\.{0,2}(?:\/|$)/.test(key);
}

function newNode(parent: Node | undefined, name: string): Node {
  const path = parent === undefined ? '' : `${parent.path}/${name}`;
  return { name, path, parent, value: undefined, children: undefined, sorted: undefined, isHeld: false };
}

/** Whether the node or any of its descendants is a key that is not held. */
export function hasStoredKey(node: KeyNode): boolean {
  if (node.value !== undefined && !node.isHeld) return true;
  for (const child of node.children?.values() ?? []) if (hasStoredKey(child)) return true;
  return false;
}

function listAncestors({ parent }: KeyNode): string[] {
  return parent === undefined ? [] : [parent.path, ...listAncestors(parent)];
}

export class KeyTree {
  readonly #root: Node = newNode(undefined, '');
  #size = 0;
  #heldCount = 0;

  /** Number of keys with a value. */
  get size(): number {
    return this.#size;
  }

  get root(): KeyNode {
    return this.#root;
  }

  /** Returns the node at a path ('' or `/a/b`), or undefined if there is no key at or under it. */
  node(path: string): KeyNode | undefined {
    if (path === '') return this.#root;
    const segments = splitKey(path);
    let node: Node | undefined = segments === undefined ? undefined : this.#root;
    for (const segment of segments ?? []) node = node?.children?.get(segment);
    return node;
  }

  /** Returns the children sorted by name. */
  children(node: KeyNode): readonly KeyNode[] {
    const own = node as Node;
    if (own.children === undefined) return [];
    own.sorted ??= [...own.children.values()].sort((a, b) => compareText(a.name, b.name));
    return own.sorted;
  }

  /** Sets a key, which must be normalized. Returns undefined if the value is unchanged. */
  set(key: string, value: KeyValueText, isHeld = false): TreeChange | undefined {
    const names: string[] = [];
    let node = this.#root;
    for (const segment of splitKey(key) ?? []) {
      let child = node.children?.get(segment);
      if (child === undefined) {
        if (node.children === undefined) {
          node.children = new Map();
          if (node.parent !== undefined) names.push(node.parent.path);
        }
        child = newNode(node, segment);
        node.children.set(segment, child);
        node.sorted = undefined;
        names.push(node.path);
      }
      node = child;
    }
    if (isSameValue(node.value, value) && node.isHeld === isHeld) return undefined;
    const changed = this.#setHeld(node, isHeld);
    if (node.value === undefined) this.#size++;
    node.value = value;
    return { key, names: changed ?? names };
  }

  /** Removes a key. Returns undefined if there is none. */
  delete(key: string): TreeChange | undefined {
    let node = this.node(key) as Node | undefined;
    if (node?.value === undefined) return undefined;
    node.value = undefined;
    this.#size--;
    const changed = this.#setHeld(node, false);
    const names: string[] = [];
    while (node.parent !== undefined && node.value === undefined && node.children === undefined) {
      const { parent } = node as { parent: Node };
      parent.children!.delete(node.name);
      parent.sorted = undefined;
      names.push(parent.path);
      if (parent.children!.size === 0) {
        parent.children = undefined;
        if (parent.parent !== undefined) names.push(parent.parent.path);
      }
      node = parent;
    }
    return { key, names: changed ?? names };
  }

  /** While any key is held, a write can reveal or hide any ancestor directory for resources that opt out of holds. */
  #setHeld(node: Node, isHeld: boolean): string[] | undefined {
    const wasHolding = this.#heldCount > 0;
    this.#heldCount += Number(isHeld) - Number(node.isHeld);
    node.isHeld = isHeld;
    return wasHolding || isHeld ? listAncestors(node) : undefined;
  }

  /** Yields all keys at or under a path, in no particular order. */
  *keysUnder(path: string): Generator<string> {
    const start = this.node(path);
    const stack = start === undefined ? [] : [start];
    for (let node = stack.pop(); node !== undefined; node = stack.pop()) {
      if (node.value !== undefined) yield node.path;
      // Push one at a time, because spreading a large directory could exceed the argument limit.
      for (const child of node.children?.values() ?? []) stack.push(child);
    }
  }
}

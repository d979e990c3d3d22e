/**
 * The stored keys that back a tree. During a canary, the tree shows the canary's changes while the stored values are
 * kept here.
 */
import type { KeyValueText } from '../../lib/text/byte-text.ts';
import { isCleanKey, type KeyNode, type KeyTree, type TreeChange } from './key-tree.ts';
import { inScope } from './scope.ts';

/** Undefined represents a missing key. */
type Value = KeyValueText | undefined;

/** Indexed by key. `value` is visible for as long as the stored value equals `before`. */
export type ValueOverlay = ReadonlyMap<string, { readonly before: Value; readonly value: Value }>;

interface OverlayEntry {
  readonly before: Value;
  readonly value: Value;
  stored: Value;
}

export class BackingKeys {
  readonly #tree: KeyTree;
  readonly #overlayEntries = new Map<string, OverlayEntry>();

  constructor(tree: KeyTree) {
    this.#tree = tree;
  }

  /** Returns undefined if the tree does not change. */
  set(key: string, value: KeyValueText, isHeld = false): TreeChange | undefined {
    const overlaid = this.#overlayEntries.get(key);
    if (overlaid === undefined) return this.#tree.set(key, value, isHeld);
    return isHeld ? undefined : this.#store(key, overlaid, value);
  }

  /** Returns undefined if the tree does not change. */
  delete(key: string): TreeChange | undefined {
    const overlaid = this.#overlayEntries.get(key);
    return overlaid === undefined ? this.#tree.delete(key) : this.#store(key, overlaid, undefined);
  }

  has(key: string): boolean {
    const { stored } = this.#overlayEntries.get(key) ?? { stored: this.#tree.node(key)?.value };
    return stored !== undefined;
  }

  /** Returns all keys at or under a path. */
  keysUnder(path: string): string[] {
    const keys = [...this.#tree.keysUnder(path)].filter((key) => !this.#overlayEntries.has(key));
    for (const [key, { stored }] of this.#overlayEntries)
      if (stored !== undefined && inScope(path, key)) keys.push(key);
    return keys;
  }

  /** Whether a key under a directory passes `test`. Stops at the first match. */
  hasKeyUnder(directory: string, test: (key: string) => boolean): boolean {
    const search = (node: KeyNode | undefined): boolean => {
      for (const child of node?.children?.values() ?? [])
        if ((this.has(child.path) && test(child.path)) || search(child)) return true;
      return false;
    };
    return search(this.#tree.node(directory));
  }

  /** Replaces or removes the overlay for the keys under `prefix`. */
  replace(prefix: string, overlay: ValueOverlay = new Map()): TreeChange[] {
    const changes: (TreeChange | undefined)[] = [];
    for (const [key, { stored }] of this.#overlayEntries) {
      if (!key.startsWith(prefix) || overlay.has(key)) continue;
      this.#overlayEntries.delete(key);
      changes.push(this.#writeToTree(key, stored));
    }
    for (const [key, change] of overlay) {
      if (!isCleanKey(key)) continue;
      const { stored } = this.#overlayEntries.get(key) ?? { stored: this.#tree.node(key)?.value };
      const overlaid = { ...change, stored };
      this.#overlayEntries.set(key, overlaid);
      changes.push(this.#store(key, overlaid, stored));
    }
    return changes.filter((change) => change !== undefined);
  }

  #store(key: string, overlaid: OverlayEntry, stored: Value): TreeChange | undefined {
    overlaid.stored = stored;
    return this.#writeToTree(key, isSameValue(stored, overlaid.before) ? overlaid.value : stored);
  }

  #writeToTree(key: string, value: Value): TreeChange | undefined {
    return value === undefined ? this.#tree.delete(key) : this.#tree.set(key, value);
  }
}

const isSameValue = (a: Value, b: Value): boolean =>
  typeof a === 'object' && typeof b === 'object' ? Buffer.compare(a, b) === 0 : a === b;

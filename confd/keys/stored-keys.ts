/**
 * The keys of the store behind a tree. While a release is tried, the tree has its values below that prefix, and the keys
 * themselves are kept here.
 */
import type { KeyValueText } from '../../lib/text/byte-text.ts';
import { type Change, isCleanKey, type KeyTree } from './key-tree.ts';
import { inScope } from './scope.ts';

export type Values = ReadonlyMap<string, KeyValueText>;

export class StoredKeys {
  readonly #tree: KeyTree;
  /** By prefix, which ends with a slash. */
  readonly #hidden = new Map<string, Map<string, KeyValueText>>();

  constructor(tree: KeyTree) {
    this.#tree = tree;
  }

  /** Returns undefined if the tree does not change. */
  set(key: string, value: KeyValueText, isHeld = false): Change | undefined {
    const hidden = this.#hiddenWith(key);
    if (hidden === undefined) return this.#tree.set(key, value, isHeld);
    if (!isHeld) hidden.set(key, value);
    return undefined;
  }

  /** Returns undefined if the tree does not change. */
  delete(key: string): Change | undefined {
    const hidden = this.#hiddenWith(key);
    if (hidden === undefined) return this.#tree.delete(key);
    hidden.delete(key);
    return undefined;
  }

  /** All keys at or below a path. */
  under(path: string): string[] {
    const shown = [...this.#tree.keysUnder(path)].filter((key) => this.#hiddenWith(key) === undefined);
    const hidden = [...this.#hidden.values()].flatMap((keys) => [...keys.keys()]);
    return [...shown, ...hidden.filter((key) => inScope(path, key))];
  }

  /** Shows `values` in place of all keys below `prefix`, or the keys again without them. */
  replace(prefix: string, values: Values | undefined): Change[] {
    const shown = this.#below(prefix);
    const stored = this.#hidden.get(prefix) ?? shown;
    if (values === undefined) this.#hidden.delete(prefix);
    else this.#hidden.set(prefix, stored);
    const wanted = values ?? stored;
    const changes = [...shown.keys()].filter((key) => !wanted.has(key)).map((key) => this.#tree.delete(key));
    for (const [key, value] of wanted) if (isCleanKey(key)) changes.push(this.#tree.set(key, value));
    return changes.filter((change) => change !== undefined);
  }

  #below(prefix: string): Map<string, KeyValueText> {
    const found = new Map<string, KeyValueText>();
    for (const key of this.#tree.keysUnder(prefix.slice(0, -1))) {
      if (key.startsWith(prefix)) found.set(key, this.#tree.node(key)!.value!);
    }
    return found;
  }

  #hiddenWith(key: string): Map<string, KeyValueText> | undefined {
    if (this.#hidden.size === 0) return undefined;
    for (const [prefix, keys] of this.#hidden) if (key.startsWith(prefix)) return keys;
    return undefined;
  }
}

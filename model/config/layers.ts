/**
 * A configuration consists of layers, each of which is the keys under one prefix. Keys are written into one tree, layer
 * by layer and in key order within a layer. So a later layer replaces single values and list items, its value hides an
 * earlier directory and the reverse, and within one layer a directory hides a value.
 */
import { type Directory, setValue, splitKey } from './tree.ts';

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
    const entries = Object.entries(values).sort(([a], [b]) => (a < b ? -1 : 1));
    for (const [key, value] of entries) setValue(root, splitKey(key), value);
  }
  return root;
}

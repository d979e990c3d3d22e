/**
 * Finds services whose names differ from a given name only in case, which Consul ignores. Watching all services would
 * be too expensive, so this reads individual keys, and only while the exact name has no instances.
 */
import { ignoreDenial } from '../../client/kv/denial.ts';
import { prefixRange } from '../../client/kv/key.ts';
import type { MirrorClient } from '../../client/mirror/mirror.ts';
import { DEFAULT_PREFIXES } from '../../model/services/layout.ts';

const VARIANTS_MAX = 16;

/** Skips any layout that the user is not permitted to list. */
export async function findNameVariants(client: MirrorClient, name: string, signal: AbortSignal): Promise<string[]> {
  const exists = async (prefix: string): Promise<boolean> => {
    const request = { ...prefixRange(prefix), limit: 1, keys_only: true };
    return ((await client.range(request, { signal }).catch(ignoreDenial))?.kvs.length ?? 0) > 0;
  };
  const search = async (root: string): Promise<string[]> => {
    let prefixes = [''];
    for (const letter of `${name}/`) {
      const cases = [...new Set([letter, letter.toLowerCase(), letter.toUpperCase()])];
      const candidates = prefixes.flatMap((start) => cases.map((each) => start + each));
      const found = await Promise.all(candidates.map((start) => exists(`${root}/${start}`)));
      prefixes = candidates.filter((_, i) => found[i]).slice(0, VARIANTS_MAX);
    }
    return prefixes.map((start) => start.slice(0, -1));
  };
  const found = await Promise.all(Object.values(DEFAULT_PREFIXES).map(search));
  return [...new Set(found.flat())].filter((other) => isVariant(name, other));
}

export const isVariant = (name: string, other: string): boolean =>
  other !== name && other.toLowerCase() === name.toLowerCase();

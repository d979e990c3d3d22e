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
    let starts = [''];
    for (const letter of `${name}/`) {
      const cases = [...new Set([letter, letter.toLowerCase(), letter.toUpperCase()])];
      const longer = starts.flatMap((start) => cases.map((each) => start + each));
      const found = await Promise.all(longer.map((start) => exists(`${root}/${start}`)));
      starts = longer.filter((_, i) => found[i]).slice(0, VARIANTS_MAX);
    }
    return starts.map((start) => start.slice(0, -1));
  };
  const found = await Promise.all(Object.values(DEFAULT_PREFIXES).map(search));
  return [...new Set(found.flat())].filter((other) => isVariant(name, other));
}

export const isVariant = (name: string, other: string): boolean =>
  other !== name && other.toLowerCase() === name.toLowerCase();

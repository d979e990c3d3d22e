/**
 * Finds a key's counterparts under sibling prefixes, such as `/config/staging/app/port` for `/config/prod/app/port`.
 */
import { type Bytes, prefixEnd, toText } from './bytes.ts';
import { readChildren } from './children.ts';
import { readPrefix } from './keys.ts';

export interface Sibling {
  readonly key: Bytes;
  /** The path segment that differs, in the sibling and in the original key: `staging` and `prod`. */
  readonly folder: string;
  readonly own: string;
  /** If false, only the prefix that would contain the key exists. */
  readonly exists: boolean;
}

/** Maximum number of ancestor prefixes to search for neighbors, and of neighbors in total. */
const LEVELS_MAX = 6;
const NEIGHBORS_MAX = 24;

/** Siblings that diverge closest to the root come first. */
export async function findSiblings(key: Bytes): Promise<Sibling[]> {
  const levels: Bytes[] = [];
  for (let at = key.indexOf('/', 1); at >= 0 && levels.length < LEVELS_MAX; at = key.indexOf('/', at + 1))
    levels.push(key.slice(0, at + 1));
  const neighbors = await Promise.all(levels.map(listNeighbors));
  const candidates = levels
    .flatMap((level, i) =>
      neighbors[i]!.map((at) => ({
        key: at + key.slice(level.length),
        folder: getLastSegment(at),
        own: getLastSegment(level),
        level,
      })),
    )
    .slice(0, NEIGHBORS_MAX);
  const found = await Promise.all(candidates.map(async (each) => ({ ...each, exists: await hasKeys(each.key, '') })));
  // If the key exists under one prefix, that prefix's neighbors are candidates too.
  const matchedLevels = new Set(found.filter(({ exists }) => exists).map(({ level }) => level));
  if (matchedLevels.size > 0) return found.filter(({ level }) => matchedLevels.has(level));
  // Any prefix could contain the key as a direct child, so only a shared deeper path shows that two prefixes are
  // similar.
  const isSimilar = await Promise.all(
    found.map(async ({ key: other, level }) => {
      const parent = other.slice(0, other.lastIndexOf('/') + 1);
      return key.slice(level.length).includes('/') && hasKeys(parent, prefixEnd(parent));
    }),
  );
  return found.filter((_, i) => isSimilar[i]);
}

async function hasKeys(key: Bytes, end: Bytes): Promise<boolean> {
  const { count } = await readPrefix(key, { range_end: btoa(end), limit: '1', keys_only: true });
  return count > 0;
}

/** Returns the other prefixes under the parent of `prefix`, or none if the user cannot read them. */
async function listNeighbors(prefix: Bytes): Promise<Bytes[]> {
  const parent = prefix.slice(0, prefix.lastIndexOf('/', prefix.length - 2) + 1);
  try {
    const { children } = await readChildren(parent, { separator: '/', cursor: undefined });
    return children.filter(({ at, keys }) => keys !== undefined && at !== prefix).map(({ at }) => at);
  } catch {
    return [];
  }
}

function getLastSegment(prefix: Bytes): string {
  const name = prefix.slice(prefix.lastIndexOf('/', prefix.length - 2) + 1, -1);
  return toText(name) ?? name;
}

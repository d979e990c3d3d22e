/** Where else a key stands at the same place: `/config/staging/app/port` beside `/config/prod/app/port`. */
import { type Bytes, prefixEnd, toText } from './bytes.ts';
import { readChildren } from './children.ts';
import { readPrefix } from './keys.ts';

export interface Sibling {
  readonly key: Bytes;
  /** The folder that differs, and the one of the key itself: `staging` and `prod`. */
  readonly folder: string;
  readonly own: string;
  /** Otherwise only the folder exists that it would be in. */
  readonly exists: boolean;
}

/** Folders above the key whose neighbours are looked at, and neighbours altogether. */
const LEVELS_MAX = 6;
const NEIGHBOURS_MAX = 24;

/** Those whose difference is nearest to the root come first. */
export async function siblingsOf(key: Bytes): Promise<Sibling[]> {
  const levels: Bytes[] = [];
  for (let at = key.indexOf('/', 1); at >= 0 && levels.length < LEVELS_MAX; at = key.indexOf('/', at + 1))
    levels.push(key.slice(0, at + 1));
  const neighbours = await Promise.all(levels.map(neighboursOf));
  const candidates = levels
    .flatMap((level, i) =>
      neighbours[i]!.map((at) => ({
        key: at + key.slice(level.length),
        folder: lastName(at),
        own: lastName(level),
        level,
      })),
    )
    .slice(0, NEIGHBOURS_MAX);
  const found = await Promise.all(candidates.map(async (each) => ({ ...each, exists: await hasKeys(each.key, '') })));
  // Where one folder has the key, its neighbours could.
  const places = new Set(found.filter(({ exists }) => exists).map(({ level }) => level));
  if (places.size > 0) return found.filter(({ level }) => places.has(level));
  // Any folder could have a key directly, so only deeper ones show that they are alike.
  const alike = await Promise.all(
    found.map(async ({ key: other, level }) => {
      const folder = other.slice(0, other.lastIndexOf('/') + 1);
      return key.slice(level.length).includes('/') && hasKeys(folder, prefixEnd(folder));
    }),
  );
  return found.filter((_, i) => alike[i]);
}

async function hasKeys(key: Bytes, end: Bytes): Promise<boolean> {
  const { count } = await readPrefix(key, { range_end: btoa(end), limit: '1', keys_only: true });
  return count > 0;
}

/** The other folders in the parent of `folder`; none if they may not be read. */
async function neighboursOf(folder: Bytes): Promise<Bytes[]> {
  const parent = folder.slice(0, folder.lastIndexOf('/', folder.length - 2) + 1);
  try {
    const { children } = await readChildren(parent, { separator: '/', cursor: undefined });
    return children.filter(({ at, keys }) => keys !== undefined && at !== folder).map(({ at }) => at);
  } catch {
    return [];
  }
}

function lastName(folder: Bytes): string {
  const name = folder.slice(folder.lastIndexOf('/', folder.length - 2) + 1, -1);
  return toText(name) ?? name;
}

/**
 * The recorded surface of each released version. An entry is one line, such as `flag rosterctl put --ttl VALUE`. It
 * contains everything that must not change, so a changed entry is a missing entry.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/** The entries that each version added, by the name of its list. */
export type Lists = ReadonlyMap<string, readonly string[]>;

export const LISTS_DIRECTORY = 'test/compatibility/surface/versions';

export function readLists(directory = LISTS_DIRECTORY): Lists {
  const readEntries = (file: string) => readFileSync(join(directory, file), 'utf8').match(/^.+$/gm) ?? [];
  return new Map(readdirSync(directory).map((file) => [basename(file, '.txt'), readEntries(file)]));
}

/** Writes the entries that no other list has, and returns them. */
export function writeList(name: string, surface: readonly string[], directory = LISTS_DIRECTORY): string[] {
  const known = new Set([...readLists(directory)].flatMap(([other, entries]) => (other === name ? [] : entries)));
  const added = [...new Set(surface)].filter((entry) => !known.has(entry)).sort();
  writeFileSync(join(directory, `${name}.txt`), added.map((entry) => `${entry}\n`).join(''));
  return added;
}

/** Lists the released entries that `surface` lacks, as `LIST: ENTRY`. */
export function findMissing(lists: Lists, surface: readonly string[]): string[] {
  // A flag that ends in `?` may or may not take a value.
  const present = new Set(surface.flatMap((entry) => [entry, `${entry.replace(/ VALUE$/, '')} ?`]));
  return [...lists].flatMap(([name, entries]) =>
    entries.filter((entry) => !present.has(entry)).map((entry) => `${name}: ${entry}`),
  );
}

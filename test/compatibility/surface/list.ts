/**
 * The recorded surface of the last released version. An entry is one line, such as `flag rosterctl put --ttl VALUE`.
 * It contains everything that must not change, so a changed entry is a missing entry.
 */
import { readFileSync, writeFileSync } from 'node:fs';

const LIST_PATH = 'test/compatibility/surface/released.txt';

export interface SurfaceList {
  readonly version: string;
  readonly entries: readonly string[];
}

export function readList(): SurfaceList {
  const [version, ...entries] = readFileSync(LIST_PATH, 'utf8').trimEnd().split('\n');
  return { version: version!, entries };
}

export function writeList({ version, entries }: SurfaceList): void {
  writeFileSync(LIST_PATH, `${[version, ...[...new Set(entries)].sort()].join('\n')}\n`);
}

/** Lists the released entries that `surface` lacks. */
export function findMissing(released: readonly string[], surface: readonly string[]): string[] {
  // A flag that ends in `?` may or may not take a value.
  const present = new Set(surface.flatMap((entry) => [entry, `${entry.replace(/ VALUE$/, '')} ?`]));
  return released.filter((entry) => !present.has(entry));
}

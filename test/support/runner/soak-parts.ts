/** Splits the soak tier into parts for `npm run soak -- PART`. Keep each part under 90 minutes on two cores. */
import { readFileSync } from 'node:fs';

/** Maps each part to the path prefixes of its test files. */
export type SoakParts = Readonly<Record<string, readonly string[]>>;

export const SOAK_PARTS: SoakParts = JSON.parse(readFileSync('.ci/soak-parts.json', 'utf8'));

/** Lists the parts with the longest prefix that matches `file`. A valid table yields exactly one. */
export function findParts(file: string, parts = SOAK_PARTS): string[] {
  const matches = Object.entries(parts).flatMap(([part, prefixes]) =>
    prefixes.filter((prefix) => file.startsWith(prefix)).map(({ length }) => ({ part, length })),
  );
  const longest = Math.max(...matches.map(({ length }) => length));
  return matches.filter(({ length }) => length === longest).map(({ part }) => part);
}

/** Returns the files that belong to `part`, or all files if `part` is unset. */
export function selectPart(files: readonly string[], part: string | undefined, parts = SOAK_PARTS): string[] {
  if (!part) return [...files];
  const selected = files.filter((file) => findParts(file, parts).includes(part));
  if (selected.length === 0) throw new Error(`soak part "${part}" has no test files; see .ci/soak-parts.json`);
  return selected;
}

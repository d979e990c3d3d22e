/** Suggests corrections for a mistyped name. */

/** One typo is allowed per LETTERS_PER_TYPO letters, up to TYPOS_MAX. */
const LETTERS_PER_TYPO = 4;
const TYPOS_MAX = 3;

/** Returns the names in `known` that are close to `word` or start with it, most similar first. */
export function findSimilarNames(word: string, known: Iterable<string>): string[] {
  const allowed = Math.min(Math.ceil(word.length / LETTERS_PER_TYPO), TYPOS_MAX);
  const found: { name: string; distance: number }[] = [];
  for (const name of new Set(known)) {
    const distance = editDistance(word.toLowerCase(), name.toLowerCase());
    if (distance <= allowed || (word.length > 1 && name.startsWith(word))) found.push({ name, distance });
  }
  return found.sort((a, b) => a.distance - b.distance).map(({ name }) => name);
}

/** Optimal string alignment distance: counts insertions, deletions, substitutions and adjacent transpositions. */
function editDistance(a: string, b: string): number {
  let [beforeLast, last]: [number[], number[]] = [[], Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const substitutionCost = last[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1);
      const transpositionCost =
        i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1] ? beforeLast[j - 2]! + 1 : substitutionCost;
      row.push(Math.min(substitutionCost, transpositionCost, last[j]! + 1, row[j - 1]! + 1));
    }
    [beforeLast, last] = [last, row];
  }
  return last[b.length]!;
}

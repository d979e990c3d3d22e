/** Suggests corrections for a mistyped name. */

/** One typo is allowed per LETTERS_PER_TYPO letters, up to TYPOS_MAX. */
const LETTERS_PER_ERROR = 4;
const ERRORS_MAX = 3;

/** Returns the names in `known` that are close to `word` or start with it, most similar first. */
export function similarNames(word: string, known: Iterable<string>): string[] {
  const allowed = Math.min(Math.ceil(word.length / LETTERS_PER_ERROR), ERRORS_MAX);
  const found: { name: string; distance: number }[] = [];
  for (const name of new Set(known)) {
    const distance = typingErrors(word.toLowerCase(), name.toLowerCase());
    if (distance <= allowed || (word.length > 1 && name.startsWith(word))) found.push({ name, distance });
  }
  return found.sort((a, b) => a.distance - b.distance).map(({ name }) => name);
}

/** Optimal string alignment distance: counts insertions, deletions, substitutions and adjacent transpositions. */
function typingErrors(a: string, b: string): number {
  let [beforeLast, last]: [number[], number[]] = [[], Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const replaced = last[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1);
      const exchanged =
        i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1] ? beforeLast[j - 2]! + 1 : replaced;
      row.push(Math.min(replaced, exchanged, last[j]! + 1, row[j - 1]! + 1));
    }
    [beforeLast, last] = [last, row];
  }
  return last[b.length]!;
}

import { diffArrays } from 'diff';

/** Blame is skipped for longer texts, and for versions that take too long to diff. */
const CHARACTERS_MAX = 200_000;
const DIFF_OPTIONS = { timeout: 50 };

/**
 * For each line of the latest text, returns the index in `texts` (newest first) of the version that wrote it. An entry
 * is undefined if the line predates all versions or its origin is unknown.
 */
export function blameLines(texts: readonly string[], hasFirst: boolean): (number | undefined)[] {
  const [latest = ''] = texts;
  let newer = latest.split('\n');
  const writers = newer.map((): number | undefined => undefined);
  /** Maps each line of `newer` to its index in the latest text, or to undefined if the line no longer exists. */
  let positions: (number | undefined)[] = newer.map((_, i) => i);
  for (const [i, text] of texts.entries()) {
    const isLast = i === texts.length - 1;
    const older = texts[i + 1]?.split('\n') ?? [];
    if (text.length > CHARACTERS_MAX || (isLast && !hasFirst)) break;
    const changes = isLast ? [{ value: newer, added: true, removed: false }] : diffArrays(older, newer, DIFF_OPTIONS);
    if (changes === undefined) break;
    const next: (number | undefined)[] = [];
    let at = 0;
    for (const { value, added, removed } of changes) {
      for (const _ of value) {
        const position = removed ? undefined : positions[at++];
        if (!added) next.push(position);
        else if (position !== undefined) writers[position] = i;
      }
    }
    [newer, positions] = [older, next];
  }
  return writers;
}

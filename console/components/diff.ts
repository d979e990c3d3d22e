/** Line-based diffs for display, and three-way merges. */
import { diffArrays, diffLines, diffWordsWithSpace } from 'diff';

export interface LineSegment {
  readonly text: string;
  readonly changed: boolean;
}

export interface Line {
  readonly kind: 'same' | 'add' | 'del' | 'gap';
  /** The line number in the text that contains the line or, for a gap, the number of omitted lines. */
  readonly n: number;
  readonly parts: readonly LineSegment[];
}

export interface LineDiff {
  readonly lines: readonly Line[];
  readonly added: number;
  readonly removed: number;
}

/** Unchanged lines shown around a change. */
const CONTEXT_LINES = 3;
/** Texts that take longer than this timeout to diff are not compared line by line. */
const DIFF_OPTIONS = { timeout: 300 };

/** Returns undefined if the comparison takes too long. */
export function computeDiff(before: string, after: string): LineDiff | undefined {
  if (before === after) return { lines: [], added: 0, removed: 0 };
  // Most changes are small, and diffing a long text on every keystroke would cause input lag.
  const { start, end } = findChangedRange(before, after);
  const changes = diffLines(
    before.slice(start, before.length - end),
    after.slice(start, after.length - end),
    DIFF_OPTIONS,
  );
  if (changes === undefined) return undefined;
  const lines: Line[] = [];
  const skipped = countLines(before, 0, start);
  let [added, removed, oldLine, newLine] = [0, 0, skipped + 1, skipped + 1];
  for (let i = 0; i < changes.length; i++) {
    const change = changes[i]!;
    const texts = splitLines(change.value);
    if (change.removed) {
      const next = changes[i + 1];
      const others = next?.added === true ? splitLines(next.value) : [];
      const pairs =
        texts.length === others.length ? texts.map((text, j) => diffLineWords(text, others[j]!)) : undefined;
      const [removedLines, addedLines] = [new Set(texts.map(stripLineEnding)), new Set(others.map(stripLineEnding))];
      texts.forEach((text, j) => {
        lines.push({ kind: 'del', n: oldLine++, parts: pairs?.[j]?.before ?? highlightLineEnding(text, addedLines) });
      });
      others.forEach((text, j) => {
        lines.push({ kind: 'add', n: newLine++, parts: pairs?.[j]?.after ?? highlightLineEnding(text, removedLines) });
      });
      removed += texts.length;
      added += others.length;
      if (others.length > 0) i++;
    } else if (change.added) {
      for (const text of texts) lines.push({ kind: 'add', n: newLine++, parts: toUnchangedSegments(text) });
      added += texts.length;
    } else {
      for (const text of texts) lines.push({ kind: 'same', n: newLine++, parts: toUnchangedSegments(text) });
      oldLine += texts.length;
    }
  }
  return {
    lines: collapseUnchanged(lines, skipped, countLines(after, after.length - end, after.length)),
    added,
    removed,
  };
}

/**
 * Returns how many leading and trailing characters can be skipped: whole identical lines, excluding the context shown
 * around a change.
 */
function findChangedRange(before: string, after: string): { start: number; end: number } {
  const shorter = Math.min(before.length, after.length);
  let start = 0;
  while (start < shorter && before.charCodeAt(start) === after.charCodeAt(start)) start++;
  let end = 0;
  while (
    end < shorter - start &&
    before.charCodeAt(before.length - 1 - end) === after.charCodeAt(after.length - 1 - end)
  )
    end++;
  for (let i = 0; i <= CONTEXT_LINES && start > 0; i++)
    start = start === 1 ? 0 : before.lastIndexOf('\n', start - 2) + 1;
  for (let i = 0; i <= CONTEXT_LINES && end > 0; i++) {
    const next = before.indexOf('\n', before.length - end) + 1;
    end = next === 0 ? 0 : before.length - next;
  }
  return { start, end };
}

/** Counts the lines between two offsets, including a final unterminated line. */
function countLines(text: string, from: number, to: number): number {
  let n = 0;
  for (let at = text.indexOf('\n', from); at >= 0 && at < to; at = text.indexOf('\n', at + 1)) n++;
  return to > from && text[to - 1] !== '\n' ? n + 1 : n;
}

const stripLineEnding = (text: string) => text.replace(/\r?\n$/, '');
const toUnchangedSegments = (text: string): LineSegment[] => [{ text: stripLineEnding(text), changed: false }];

/** Highlights the line ending if the line would otherwise look identical to one of `others`. */
function highlightLineEnding(text: string, others: ReadonlySet<string>): LineSegment[] {
  const end = text.slice(stripLineEnding(text).length);
  return end !== '' && others.has(stripLineEnding(text))
    ? [...toUnchangedSegments(text), { text: end, changed: true }]
    : toUnchangedSegments(text);
}

/** Keeps the line endings, because they can differ too. */
function splitLines(text: string): string[] {
  return text.match(/[^\n]*\n|[^\n]+$/g) ?? [];
}

function diffLineWords(before: string, after: string): { before: LineSegment[]; after: LineSegment[] } {
  const changes = diffWordsWithSpace(before, after);
  const side = (without: 'added' | 'removed') =>
    changes
      .filter((change) => !change[without])
      .map(({ value, added, removed }) =>
        added || removed ? { text: value, changed: true } : { text: stripLineEnding(value), changed: false },
      );
  return { before: side('added'), after: side('removed') };
}

/** Collapses long runs of unchanged lines into gaps. `before` and `after` count the lines that were not compared. */
function collapseUnchanged(lines: readonly Line[], before: number, after: number): Line[] {
  const isNearChange = (at: number) => {
    for (let i = at - CONTEXT_LINES; i <= at + CONTEXT_LINES; i++)
      if (lines[i] !== undefined && lines[i]!.kind !== 'same') return true;
    return false;
  };
  const result: Line[] = [];
  let skipped = before;
  lines.forEach((line, i) => {
    if (isNearChange(i)) {
      if (skipped > 0) result.push({ kind: 'gap', n: skipped, parts: [] });
      skipped = 0;
      result.push(line);
    } else skipped++;
  });
  skipped += after;
  if (skipped > 0) result.push({ kind: 'gap', n: skipped, parts: [] });
  return result;
}

interface Edit {
  readonly from: number;
  readonly to: number;
  readonly lines: readonly string[];
}

/** Applies the changes of both sides to `base`. Returns undefined if they touch the same lines. */
export function mergeThreeWay(base: string, mine: string, theirs: string): string | undefined {
  const lines = base.split('\n');
  const edits = [...computeEdits(lines, mine.split('\n')), ...computeEdits(lines, theirs.split('\n'))].sort(
    (a, b) => a.from - b.from,
  );
  let merged: string[] = [];
  let at = 0;
  for (const [i, edit] of edits.entries()) {
    const last = edits[i - 1];
    if (last !== undefined && edit.from <= last.to) {
      const same = edit.from === last.from && edit.to === last.to && edit.lines.join('\n') === last.lines.join('\n');
      if (!same) return undefined;
      continue;
    }
    merged = merged.concat(lines.slice(at, edit.from), edit.lines);
    at = edit.to;
  }
  return merged.concat(lines.slice(at)).join('\n');
}

function computeEdits(before: readonly string[], after: readonly string[]): Edit[] {
  const edits: Edit[] = [];
  let at = 0;
  let open: { from: number; to: number; lines: string[] } | undefined;
  for (const { value, added, removed } of diffArrays([...before], [...after])) {
    if (!added && !removed) {
      at += value.length;
      open = undefined;
      continue;
    }
    if (open === undefined) {
      open = { from: at, to: at, lines: [] };
      edits.push(open);
    }
    if (added) open.lines = open.lines.concat(value);
    else {
      at += value.length;
      open.to = at;
    }
  }
  return edits;
}

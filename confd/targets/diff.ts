/** Unified diffs for --noop. */
import { type StructuredPatchHunk, structuredPatch } from 'diff';

/** Unchanged lines shown around a change. */
const CONTEXT_LINES = 3;
/** If diffing takes longer than this, the entire file is shown as replaced. */
const COMPARISON_MS_MAX = 1000;

/** Returns `--- a`, `+++ b` and hunks like `diff -u`, or '' if the strings are equal. */
export function unifiedDiff(
  before: string,
  after: string,
  beforeName: string,
  afterName: string,
  timeoutMs: number = COMPARISON_MS_MAX,
): string {
  if (before === after) return '';
  const hunks = hunksOf(before, after, timeoutMs) ?? [replacement(before, after)];
  let text = `--- ${beforeName}\n+++ ${afterName}\n`;
  for (const { oldStart, oldLines, newStart, newLines, lines } of hunks) {
    text += `@@ -${place(oldStart, oldLines)} +${place(newStart, newLines)} @@\n${lines.join('\n')}\n`;
  }
  return text;
}

/** Returns undefined if the comparison takes too long. */
function hunksOf(before: string, after: string, timeout: number): StructuredPatchHunk[] | undefined {
  return structuredPatch('', '', before, after, undefined, undefined, { context: CONTEXT_LINES, timeout })?.hunks;
}

function replacement(before: string, after: string): StructuredPatchHunk {
  const removed = hunksOf(before, '', Number.POSITIVE_INFINITY)?.[0];
  const added = hunksOf('', after, Number.POSITIVE_INFINITY)?.[0];
  return {
    oldStart: 1,
    oldLines: removed?.oldLines ?? 0,
    newStart: 1,
    newLines: added?.newLines ?? 0,
    lines: [...(removed?.lines ?? []), ...(added?.lines ?? [])],
  };
}

function place(start: number, length: number): string {
  return length === 1 ? `${start}` : `${length === 0 ? start - 1 : start},${length}`;
}

/** Returns the --noop output for a file. Undefined content means that the file does not exist. */
export function previewOf(dest: string, before: Buffer | undefined, after: Buffer | undefined): string {
  const name = (content: Buffer | undefined) => (content === undefined ? '/dev/null' : dest);
  const diff = unifiedDiff(before?.toString('utf8') ?? '', after?.toString('utf8') ?? '', name(before), name(after));
  return diff === '' ? `${dest}: mode or owner would change\n` : diff;
}

/** Unified diffs for --noop. */
import { type StructuredPatchHunk, structuredPatch } from 'diff';

/** Unchanged lines shown around a change. */
const CONTEXT_LINES = 3;
/** If diffing takes longer than this, the entire file is shown as replaced. */
const DIFF_TIMEOUT_MS = 1000;

/** Returns `--- a`, `+++ b` and hunks like `diff -u`, or '' if the strings are equal. */
export function unifiedDiff(
  before: string,
  after: string,
  beforeName: string,
  afterName: string,
  timeoutMs: number = DIFF_TIMEOUT_MS,
): string {
  if (before === after) return '';
  const hunks = computeHunks(before, after, timeoutMs) ?? [createReplacementHunk(before, after)];
  let text = `--- ${beforeName}\n+++ ${afterName}\n`;
  for (const { oldStart, oldLines, newStart, newLines, lines } of hunks) {
    text += `@@ -${formatRange(oldStart, oldLines)} +${formatRange(newStart, newLines)} @@\n${lines.join('\n')}\n`;
  }
  return text;
}

/** Returns undefined if the comparison takes too long. */
function computeHunks(before: string, after: string, timeout: number): StructuredPatchHunk[] | undefined {
  return structuredPatch('', '', before, after, undefined, undefined, { context: CONTEXT_LINES, timeout })?.hunks;
}

function createReplacementHunk(before: string, after: string): StructuredPatchHunk {
  const removed = computeHunks(before, '', Number.POSITIVE_INFINITY)?.[0];
  const added = computeHunks('', after, Number.POSITIVE_INFINITY)?.[0];
  return {
    oldStart: 1,
    oldLines: removed?.oldLines ?? 0,
    newStart: 1,
    newLines: added?.newLines ?? 0,
    lines: [...(removed?.lines ?? []), ...(added?.lines ?? [])],
  };
}

function formatRange(start: number, length: number): string {
  return length === 1 ? `${start}` : `${length === 0 ? start - 1 : start},${length}`;
}

/** Returns the --noop output for a file. Undefined content means that the file does not exist. */
export function formatPreview(dest: string, before: Buffer | undefined, after: Buffer | undefined): string {
  const name = (content: Buffer | undefined) => (content === undefined ? '/dev/null' : dest);
  const diff = unifiedDiff(before?.toString('utf8') ?? '', after?.toString('utf8') ?? '', name(before), name(after));
  return diff === '' ? `${dest}: mode or owner would change\n` : diff;
}

/**
 * Formats changes for display: a sign, the key, and the old and new values, fitted to the terminal width. For multiline
 * values, only the lines that differ are shown.
 */

import { utf8ToText } from '../../core/util/bytes.ts';
import { quoteShellWord } from '../../core/util/shell-words.ts';
import { byteStringToText } from '../../lib/text/byte-text.ts';
import { goQuote } from '../input/go-text.ts';
import { encodeJsonKey, formatShortHexId, toJsonValue } from '../output/text.ts';
import type { KeyEdit } from './changes.ts';

/** Maximum number of lines shown for each side of a diff. */
const LINES_MAX = 5;
/** Bytes of context shown before the first difference in a long value. */
const CONTEXT_BYTES = 12;

/** Set `keysOnly` to omit values, which may contain secrets. */
export function formatChangeLines(change: KeyEdit, width: number, keysOnly = false): string[] {
  const { key, before, after } = change;
  const head = truncate(`${getChangeSign(change)} ${formatDisplayKey(key)}`, width);
  if (keysOnly) return [head];
  if (before === undefined || after === undefined) {
    const value = (after ?? before)!.value;
    const room = width - head.length - 2;
    // If the key leaves too little room, the value gets its own line.
    return room >= 12
      ? [`${head}  ${formatValuePreview(value, room)}`]
      : [head, `    ${formatValuePreview(value, width - 4)}`];
  }
  const lines = [head, ...formatValueDiff(before.value, after.value, width - 4).map((line) => `    ${line}`)];
  if (after.lease !== undefined && after.lease !== before.lease) {
    lines.push(`    lease ${formatLease(before.lease)} -> ${formatLease(after.lease)}`);
  }
  return lines;
}

export function getChangeSign({ before, after }: KeyEdit): '+' | '-' | '~' {
  if (before === undefined) return '+';
  return after === undefined ? '-' : '~';
}

/** Converts a change to its machine-readable form. */
export function changeToJson(change: KeyEdit, keysOnly = false): object {
  const { key, before, after } = change;
  const [from, to] = [before, after].map((pair) => (pair === undefined ? null : toJsonValue(pair.value)));
  return { change: getChangeSign(change), key: encodeJsonKey(byteStringToText(key)), ...(!keysOnly && { from, to }) };
}

const formatLease = (id: bigint): string => (id === 0n ? 'none' : formatShortHexId(id));

/** Formats a key, with Go-style quoting if it contains special characters. */
export function formatDisplayKey(key: string): string {
  const text = utf8ToText(Buffer.from(key, 'latin1')) ?? '';
  const quoted = goQuote(Buffer.from(key, 'latin1'));
  return quoted === `"${text}"` && text !== '' && !text.includes(' ') ? text : quoted;
}

/** Quotes a key for use as an argument in a suggested shell command. */
export const shellQuoteKey = (key: string): string => quoteShellWord(byteStringToText(key));

function truncate(text: string, width: number): string {
  return text.length <= width ? text : `${text.slice(0, Math.max(width - 3, 1))}...`;
}

/** Quotes a value and truncates it to `width` characters. */
export function formatValuePreview(value: Uint8Array, width: number): string {
  // Quote only the prefix that could fit.
  const start = goQuote(truncateUtf8(value, width * 4));
  if (value.length <= width * 4 && start.length <= width) return start;
  const rest = `... (${value.length} bytes)`;
  return `${start.slice(0, Math.max(width - rest.length, 1))}${rest}`;
}

/** Returns the first `bytes` bytes, or fewer to avoid splitting a UTF-8 character. */
function truncateUtf8(value: Uint8Array, bytes: number): Uint8Array {
  if (value.length <= bytes) return value;
  let end = bytes;
  while (end > bytes - 4 && (value[end]! & 0xc0) === 0x80) end--;
  return value.subarray(0, end);
}

function formatValueDiff(before: Uint8Array, after: Uint8Array, width: number): string[] {
  const [oldText, newText] = [utf8ToText(before), utf8ToText(after)];
  if (oldText === newText && oldText !== undefined) return [];
  if (
    oldText !== undefined &&
    newText !== undefined &&
    (oldText.trimEnd().includes('\n') || newText.trimEnd().includes('\n'))
  ) {
    return formatLineDiff(oldText.split('\n'), newText.split('\n'), width);
  }
  if (before.length > width && after.length > width) return formatByteDiff(before, after, width);
  const [from, to] = [formatValuePreview(before, width), formatValuePreview(after, width - 3)];
  return from.length + to.length + 4 <= width ? [`${from} -> ${to}`] : [from, `-> ${to}`];
}

/** Shows two long values starting just before their first difference. */
function formatByteDiff(before: Uint8Array, after: Uint8Array, width: number): string[] {
  let start = 0;
  while (start < before.length && before[start] === after[start]) start++;
  start = Math.max(start - CONTEXT_BYTES, 0);
  while (start > 0 && (before[start]! & 0xc0) === 0x80) start--;
  return [
    `at byte ${start} of ${before.length} -> ${after.length}:`,
    `- ${formatValuePreview(before.subarray(start), width - 2)}`,
    `+ ${formatValuePreview(after.subarray(start), width - 2)}`,
  ];
}

/** Shows the lines that remain after trimming the common prefix and suffix. */
function formatLineDiff(oldLines: readonly string[], newLines: readonly string[], width: number): string[] {
  let start = 0;
  while (start < oldLines.length && start < newLines.length && oldLines[start] === newLines[start]) start++;
  let end = 0;
  while (
    end < oldLines.length - start &&
    end < newLines.length - start &&
    oldLines.at(-1 - end) === newLines.at(-1 - end)
  )
    end++;
  const formatSide = (sign: string, lines: readonly string[]): string[] => {
    const part = lines.slice(start, lines.length - end);
    const shown = part.slice(0, LINES_MAX).map((line) => truncate(`${sign} ${goQuote(line).slice(1, -1)}`, width));
    return part.length > LINES_MAX ? [...shown, `${sign} (${part.length - LINES_MAX} more lines)`] : shown;
  };
  return [`line ${start + 1}:`, ...formatSide('-', oldLines), ...formatSide('+', newLines)];
}

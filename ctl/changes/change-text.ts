/**
 * Formats changes for display: a sign, the key, and the old and new values, fitted to the terminal width. For multiline
 * values, only the lines that differ are shown.
 */

import { utf8ToText } from '../../core/util/bytes.ts';
import { shellWord } from '../../core/util/shell-words.ts';
import { byteStringToText } from '../../lib/text/byte-text.ts';
import { goQuote } from '../input/go-text.ts';
import { keyJson, shortHexId, valueJson } from '../output/text.ts';
import type { Change } from './changes.ts';

/** Maximum number of lines shown for each side of a diff. */
const LINES_MAX = 5;
/** Bytes of context shown before the first difference in a long value. */
const CONTEXT_BYTES = 12;

/** Set `keysOnly` to omit values, which may contain secrets. */
export function changeLines(change: Change, width: number, keysOnly = false): string[] {
  const { key, before, after } = change;
  const head = cut(`${signOf(change)} ${shownKey(key)}`, width);
  if (keysOnly) return [head];
  if (before === undefined || after === undefined) {
    const value = (after ?? before)!.value;
    const room = width - head.length - 2;
    // If the key leaves too little room, the value gets its own line.
    return room >= 12 ? [`${head}  ${shownValue(value, room)}`] : [head, `    ${shownValue(value, width - 4)}`];
  }
  const lines = [head, ...valueLines(before.value, after.value, width - 4).map((line) => `    ${line}`)];
  if (after.lease !== undefined && after.lease !== before.lease) {
    lines.push(`    lease ${leaseName(before.lease)} -> ${leaseName(after.lease)}`);
  }
  return lines;
}

export function signOf({ before, after }: Change): '+' | '-' | '~' {
  if (before === undefined) return '+';
  return after === undefined ? '-' : '~';
}

/** Converts a change to its machine-readable form. */
export function changeJson(change: Change, keysOnly = false): object {
  const { key, before, after } = change;
  const [from, to] = [before, after].map((pair) => (pair === undefined ? null : valueJson(pair.value)));
  return { change: signOf(change), key: keyJson(byteStringToText(key)), ...(!keysOnly && { from, to }) };
}

const leaseName = (id: bigint): string => (id === 0n ? 'none' : shortHexId(id));

/** Formats a key, with Go-style quoting if it contains special characters. */
export function shownKey(key: string): string {
  const text = utf8ToText(Buffer.from(key, 'latin1')) ?? '';
  const quoted = goQuote(Buffer.from(key, 'latin1'));
  return quoted === `"${text}"` && text !== '' && !text.includes(' ') ? text : quoted;
}

/** Quotes a key for use as an argument in a suggested shell command. */
export const shellKey = (key: string): string => shellWord(byteStringToText(key));

function cut(text: string, width: number): string {
  return text.length <= width ? text : `${text.slice(0, Math.max(width - 3, 1))}...`;
}

/** Quotes a value and truncates it to `width` characters. */
export function shownValue(value: Uint8Array, width: number): string {
  // Quote only the prefix that could fit.
  const start = goQuote(wholeCharacters(value, width * 4));
  if (value.length <= width * 4 && start.length <= width) return start;
  const rest = `... (${value.length} bytes)`;
  return `${start.slice(0, Math.max(width - rest.length, 1))}${rest}`;
}

/** Returns the first `bytes` bytes, or fewer to avoid splitting a UTF-8 character. */
function wholeCharacters(value: Uint8Array, bytes: number): Uint8Array {
  if (value.length <= bytes) return value;
  let end = bytes;
  while (end > bytes - 4 && (value[end]! & 0xc0) === 0x80) end--;
  return value.subarray(0, end);
}

function valueLines(before: Uint8Array, after: Uint8Array, width: number): string[] {
  const [old, now] = [utf8ToText(before), utf8ToText(after)];
  if (old === now && old !== undefined) return [];
  if (old !== undefined && now !== undefined && (old.trimEnd().includes('\n') || now.trimEnd().includes('\n'))) {
    return differingLines(old.split('\n'), now.split('\n'), width);
  }
  if (before.length > width && after.length > width) return differingParts(before, after, width);
  const [from, to] = [shownValue(before, width), shownValue(after, width - 3)];
  return from.length + to.length + 4 <= width ? [`${from} -> ${to}`] : [from, `-> ${to}`];
}

/** Shows two long values starting just before their first difference. */
function differingParts(before: Uint8Array, after: Uint8Array, width: number): string[] {
  let start = 0;
  while (start < before.length && before[start] === after[start]) start++;
  start = Math.max(start - CONTEXT_BYTES, 0);
  while (start > 0 && (before[start]! & 0xc0) === 0x80) start--;
  return [
    `at byte ${start} of ${before.length} -> ${after.length}:`,
    `- ${shownValue(before.subarray(start), width - 2)}`,
    `+ ${shownValue(after.subarray(start), width - 2)}`,
  ];
}

/** Shows the lines that remain after trimming the common prefix and suffix. */
function differingLines(old: readonly string[], now: readonly string[], width: number): string[] {
  let start = 0;
  while (start < old.length && start < now.length && old[start] === now[start]) start++;
  let end = 0;
  while (end < old.length - start && end < now.length - start && old.at(-1 - end) === now.at(-1 - end)) end++;
  const side = (sign: string, lines: readonly string[]): string[] => {
    const part = lines.slice(start, lines.length - end);
    const shown = part.slice(0, LINES_MAX).map((line) => cut(`${sign} ${goQuote(line).slice(1, -1)}`, width));
    return part.length > LINES_MAX ? [...shown, `${sign} (${part.length - LINES_MAX} more lines)`] : shown;
  };
  return [`line ${start + 1}:`, ...side('-', old), ...side('+', now)];
}

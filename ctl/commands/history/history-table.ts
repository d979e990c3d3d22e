/**
 * Formats the `rosterctl history` table, with columns for the time, author and change. The reason and token, if any,
 * go below the change.
 */

import { formatDisplayKey, formatValuePreview } from '../../changes/change-format.ts';
import { formatAuthor, formatTokenNote } from '../../output/author.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { formatShortTime } from '../../output/time.ts';
import { splitByWidth, wrapText } from '../../output/wrap.ts';
import type { ChangeWithValue } from './values.ts';

/** Minimum width for displaying a value next to its key. */
const VALUE_WIDTH_MIN = 12;
const COLUMN_GAP = '  ';

export function formatHistoryTable(changes: readonly ChangeWithValue[], width: number, withKeys: boolean): string[] {
  if (changes.length === 0) return [];
  const now = new Date();
  const rows = changes.map((change) => {
    const { author, revision } = change;
    const when = author.time === undefined ? '-' : formatShortTime(author.time, now);
    return { change, cells: [String(revision), when, formatAuthor(author)] };
  });
  const head = ['REVISION', 'TIME', 'AUTHOR'];
  const widths = head.map((title, i) => Math.max(title.length, ...rows.map(({ cells }) => cells[i]!.length)));
  const padCells = (cells: readonly string[]) =>
    cells.map((cell, i) => (i === 0 ? cell.padStart(widths[i]!) : cell.padEnd(widths[i]!)) + COLUMN_GAP).join('');
  const indent = padCells(['', '', '']);
  const room = Math.max(width - indent.length, VALUE_WIDTH_MIN);
  const lines = [`${padCells(head)}CHANGE`];
  for (const [index, { change, cells }] of rows.entries()) {
    const [first, ...more] = formatChangeCell(change, room, withKeys);
    lines.push(padCells(cells) + first);
    for (const line of more) lines.push(indent + line);
    // Print the reason only once per transaction.
    if (changes[index + 1]?.revision === change.revision) continue;
    const note = [change.author.reason, formatTokenNote(change.author)].filter(Boolean).join(' ');
    for (const line of wrapText(sanitizeForTerminal(note), room - COLUMN_GAP.length))
      lines.push(`${indent}${COLUMN_GAP}${line}`);
  }
  return lines;
}

/** Uses the same signs as diff and restore: + created, ~ changed, - deleted. */
function formatChangeCell(
  { type, key, revision, createdRevision, value }: ChangeWithValue,
  room: number,
  withKeys: boolean,
): string[] {
  const sign = type === 'delete' ? '-' : createdRevision === revision ? '+' : '~';
  const head = withKeys ? `${sign} ${formatDisplayKey(key)}` : sign;
  if (type === 'delete') return withKeys ? splitByWidth(head, room) : ['- deleted'];
  if (value === undefined) return splitByWidth(head, room);
  const inlineWidth = room - head.length - COLUMN_GAP.length;
  const valueText = formatValuePreview(value, room - COLUMN_GAP.length);
  if (valueText.length <= inlineWidth) return [head + (withKeys ? COLUMN_GAP : ' ') + valueText];
  if (withKeys) return [...splitByWidth(head, room), COLUMN_GAP + valueText];
  return [`${head} ${formatValuePreview(value, room - 2)}`];
}

/**
 * Formats the `rosterctl history` table, with columns for the time, author and change. The reason, if any, goes below
 * the change.
 */

import { shownKey, shownValue } from '../../changes/change-text.ts';
import { shownWho } from '../../output/author.ts';
import { printable } from '../../output/columns.ts';
import { shortTime } from '../../output/time.ts';
import { chunks, wrapped } from '../../output/wrap.ts';
import type { Valued } from './values.ts';

/** Minimum width for displaying a value next to its key. */
const VALUE_MIN = 12;
const GAP = '  ';

export function historyTable(changes: readonly Valued[], width: number, withKeys: boolean): string[] {
  if (changes.length === 0) return [];
  const now = new Date();
  const rows = changes.map((change) => {
    const { author, revision } = change;
    const when = author.time === undefined ? '-' : shortTime(author.time, now);
    return { change, cells: [String(revision), when, shownWho(author)] };
  });
  const head = ['REVISION', 'TIME', 'AUTHOR'];
  const widths = head.map((title, i) => Math.max(title.length, ...rows.map(({ cells }) => cells[i]!.length)));
  const left = (cells: readonly string[]) =>
    cells.map((cell, i) => (i === 0 ? cell.padStart(widths[i]!) : cell.padEnd(widths[i]!)) + GAP).join('');
  const indent = left(['', '', '']);
  const room = Math.max(width - indent.length, VALUE_MIN);
  const lines = [`${left(head)}CHANGE`];
  for (const [index, { change, cells }] of rows.entries()) {
    const [first, ...more] = whatOf(change, room, withKeys);
    lines.push(left(cells) + first);
    for (const line of more) lines.push(indent + line);
    // Print the reason only once per transaction.
    if (changes[index + 1]?.revision === change.revision) continue;
    for (const line of wrapped(printable(change.author.reason ?? ''), room - GAP.length))
      lines.push(`${indent}${GAP}${line}`);
  }
  return lines;
}

/** Uses the same signs as diff and restore: + created, ~ changed, - deleted. */
function whatOf({ type, key, revision, createdRevision, value }: Valued, room: number, withKeys: boolean): string[] {
  const sign = type === 'delete' ? '-' : createdRevision === revision ? '+' : '~';
  const head = withKeys ? `${sign} ${shownKey(key)}` : sign;
  if (type === 'delete') return withKeys ? chunks(head, room) : ['- deleted'];
  if (value === undefined) return chunks(head, room);
  const beside = room - head.length - GAP.length;
  const whole = shownValue(value, room - GAP.length);
  if (whole.length <= beside) return [head + (withKeys ? GAP : ' ') + whole];
  if (withKeys) return [...chunks(head, room), GAP + whole];
  return [`${head} ${shownValue(value, room - 2)}`];
}

/**
 * Lists a configuration's releases for `history`, showing which release is stable and the author, time and reason for
 * each.
 */

import { fetchAuthors } from '../../../client/history/authors.ts';
import type { Author } from '../../../client/index.ts';
import { ignoreDenial } from '../../../client/kv/denial.ts';
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { listEditors } from '../../../model/releases/editors.ts';
import type { BadOutcome, Outcomes } from '../../../model/releases/outcomes.ts';
import { findDrift } from '../../../model/releases/plan.ts';
import type { Configuration, ReleaseReader, StoredRelease } from '../../../model/releases/reader.ts';
import { getCanaryRelease, getStableRelease } from '../../../model/releases/state.ts';
import { readCurrentOutcomes } from '../../../model/rollout-status/failed-release.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';
import { getTerminalWidth } from '../../changes/plan.ts';
import type { Context } from '../../context/context.ts';
import { formatAuthor, formatTokenNote } from '../../output/author.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { formatShortTime } from '../../output/time.ts';
import { wrapText } from '../../output/wrap.ts';
import { describeSource, hasReleases, loadConfiguration, openReader, openStore } from '../releases/releases.ts';

interface ReleaseRow {
  readonly release: number;
  readonly author: Author;
  /** Other users who rewrote the release record, for example by ending its canary. */
  readonly editors: readonly Author[];
  readonly message: string;
  readonly again: number | undefined;
  /** Description of the release that this one republishes, or empty if it is not a republication. */
  readonly source: string;
  readonly current: boolean;
  readonly outcome: BadOutcome | undefined;
  /** The canary selector that the release targets or targeted. Empty means all instances. */
  readonly only: string;
}

const COLUMN_GAP = '  ';
/** Minimum width of the message column. With less space, each message is printed below its row. */
const MESSAGE_WIDTH_MIN = 20;

/** Returns false without printing if the prefix has no releases or the user lacks permission to read them. */
export async function printReleases(context: Context, prefix: ByteString): Promise<boolean> {
  if (!(await hasReleases(context, prefix).catch(ignoreDenial))) return false;
  const configuration = await loadConfiguration(context, prefix);
  const reader = openReader(context);
  const found = await reader.readHistory(prefix, configuration.revision);
  const authors = await fetchAuthors(
    context.client,
    found.map(({ creation }) => ({ key: creation.key, mod_revision: creation.modRevision })),
    context.call,
  );
  const editors = await Promise.all(found.map((release, i) => findEditors(context, reader, release, authors[i]!)));
  const outcomes = await listOutcomes(context, configuration);
  const records = new Map(found.map(({ number, record }) => [number, record]));
  const rows = found.map(({ number: release, record }, i): ReleaseRow => {
    const { message, by, at, again, canary = '', ended } = record;
    const known = authors[i]!;
    // Stores other than Roster do not track authors, so fall back to the release record.
    const author = known.time === undefined ? { ...known, time: new Date(at), name: by, kind: 'claimed' } : known;
    const current = release === getStableRelease(configuration);
    const isCanary = getCanaryRelease(configuration) === release;
    const only = canary === '' || ended === 'everyone' ? '' : `${canary}${isCanary ? '' : ', ended'}`;
    const source = again === undefined ? '' : describeSource(again, records.get(again));
    return {
      release,
      author: author as Author,
      editors: editors[i]!,
      message,
      again,
      source,
      current,
      outcome: outcomes.get(release),
      only,
    };
  });
  const drifted = findDrift(configuration);
  if (context.globals.format === 'json') printJson(context, prefix, rows, drifted);
  else printTable(context, prefix, rows, drifted);
  return true;
}

async function listOutcomes(context: Context, configuration: Configuration): Promise<Outcomes> {
  const { haltSource } = new ProgressReader(context.client, context.call);
  const outcomes = await readCurrentOutcomes(openStore(context), haltSource, configuration);
  // The rollout of the stable release can still complete.
  const stable = getStableRelease(configuration);
  return new Map([...outcomes].filter(([release, outcome]) => release !== stable || outcome === 'failed'));
}

const UNKNOWN_WRITER: Author = { time: undefined, name: 'unknown users', kind: 'unknown', reason: undefined };

async function findEditors(
  { client, call }: Context,
  reader: ReleaseReader,
  release: StoredRelease,
  creator: Author,
): Promise<Author[]> {
  const { writes, isComplete } = await reader.listRewrites(release);
  const changes = writes.map(({ key, modRevision }) => ({ key, mod_revision: modRevision }));
  const toWriter = (author: Author) =>
    author.time === undefined ? undefined : { author, name: author.name ?? '', claimed: author.kind === 'claimed' };
  const writers = (await fetchAuthors(client, changes, call)).map(toWriter);
  const { named, hasUnknown } = listEditors(toWriter(creator), writers, isComplete);
  return [...named.map(({ author }) => author), ...(hasUnknown ? [UNKNOWN_WRITER] : [])];
}

function printTable(
  context: Context,
  prefix: ByteString,
  rows: readonly ReleaseRow[],
  drifted: readonly ByteString[],
): void {
  const now = new Date();
  const cells = rows.map(({ release, author, current, outcome, only }) => [
    `${current ? '* ' : ''}${release}`,
    formatShortTime(author.time!, now),
    formatAuthor(author),
    outcome
      ? `${sanitizeForTerminal(only).replace(/, ended$/, '') || 'all'}, ${outcome}`
      : sanitizeForTerminal(only) || 'all',
  ]);
  const head = ['RELEASE', 'TIME', 'AUTHOR', 'TARGET'];
  const widths = head.map((title, i) => Math.max(title.length, ...cells.map((row) => row[i]!.length)));
  const padCells = (row: readonly string[]) =>
    row.map((cell, i) => (i === 0 ? cell.padStart(widths[i]!) : cell.padEnd(widths[i]!)) + COLUMN_GAP).join('');
  const width = getTerminalWidth(context);
  const messageColumn = padCells(head).length;
  // A narrow terminal shows each message below its row, because a thin column would wrap after every few words.
  const isInline = width - messageColumn >= MESSAGE_WIDTH_MIN;
  const indent = ' '.repeat(isInline ? messageColumn : widths[0]! + 2 * COLUMN_GAP.length);
  context.print(isInline ? `${padCells(head)}MESSAGE` : padCells(head).trimEnd());
  for (const [i, row] of rows.entries()) {
    const lines = wrapText(formatMessage(row), Math.max(width - indent.length, MESSAGE_WIDTH_MIN));
    const inlineMessage = isInline ? (lines.shift() ?? '') : '';
    context.print((padCells(cells[i]!) + inlineMessage).trimEnd());
    for (const line of lines) context.print(indent + line);
  }
  context.print('');
  if (drifted.length > 0)
    context.print(`Drift (changed outside a release): ${drifted.map(formatDisplayKey).join(', ')}`);
  context.print(`* Stable release. For per-key changes: rosterctl history ${shellQuoteKey(prefix)} --changes`);
}

function formatMessage({ author, message, source, editors }: ReleaseRow): string {
  const edited = editors.length === 0 ? '' : `(also written by ${editors.map(formatAuthor).join(', ')})`;
  return [sanitizeForTerminal(message), source, formatTokenNote(author), edited].filter(Boolean).join(' ');
}

function printJson(
  context: Context,
  prefix: ByteString,
  rows: readonly ReleaseRow[],
  drifted: readonly ByteString[],
): void {
  const name = (key: ByteString) => encodeJsonKey(byteStringToText(key));
  const releases = rows.map(
    ({ release, author: { time, name: by, kind, token }, editors, message, again, current, outcome, only }) => {
      const more = {
        ...(again !== undefined && { again }),
        ...(outcome && { outcome }),
        ...(only !== '' && { only }),
        ...(editors.length > 0 && { editors: editors.map((editor) => editor.name) }),
      };
      return { release, at: time!.toISOString(), by, token, message, ...more, current, verified: kind === 'user' };
    },
  );
  context.print(JSON.stringify({ prefix: name(prefix), releases, changed: drifted.map(name) }));
}

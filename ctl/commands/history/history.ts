/**
 * The `history` command: shows the changes to a key or to the keys under a prefix, with author, time, value and reason.
 */

import type { Command } from 'commander';
import { isHistoryUnsupported } from '../../../client/history/authors.ts';
import type { HistoryRecord } from '../../../client/history/history-record.ts';
import { listPastChanges } from '../../../client/history/past-changes.ts';
import { prefixRange, type RequestRange } from '../../../client/kv/key.ts';
import { toBase64 } from '../../../core/util/bytes.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import { byteStringToText, textToByteString, textToBytes } from '../../../lib/text/byte-text.ts';
import { getTerminalWidth } from '../../changes/plan.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { goQuote } from '../../input/go-text.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { formatLongTime } from '../../output/time.ts';
import { noTimestampsError, parseTimeFlag } from '../../queries/at.ts';
import { fetchCompactRevision } from '../../queries/historical-reads.ts';
import { formatHistoryTable } from './history-table.ts';
import { printReleases } from './releases.ts';
import { type ChangeWithValue, fetchValues } from './values.ts';

interface HistoryFlags {
  prefix?: boolean;
  since?: string;
  limit?: number;
  cursor?: string;
  keysOnly?: boolean;
  own?: boolean;
  changes?: boolean;
}

/** Default number of changes in table output, unless --since or --limit is given. */
const DEFAULT_TABLE_LIMIT = 20;
/** Maximum number of changes that one invocation holds in memory. --cursor fetches the rest. */
const CHANGES_MAX = 10_000;

export function addHistoryCommand(program: Command, context: Context): void {
  allowBinaryArgs(program.command('history [args...]'))
    .usage('[options] [<key> | <prefix>/]')
    .description('Shows the change history of keys, with authors and reasons')
    .option('--prefix', 'treat the key as a prefix (implied by a trailing slash)')
    .option('--since <time>', 'show changes since this time, such as "18:00" or "2h ago"')
    .option(
      '--limit <n>',
      'maximum number of changes; 0 for no limit (table output defaults to 20 unless --since is set)',
      createIntegerParser('limit'),
    )
    .option('--cursor <cursor>', 'continue from the cursor printed by a previous command')
    .option('--keys-only', 'hide values, which may contain secrets')
    .option('--own', "include Roster's internal keys")
    .option('--changes', 'list key changes instead of releases')
    .addHelpText(
      'after',
      `
The table lists the newest change first. "(unverified)" marks a name that the
client reported without authenticating. Compaction removes all but the latest
change to each key. etcd does not record authors or timestamps.

In scripts, use -w json, which lists the newest change last.

Examples:
  $ rosterctl history /app/port                # who changed this last?
  $ rosterctl history /app/ --since 18:00      # what changed since then?
  $ rosterctl restore --prefix /app/ --at 18:00          # undo the changes`,
    )
    .action((args: string[], flags: HistoryFlags) => history(context, args, flags));
}

async function history(context: Context, args: readonly string[], flags: HistoryFlags): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'table' && format !== 'json') throw unsupportedFormatError(format);
  if (args.length > 1) throw new CommandError('history accepts at most one key or prefix', Exit.BAD_ARGUMENTS);
  const name = args[0] ?? '';
  // Only a bare prefix lists releases. Any flag or the table format implies key changes.
  if (name.endsWith('/') && format !== 'table' && Object.keys(flags).length === 0) {
    if (await printReleases(context, textToByteString(name))) return;
  }
  const range = resolveRange(name, flags);
  const withKeys = isRange(range);
  const found = await fetchChanges(context, range, flags, format !== 'json');
  const changes: readonly ChangeWithValue[] =
    flags.keysOnly === true ? found.changes : await fetchValues(context, found.changes);
  if (format === 'json') {
    const compactRevision = await fetchCompactRevision(context, range);
    const rows = changes.map((change) => toHistoryJson(change, withKeys)).reverse();
    const next = found.next === '' ? {} : { next: found.next };
    context.print(JSON.stringify({ key: encodeJsonKey(name), compactRevision, changes: rows, ...next }));
    return;
  }
  for (const line of formatHistoryTable(changes, getTerminalWidth(context), withKeys)) context.print(line);
  await printNotes(context, args, flags, found);
}

interface HistoryResult {
  changes: readonly HistoryRecord[];
  /** Cursor for fetching older changes, or empty if there are none. */
  next: string;
}

async function fetchChanges(
  context: Context,
  range: RequestRange,
  flags: HistoryFlags,
  isTable: boolean,
): Promise<HistoryResult> {
  const from = flags.since === undefined ? undefined : await resolveSince(context, flags.since);
  const requested = flags.limit ?? (from === undefined && isTable ? DEFAULT_TABLE_LIMIT : 0);
  const limit = Math.min(requested || CHANGES_MAX, CHANGES_MAX);
  const changes: HistoryRecord[] = [];
  let next = flags.cursor ?? '';
  do {
    const options = { pageSize: limit - changes.length, cursor: next, own: flags.own === true };
    const { value: page } = await listPastChanges(context.client, range, options, context.call).next();
    if (page === undefined) break;
    // Changes without a timestamp predate all changes that have one.
    const end = page.changes.findIndex(
      ({ author: { time } }) => from !== undefined && (time === undefined || time < from),
    );
    changes.push(...(end < 0 ? page.changes : page.changes.slice(0, end)));
    next = end < 0 ? page.next : '';
  } while (next !== '' && changes.length < limit && !context.io.signal.aborted);
  return { changes, next };
}

async function resolveSince(context: Context, text: string): Promise<Date> {
  const { time, exact } = parseTimeFlag('--since', text);
  const { revision, first_time_ms: first } = await context.client
    .revisionAt(time.getTime(), context.call)
    .catch((error: unknown) => {
      throw isHistoryUnsupported(error) ? noTimestampsError('--since') : error;
    });
  if (!exact) context.warn(`changes since ${formatLongTime(time)}:`);
  if (revision === 0 && first > 0) context.warn(`history only goes back to ${formatLongTime(new Date(first))}`);
  return time;
}

/** Prints notes after the output, such as how to see more changes and which history is no longer available. */
async function printNotes(
  context: Context,
  args: readonly string[],
  flags: HistoryFlags,
  { changes, next }: HistoryResult,
): Promise<void> {
  const name = args[0] ?? '';
  if (isTerminal(context)) {
    if (changes.some(({ author }) => author.kind === 'claimed'))
      context.warn('(unverified): the client reported this name without authenticating');
    const [last] = changes;
    if (last !== undefined && flags.cursor === undefined && !isRange(resolveRange(name, flags))) {
      context.warn(`to undo the last change: rosterctl restore ${quoteShellWord(name)} --rev ${last.revision - 1}`);
    }
  }
  if (next !== '') {
    context.warn(`to see older changes, add --cursor ${next}, or --limit 0 for all`);
    return;
  }
  if (flags.since !== undefined) {
    if (changes.length === 0) context.warn('no changes in this period');
    return;
  }
  const range = resolveRange(name, flags);
  const compacted = await fetchCompactRevision(context, range);
  if (compacted > 0) context.warn(`revisions before ${compacted} have been compacted and are no longer available`);
  if (changes.length > 0) return;
  context.warn(`no history found for ${goQuote(name)}`);
  if (isRange(range)) return;
  const { count } = await context.client.range(
    { ...prefixRange(textToBytes(`${name}/`)), count_only: true },
    context.call,
  );
  if (count > 0)
    context.warn(`hint: to see the keys under this prefix, run rosterctl history ${quoteShellWord(`${name}/`)}`);
}

const isTerminal = ({ io }: Context): boolean => (io.stdout as { isTTY?: boolean }).isTTY === true;
const isRange = ({ range_end }: RequestRange): boolean => range_end !== '';

function resolveRange(name: string, { prefix }: HistoryFlags): RequestRange {
  if (prefix === true || name === '' || name.endsWith('/')) return prefixRange(textToBytes(name));
  return { key: textToByteString(name), range_end: '' };
}

function toHistoryJson({ type, key, revision, author, version, value }: ChangeWithValue, withKey: boolean): object {
  const { time, name, kind, reason, token } = author;
  return {
    revision,
    type: type === 'put' ? 'PUT' : 'DELETE',
    ...(withKey && { key: encodeJsonKey(byteStringToText(key)) }),
    ...(value !== undefined && { version, value: toBase64(value) }),
    author: time === undefined ? null : { time: time.toISOString(), name, kind, reason, token },
  };
}

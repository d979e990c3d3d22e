/** `--at TIME`: resolves a point in time to a store revision. */
import { isHistoryUnsupported } from '../../client/history/authors.ts';
import { CommandError, type Context, Exit } from '../context/context.ts';
import { goQuote } from '../input/go-text.ts';
import { formatLongTime, formatShortTime, type ParsedTime, parseTime, TIME_EXAMPLES } from '../output/time.ts';

export const AT_FLAG_HELP = `
Times use the local time zone: "18:00" (its most recent occurrence),
"yesterday 18:00", "monday 6pm", "2h ago" or "2026-12-24 18:00". In scripts, use
2026-12-24T18:00:00Z or @SECONDS (Unix time).`;

export const AT_FLAG_DESCRIPTION = 'read as of this time, such as "yesterday 18:00" or "2h ago"';

/** Parses a time flag. Throws if the time is invalid or in the future. */
export function parseTimeFlag(flag: string, text: string): ParsedTime {
  const moment = parseTime(text);
  if (moment !== undefined && moment.time.getTime() <= Date.now()) return moment;
  const problem =
    moment === undefined ? `invalid time ${goQuote(text)}` : `${formatLongTime(moment.time)} is in the future`;
  const failure = new CommandError(`${flag}: ${problem}`, Exit.BAD_ARGUMENTS);
  failure.hint = `use a time such as ${TIME_EXAMPLES}`;
  throw failure;
}

/**
 * Returns the revision for `--at`, or `revision` if the flag is not set. Unless the time is exact, prints how it was
 * interpreted to standard error.
 */
export async function resolveRevision(context: Context, at: string | undefined, revision: number): Promise<number> {
  if (at === undefined) return revision;
  if (revision !== 0) {
    throw new CommandError('--at cannot be combined with a revision', Exit.BAD_ARGUMENTS);
  }
  const { time, exact } = parseTimeFlag('--at', at);
  const found = await context.client.revisionAt(time.getTime(), context.call).catch((error: unknown) => {
    throw isHistoryUnsupported(error) ? noTimestampsError('--at') : error;
  });
  if (found.revision > 0) {
    const writtenAt = formatShortTime(new Date(found.time_ms));
    if (!exact) context.warn(`${formatLongTime(time)} resolves to revision ${found.revision} (written ${writtenAt})`);
    return found.revision;
  }
  const first = found.first_time_ms;
  const failure = new CommandError(
    first === 0
      ? `no revision found for ${formatLongTime(time)}: the store has not recorded any timestamps yet`
      : `no revision found for ${formatLongTime(time)}: history starts at ${formatLongTime(new Date(first))}`,
  );
  failure.hint = 'to recover older data, restore a backup to a separate cluster and copy the keys from there';
  throw failure;
}

/** Creates the error for a flag that requires timestamps when the cluster does not record them. */
export function noTimestampsError(flag: string): CommandError {
  const failure = new CommandError(`${flag}: this cluster does not record revision timestamps`);
  failure.hint = 'etcd records no timestamps; use a revision from rosterctl history KEY instead';
  return failure;
}

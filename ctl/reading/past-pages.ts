/**
 * Reads a range at a past revision. If that revision is unavailable, the error reports which revisions are available.
 */

import type { KeyRange } from '../../client/kv/key.ts';
import { type RangePage, readPages } from '../../client/kv/pages.ts';
import { RosterError } from '../../core/errors.ts';
import { fromByteString } from '../../core/util/bytes.ts';
import { CommandError, type Context, Exit } from '../context/context.ts';

/** Yields the pages of `range` at `revision`. `currentRevision` is used only in error messages. */
export async function* explainedPages(
  context: Context,
  range: KeyRange,
  at: number,
  now: number,
): AsyncGenerator<RangePage, void> {
  try {
    yield* readPages(context.client, range, { ...context.call, revision: at });
  } catch (error) {
    throw await explained(context, range, error, at, now);
  }
}

/** Adds the available revision range to a compacted-revision or future-revision error. */
export async function explained(
  context: Context,
  range: KeyRange,
  error: unknown,
  at: number,
  now: number,
): Promise<unknown> {
  if (!(error instanceof RosterError)) return error;
  if (error.code === 'FutureRev') {
    return new CommandError(`revision ${at} does not exist yet: the store is at revision ${now}`, Exit.BAD_ARGUMENTS);
  }
  if (error.code !== 'Compacted') return error;
  const oldest = await oldestRevision(context, range, at);
  const failure = new CommandError(`revision ${at} has been compacted: the oldest available revision is ${oldest}`);
  failure.hint = 'to recover older data, restore a snapshot to a separate cluster and copy the keys from there';
  return failure;
}

/**
 * Returns the compaction revision, or 0 if the history is complete. Up to that revision, only the latest version of
 * each live key remains.
 */
export async function compactRevisionOf(context: Context, range: KeyRange): Promise<number> {
  try {
    await context.client.range({ ...range, count_only: true, revision: 1 }, context.call);
    return 0;
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    if (error.code === 'FutureRev') return 0;
    if (error.code !== 'Compacted') throw error;
    return oldestRevision(context, range, 1);
  }
}

/** Watching from a compacted revision reports the oldest readable revision. */
async function oldestRevision({ client, call }: Context, { key, range_end }: KeyRange, at: number): Promise<number> {
  const rangeEnd = fromByteString(range_end);
  for await (const item of client.watch(fromByteString(key), { rangeEnd, start_revision: at, ...call })) {
    if (item.kind === 'compacted') return item.compactRevision;
  }
  return at;
}

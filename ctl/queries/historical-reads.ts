/**
 * Reads a range at a past revision. If that revision is unavailable, the error reports which revisions are available.
 */

import type { RequestRange } from '../../client/kv/key.ts';
import { type RangePage, readPages } from '../../client/kv/pages.ts';
import { RosterError } from '../../core/errors.ts';
import { fromByteString } from '../../core/util/bytes.ts';
import { CommandError, type Context, Exit } from '../context/context.ts';

/** Yields the pages of `range` at `revision`. `currentRevision` is used only in error messages. */
export async function* readPagesAtRevision(
  context: Context,
  range: RequestRange,
  revision: number,
  currentRevision: number,
): AsyncGenerator<RangePage, void> {
  try {
    yield* readPages(context.client, range, { ...context.call, revision: revision });
  } catch (error) {
    throw await explainRevisionError(context, range, error, revision, currentRevision);
  }
}

/** Adds the available revision range to a compacted-revision or future-revision error. */
export async function explainRevisionError(
  context: Context,
  range: RequestRange,
  error: unknown,
  revision: number,
  currentRevision: number,
): Promise<unknown> {
  if (!(error instanceof RosterError)) return error;
  if (error.code === 'FutureRev') {
    return new CommandError(
      `revision ${revision} does not exist yet: the store is at revision ${currentRevision}`,
      Exit.BAD_ARGUMENTS,
    );
  }
  if (error.code !== 'Compacted') return error;
  const oldest = await findOldestRevision(context, range, revision);
  const failure = new CommandError(
    `revision ${revision} has been compacted: the oldest available revision is ${oldest}`,
  );
  failure.hint = 'to recover older data, restore a snapshot to a separate cluster and copy the keys from there';
  return failure;
}

/**
 * Returns the compaction revision, or 0 if the history is complete. Up to that revision, only the latest version of
 * each live key remains.
 */
export async function fetchCompactRevision(context: Context, range: RequestRange): Promise<number> {
  try {
    await context.client.range({ ...range, count_only: true, revision: 1 }, context.call);
    return 0;
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    if (error.code === 'FutureRev') return 0;
    if (error.code !== 'Compacted') throw error;
    return findOldestRevision(context, range, 1);
  }
}

/** Watching from a compacted revision reports the oldest readable revision. */
async function findOldestRevision(
  { client, call }: Context,
  { key, range_end }: RequestRange,
  revision: number,
): Promise<number> {
  const rangeEnd = fromByteString(range_end);
  for await (const item of client.watch(fromByteString(key), { rangeEnd, start_revision: revision, ...call })) {
    if (item.kind === 'compacted') return item.compactRevision;
  }
  return revision;
}

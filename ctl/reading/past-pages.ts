/** Reads a range at an older revision. If that is not available, the error says which revisions are. */

import type { KeyRange } from '../../client/kv/key.ts';
import { type RangePage, readPages } from '../../client/kv/pages.ts';
import { RosterError } from '../../core/errors.ts';
import { fromByteString } from '../../core/util/bytes.ts';
import { CommandError, type Context, Exit } from '../context/context.ts';

/** `now` is the current revision. */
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

/** Adds the range of available revisions to an error about the revision. */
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

/** The revision up to which nothing is known but the last changes of living keys; 0 if all is known. */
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

/** A watch from a compacted revision returns the oldest revision that can be read. */
async function oldestRevision({ client, call }: Context, { key, range_end }: KeyRange, at: number): Promise<number> {
  const rangeEnd = fromByteString(range_end);
  for await (const item of client.watch(fromByteString(key), { rangeEnd, start_revision: at, ...call })) {
    if (item.kind === 'compacted') return item.compactRevision;
  }
  return at;
}

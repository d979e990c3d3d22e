/** Fetches the values written by past changes, reading each at its own revision with bounded concurrency. */

import type { HistoryRecord } from '../../../client/history/history-record.ts';
import type { KeyValue } from '../../../client/index.ts';
import { RosterError } from '../../../core/errors.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { fetchCompactRevision } from '../../queries/historical-reads.ts';

const READ_CONCURRENCY = 16;
/** Maximum total size of the values held in memory. */
const BYTES_MAX = 64 * 1024 * 1024;

/** A change and the value it wrote. The value is absent if it has since been compacted. */
export interface ChangeWithValue extends HistoryRecord {
  readonly value?: Uint8Array;
  readonly version?: number;
}

export async function fetchValues(context: Context, changes: readonly HistoryRecord[]): Promise<ChangeWithValue[]> {
  const results: ChangeWithValue[] = [...changes];
  let next = 0;
  let bytes = 0;
  let compactRevision: Promise<number> | undefined;
  const getCompactRevision = () =>
    (compactRevision ??= fetchCompactRevision(context, { key: changes[0]!.key, range_end: '' }));
  const runWorker = async (): Promise<void> => {
    while (next < changes.length) {
      const index = next++;
      const change = changes[index]!;
      const pair = change.type === 'put' ? await readWrittenPair(context, change, getCompactRevision) : undefined;
      if (pair === undefined) continue;
      const { value, version } = pair;
      bytes += value.length;
      if (bytes > BYTES_MAX) {
        const failure = new CommandError('the values of these changes exceed 64 MiB');
        failure.hint = 'use a smaller --limit or --keys-only';
        throw failure;
      }
      results[index] = { ...change, value, version };
    }
  };
  await Promise.all(Array.from({ length: READ_CONCURRENCY }, runWorker));
  return results;
}

async function readWrittenPair(
  { client, call }: Context,
  { key, revision }: HistoryRecord,
  getCompactRevision: () => Promise<number>,
): Promise<KeyValue | undefined> {
  const readAt = async (at: number): Promise<KeyValue | undefined> =>
    (await client.range({ key, revision: at }, call)).kvs[0];
  try {
    return await readAt(revision);
  } catch (error) {
    if (!isCompacted(error)) throw error;
  }
  // The last change before a compaction is still readable at the compaction revision.
  const pair = await readAt(await getCompactRevision()).catch((error: unknown) => {
    if (!isCompacted(error)) throw error;
    return undefined;
  });
  return pair?.mod_revision === revision ? pair : undefined;
}

const isCompacted = (error: unknown): boolean => error instanceof RosterError && error.code === 'Compacted';

/** Reads the stamps that identify a configuration state; see model/rollouts/change.ts. */
import { hasCode } from '../../core/errors.ts';
import { SortOrder, SortTarget } from '../../core/wire/messages.ts';
import { matchesStamps, type Stamp, type Stamps } from '../../model/rollouts/change.ts';
import type { RangeSource } from '../../model/rollouts/ended-halts.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { splitIntoBatches } from '../kv/batches.ts';
import { filterReadable, isDenial } from '../kv/denial.ts';
import { keyBytes, prefixRange, type RequestRange } from '../kv/key.ts';
import { toEntry } from '../kv/model-store.ts';
import { readAll } from '../kv/pages.ts';
import { get } from '../kv/txn.ts';

type Client = Pick<EtcdClient, 'range' | 'txn'>;

const BATCH_RANGES_MAX = 100;
const LATEST_KEY_QUERY = {
  limit: 1,
  keys_only: true,
  sort_target: SortTarget.values.MOD,
  sort_order: SortOrder.values.DESCEND,
} as const;

export const toKeyRange = (range: string): RequestRange =>
  range.endsWith('/') ? prefixRange(range) : { key: keyBytes(range), range_end: '' };

/** Whether the store no longer has the revision, because it was compacted or restored. */
export const isHistoryLost = (error: unknown): boolean => hasCode(error, 'Compacted') || hasCode(error, 'FutureRev');

/** Revision 0 means the current revision. Omits ranges that the user lacks permission to read. */
export async function readStamps(
  client: Client,
  ranges: readonly string[],
  revision: number,
  options: CallOptions,
): Promise<Stamps> {
  const read = async (targets: readonly (RequestRange & { name: string })[]): Promise<Stamps> => {
    const stamps: [string, Stamp][] = [];
    for (const batch of splitIntoBatches(targets, BATCH_RANGES_MAX, ({ key }) => key.length)) {
      const { responses } = await client.txn(
        { success: batch.map((target) => get(target, { ...LATEST_KEY_QUERY, revision })) },
        options,
      );
      for (const [index, { name }] of batch.entries()) {
        const { kvs, count } = responses[index]!.response_range!;
        stamps.push([name, [kvs[0]?.mod_revision ?? 0, count]]);
      }
    }
    return Object.fromEntries(stamps);
  };
  const targets = ranges.map((name) => ({ ...toKeyRange(name), name }));
  return read(targets).catch(async (error: unknown) => {
    if (!isDenial(error)) throw error;
    return read(await filterReadable(client, targets, options));
  });
}

export function createRangeSource(client: Client, options: CallOptions): RangeSource {
  return {
    readStamps: (ranges) => readStamps(client, ranges, 0, options),
    async readRange(range, revision) {
      try {
        return (await readAll(client, toKeyRange(range), { ...options, revision })).kvs.map(toEntry);
      } catch (error) {
        if (isHistoryLost(error)) return undefined;
        throw error;
      }
    },
  };
}

/** Whether no key in the ranges has been written since. */
export async function areStampsCurrent(client: Client, stamps: Stamps, options: CallOptions): Promise<boolean> {
  return matchesStamps(stamps, await readStamps(client, Object.keys(stamps), 0, options));
}

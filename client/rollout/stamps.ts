/** Reads the stamps that identify a configuration state; see model/rollouts/change.ts. */
import { createHash } from 'node:crypto';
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
  sort_target: SortTarget.values.MOD,
  sort_order: SortOrder.values.DESCEND,
} as const;

export const toKeyRange = (range: string): RequestRange =>
  range.endsWith('/') ? prefixRange(range) : { key: keyBytes(range), range_end: '' };

/** Whether the store no longer has the revision, because it was compacted or restored. */
export const isHistoryLost = (error: unknown): boolean => hasCode(error, 'Compacted') || hasCode(error, 'FutureRev');

/**
 * After a restore, another write can reuse a revision, and so produce the same stamps. A digest of the latest key and
 * value of each range tells the two apart. It must never be stored, so it is kept beside the stamps.
 */
const digests = new WeakMap<Stamps, string>();

/**
 * Revision 0 means the current revision. Omits ranges that the user lacks permission to read. With `isIdentified`,
 * {@link areStampsCurrent} recognizes a reused revision.
 */
export async function readStamps(
  client: Client,
  ranges: readonly string[],
  revision: number,
  options: CallOptions,
  isIdentified = false,
): Promise<Stamps> {
  const read = async (targets: readonly (RequestRange & { name: string })[]): Promise<Stamps> => {
    const stamps: [string, Stamp][] = [];
    const digest = createHash('sha256');
    for (const batch of splitIntoBatches(targets, BATCH_RANGES_MAX, ({ key }) => key.length)) {
      const { responses } = await client.txn(
        { success: batch.map((target) => get(target, { ...LATEST_KEY_QUERY, keys_only: !isIdentified, revision })) },
        options,
      );
      for (const [index, { name }] of batch.entries()) {
        const { kvs, count } = responses[index]!.response_range!;
        stamps.push([name, [kvs[0]?.mod_revision ?? 0, count]]);
        for (const { key, value } of kvs) digest.update(key).update(value);
      }
    }
    const result = Object.fromEntries(stamps);
    if (isIdentified) digests.set(result, digest.digest('hex'));
    return result;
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
  const current = await readStamps(client, Object.keys(stamps), 0, options, digests.has(stamps));
  // Ranges that can no longer be read are not compared.
  const isComparable = Object.keys(current).length === Object.keys(stamps).length;
  return matchesStamps(stamps, current) && (!isComparable || digests.get(stamps) === digests.get(current));
}

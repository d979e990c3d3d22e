/** Lists many small ranges in a single request, because per-request overhead far exceeds the cost of their keys. */
import { RosterError } from '../../core/errors.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import { RangeRequest } from '../../core/wire/messages.ts';
import type { CallOptions, EtcdClient } from './api.ts';
import type { RequestRange } from './key.ts';
import type { RangePage } from './pages.ts';

/** Below the 128 operations that etcd allows in a transaction. */
export const SMALL_RANGES_MAX = 64;
/** With fewer ranges, the saving is not worth a request that may have to be repeated. */
const SMALL_RANGES_MIN = 16;
const KEYS_PER_RANGE_MAX = 64;

/**
 * Returns the lists in the order of `ranges`, all at `revision`, or at the current revision if that is 0. Takes up to
 * {@link SMALL_RANGES_MAX} ranges. The caller must read any missing list with pagination.
 */
export async function listSmallRanges(
  client: Pick<EtcdClient, 'txn'>,
  ranges: readonly RequestRange[],
  revision: number,
  options: CallOptions,
): Promise<(Omit<RangePage, 'remaining'> | undefined)[]> {
  if (ranges.length < SMALL_RANGES_MIN) return [];
  const success = ranges.map(({ key, range_end }) => ({
    request_range: { ...createDefaultMessage(RangeRequest), key, range_end, revision, limit: KEYS_PER_RANGE_MAX },
  }));
  try {
    const { header, responses } = await client.txn({ success }, options);
    return responses.map(({ response_range: page }) =>
      page && !page.more ? { revision: revision || (header?.revision ?? 0), kvs: page.kvs } : undefined,
    );
  } catch (error) {
    // Transactions have their own limits, such as --max-txn-ops, and fail if any range is denied. Any other failure
    // will surface in the individual reads.
    if (error instanceof RosterError) return [];
    throw error;
  }
}

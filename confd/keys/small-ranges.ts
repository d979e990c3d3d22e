/** Lists many small ranges in a single request, because per-request overhead far exceeds the cost of their keys. */
import type { EtcdClient } from '../../client/kv/api.ts';
import type { RequestRange } from '../../client/kv/key.ts';
import { DEFAULT_PAGE_SIZE } from '../../client/kv/pages.ts';
import type { RangeList } from '../../client/mirror/mirror.ts';
import { RosterError } from '../../core/errors.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import { RangeRequest } from '../../core/wire/messages.ts';

/**
 * Returns the lists in the order of `ranges`. The response is limited to one page, so the caller must read any missing
 * list with pagination.
 */
export async function listSmallRanges(
  client: Pick<EtcdClient, 'txn'>,
  ranges: readonly RequestRange[],
  revision: number,
  signal: AbortSignal,
): Promise<(RangeList | undefined)[]> {
  const limit = Math.ceil(DEFAULT_PAGE_SIZE / ranges.length);
  const success = ranges.map((range) => ({
    request_range: { ...createDefaultMessage(RangeRequest), ...range, revision, limit },
  }));
  try {
    const { responses } = await client.txn({ success }, { signal });
    return responses.map(({ response_range: page }) => (page && !page.more ? { revision, kvs: page.kvs } : undefined));
  } catch (error) {
    // Transactions have their own limits, such as --max-txn-ops. Any other failure will surface in the individual
    // reads.
    if (error instanceof RosterError) return [];
    throw error;
  }
}

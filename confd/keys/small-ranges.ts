/** Lists many small ranges in one request. A request for each costs far more than its keys. */
import type { EtcdClient } from '../../client/kv/api.ts';
import type { KeyRange } from '../../client/kv/key.ts';
import { PAGE_PAIRS } from '../../client/kv/pages.ts';
import type { RangeList } from '../../client/mirror/mirror.ts';
import { RosterError } from '../../core/errors.ts';
import { defaults } from '../../core/wire/binary.ts';
import { RangeRequest } from '../../core/wire/messages.ts';

/** Returns the lists by position. The caller reads the missing ones in pages. The response is limited to one page. */
export async function listSmallRanges(
  client: Pick<EtcdClient, 'txn'>,
  ranges: readonly KeyRange[],
  revision: number,
  signal: AbortSignal,
): Promise<(RangeList | undefined)[]> {
  const limit = Math.ceil(PAGE_PAIRS / ranges.length);
  const success = ranges.map((range) => ({ request_range: { ...defaults(RangeRequest), ...range, revision, limit } }));
  try {
    const { responses } = await client.txn({ success }, { signal });
    return responses.map(({ response_range: page }) => (page && !page.more ? { revision, kvs: page.kvs } : undefined));
  } catch (error) {
    // Transactions have limits of their own, such as --max-txn-ops. The separate reads report any other failure.
    if (error instanceof RosterError) return [];
    throw error;
  }
}

/** Reads a range in pages, all at one revision. */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import type { CallOptions, EtcdClient } from './api.ts';
import type { RequestRange } from './key.ts';

/** Default number of keys per page. */
export const DEFAULT_PAGE_SIZE = 1_000;
/** Maximum number of attempts that {@link readAll} makes when its revision keeps getting compacted. */
export const LISTING_ATTEMPTS_MAX = 5;

const ADAPTIVE_PAGING = { firstPairs: 200, pairsMax: 5_000, targetBytes: 2 * 1024 * 1024 };
/** Per-entry overhead of the fields other than the key and value. */
const ENTRY_OVERHEAD_BYTES = 32;

/** Options for reading a prefix in several requests. */
export interface PageOptions extends CallOptions {
  /** Maximum number of keys per page. Default 1,000. */
  pageSize?: number;
  /** Read the keys as of this revision. Defaults to the revision at which the first page is read. */
  revision?: number;
  /** Omit the values. etcd 3.7 then omits the leases too. */
  keysOnly?: boolean;
}

export interface RangePage {
  readonly kvs: KeyValue[];
  /** The revision at which every page is read. A watch can resume at the next revision. */
  readonly revision: number;
  /** The number of keys on this and all later pages. */
  readonly remaining: number;
}

/**
 * Yields at least one page, which may be empty. Rejects with Compacted if the revision is compacted mid-read. Without
 * `pageSize`, the page size adapts so that large values use no more memory than small ones.
 */
export async function* readPages(
  client: Pick<EtcdClient, 'range'>,
  { key, range_end }: RequestRange,
  { pageSize, keysOnly = false, revision = 0, ...callOptions }: PageOptions = {},
): AsyncGenerator<RangePage, void, void> {
  let limit = pageSize ?? ADAPTIVE_PAGING.firstPairs;
  let limitMax = ADAPTIVE_PAGING.pairsMax;
  for (let from = key; ;) {
    const page = await client
      .range({ key: from, range_end, limit, revision, keys_only: keysOnly }, callOptions)
      .catch((error: unknown) => {
        if (error instanceof RosterError && error.status === GrpcStatus.RESOURCE_EXHAUSTED && limit > 1) return;
        throw error;
      });
    if (page === undefined) {
      // The response was too large for one message.
      limit = Math.ceil(limit / 4);
      limitMax = limit;
      continue;
    }
    revision ||= page.header?.revision ?? 0;
    const { kvs } = page;
    // Capture the last key before yielding, because consumers may mutate the entries.
    const last = kvs.at(-1)?.key;
    yield { kvs, revision, remaining: page.count };
    if (!page.more || last === undefined) return;
    from = `${last}\0`;
    if (pageSize !== undefined) continue;
    const bytes = kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.length + ENTRY_OVERHEAD_BYTES, 0);
    limit = Math.min(Math.max(Math.floor((ADAPTIVE_PAGING.targetBytes * kvs.length) / bytes), 1), limitMax);
  }
}

/** Reads an entire range. Restarts if the revision is compacted mid-read, unless the caller specified that revision. */
export async function readAll(
  client: Pick<EtcdClient, 'range'>,
  range: RequestRange,
  options: Omit<PageOptions, 'pageSize'> = {},
): Promise<{ kvs: KeyValue[]; revision: number }> {
  for (let attempt = 1; ; attempt++) {
    try {
      const kvs: KeyValue[] = [];
      let revision = 0;
      for await (const page of readPages(client, range, { ...options, pageSize: DEFAULT_PAGE_SIZE })) {
        ({ revision } = page);
        for (const pair of page.kvs) kvs.push(pair);
      }
      return { kvs, revision };
    } catch (error) {
      const canRestart = error instanceof RosterError && error.code === 'Compacted' && !options.revision;
      if (!canRestart || attempt === LISTING_ATTEMPTS_MAX) throw error;
    }
  }
}

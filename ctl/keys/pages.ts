/**
 * Reads a range in pages, all at one revision. The page size adapts, so that large values need no more memory than
 * small ones.
 */

import type { Client } from '../../client/client.ts';
import type { KeyValue, RangeRequest } from '../../client/index.ts';
import type { ByteString } from '../../core/util/bytes.ts';

const FIRST_PAGE_PAIRS = 200;
const PAGE_PAIRS_MAX = 5_000;
/** Target size of a page. The number of pairs in the next page follows from the average size so far. */
const PAGE_BYTES = 2 * 1024 * 1024;
/** Size of a pair's fields besides key and value. */
const PAIR_BYTES = 32;

export interface KeyRange {
  key: ByteString;
  range_end: ByteString;
}

export interface Page {
  kvs: KeyValue[];
  /** The revision of all pages. A watch can continue at the next one. */
  revision: number;
  /** The number of keys in and after this page. */
  left: number;
}

/** Yields at least one page, which may be empty. `at` 0 for the current revision. */
export async function* pagesOf(
  client: Client,
  range: KeyRange,
  at: number,
  call: { signal: AbortSignal },
  more: Partial<RangeRequest> = {},
): AsyncGenerator<Page, void> {
  let revision = at;
  let limit = FIRST_PAGE_PAIRS;
  for (let from = range.key; ; ) {
    const page = await client.range({ ...more, key: from, range_end: range.range_end, limit, revision }, call);
    if (revision === 0) revision = page.header?.revision ?? 0;
    yield { kvs: page.kvs, revision, left: page.count };
    const last = page.kvs.at(-1);
    if (!page.more || last === undefined) return;
    from = `${last.key}\0`;
    const bytes = page.kvs.reduce((sum, { key, value }) => sum + key.length + value.length + PAIR_BYTES, 0);
    limit = Math.min(Math.max(Math.floor((PAGE_BYTES * page.kvs.length) / bytes), 1), PAGE_PAIRS_MAX);
  }
}

/** Lists one level of keys. Each page starts after the last subdirectory seen, so its remaining keys are never read. */
import { prefixRange } from '../../../../client/kv/key.ts';
import type { KeyCalls } from '../../../../client/kv/key-calls.ts';
import { LISTING_ATTEMPTS_MAX } from '../../../../client/kv/pages.ts';
import { RosterError } from '../../../../core/errors.ts';
import { type ByteString, byteStringToUtf8, prefixEnd, utf8ToByteString } from '../../../../core/util/bytes.ts';

/**
 * One request costs about as much as reading this many keys. Pages grow while children average fewer keys than this.
 */
const KEYS_PER_CHILD = 32;
const PAGE_KEYS_MAX = 2_000;

export interface KeyListing {
  readonly names: string[];
  readonly revision: number;
}

/**
 * Truncates each key after the first separator following the prefix and returns the distinct names, all read at one
 * revision.
 */
export async function listDirectory(
  client: Pick<KeyCalls, 'range'>,
  prefix: string,
  separator: string,
): Promise<KeyListing> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await readChildren(client, prefix, utf8ToByteString(separator));
    } catch (error) {
      if (!(error instanceof RosterError) || error.code !== 'Compacted' || attempt === LISTING_ATTEMPTS_MAX)
        throw error;
    }
  }
}

async function readChildren(
  client: Pick<KeyCalls, 'range'>,
  prefix: string,
  separator: ByteString,
): Promise<KeyListing> {
  const range = prefixRange(prefix);
  const names: string[] = [];
  let from = range.key;
  let limit = KEYS_PER_CHILD;
  let revision = 0;
  for (;;) {
    const page = await client.range({ key: from, range_end: range.range_end, limit, keys_only: true, revision });
    revision ||= page.header!.revision;
    const known = names.length;
    for (const { key } of page.kvs) {
      if (key < from) continue;
      const at = key.indexOf(separator, range.key.length);
      const child = at < 0 ? key : key.slice(0, at + separator.length);
      names.push(byteStringToUtf8(child));
      from = at < 0 ? `${key}\0` : prefixEnd(child);
    }
    if (!page.more || from >= range.range_end) return { names, revision };
    limit = Math.min(PAGE_KEYS_MAX, 2 * limit, KEYS_PER_CHILD * (names.length - known));
  }
}

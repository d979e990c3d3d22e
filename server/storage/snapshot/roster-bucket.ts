/**
 * The bucket that Roster adds to snapshot files for data that etcd has no place for: the snapshot's origin, the
 * reserved key range (which holds v2 API directories), change authors and credentials. etcd's tools preserve the bucket
 * but never read it.
 */
import { decodePairKey } from '../../../core/mvcc/pairs.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { RESERVED_PREFIX } from '../../../core/v2/paths.ts';

/** Sorts after etcd's buckets, so that they come first in a file. */
export const ROSTER_BUCKET = 'roster';
/** Key of the row that holds the SnapshotFacts. */
export const FACTS_KEY: ByteString = 'facts';
/** Row key prefix for a reserved key-value pair, followed by the revision as in the `key` bucket. */
export const PAIR_PREFIX: ByteString = 'pair/';
/** Row key prefix for an authors row, followed by its key in the `meta` bucket. */
export const META_PREFIX: ByteString = 'row/';
/** Row key prefix for a token, host credential or revocation, followed by its key in the `auth` bucket. */
export const AUTH_PREFIX: ByteString = 'token/';

/**
 * Whether a row in the `key` bucket holds a key from the reserved range. For nearly all rows, checking one byte is
 * enough.
 */
export function isReservedPair(value: Uint8Array): boolean {
  let at = 1;
  while (value[at]! >= 0x80) at++;
  return value[at + 1] === 0 && decodePairKey(value).startsWith(RESERVED_PREFIX);
}

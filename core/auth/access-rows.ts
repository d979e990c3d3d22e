/**
 * The stored rows that decide who has access: users, roles, the enabled flag, credentials and revocations. These are
 * the auth rows that a snapshot file contains. A row's name is its bucket, a slash and its key.
 */
import type { Backend, Bucket } from '../mvcc/backend.ts';
import { type ByteString, prefixEnd } from '../util/bytes.ts';
import { CREDENTIAL_ROW_PREFIX } from './credentials.ts';

/** In the order of the rows' names. */
const RANGES: readonly (readonly [bucket: Bucket, prefix: ByteString])[] = [
  ['auth', 'authEnabled'],
  ['auth', 'authRevision'],
  ['auth', CREDENTIAL_ROW_PREFIX],
  ['authRoles', ''],
  ['authUsers', ''],
];

/** Visits the rows in the order of their names, starting at `from`, until `visit` returns false. */
export function scanAccessRows(
  backend: Backend,
  from: ByteString,
  visit: (name: ByteString, value: Uint8Array) => boolean,
): void {
  let isWanted = true;
  for (const [bucket, prefix] of RANGES) {
    const first = `${bucket}/${prefix}`;
    if (!isWanted || from >= prefixEnd(first)) continue;
    const start = from > first ? from.slice(bucket.length + 1) : prefix;
    backend.scan(bucket, start, prefix === '' ? undefined : prefixEnd(prefix), (key, value) => {
      isWanted = visit(`${bucket}/${key}`, value);
      return isWanted;
    });
  }
}

/** Returns undefined if `name` does not belong to one of these rows. */
export function parseAccessRowName(name: ByteString): { bucket: Bucket; key: ByteString } | undefined {
  const [bucket] = RANGES.find(([each, prefix]) => name.startsWith(`${each}/${prefix}`)) ?? [];
  return bucket && { bucket, key: name.slice(bucket.length + 1) };
}

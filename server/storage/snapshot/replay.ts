/** Adds archived changes to a restored state, as the rows that the store would have written for them. */
import { encodeLeaseKey, encodeLeaseValue } from '../../../core/lease/lease-record.ts';
import type { Authors } from '../../../core/mvcc/authors.ts';
import type { Backend } from '../../../core/mvcc/backend.ts';
import { revisionKey, tombstoneKey } from '../../../core/mvcc/revision.ts';
import { encode } from '../../../core/wire/binary.ts';
import { EventType, KeyValue } from '../../../core/wire/messages.ts';
import type { ArchivedChanges } from './change-archive.ts';

/**
 * TTL for leases granted after the snapshot, because their real TTL is not archived. Clients that are still running
 * will renew them.
 */
const FALLBACK_LEASE_TTL_SECONDS = 60;

/** Returns the number of row bytes written. `authors` must be flushed before a commit. */
export function replayChanges(
  backend: Backend,
  authors: Authors,
  { revision, events, author }: ArchivedChanges,
): number {
  let bytes = 0;
  if (author !== undefined && events.length > 0) authors.add(revision, author, events.length > 1);
  for (const [sub, { type, kv }] of events.entries()) {
    const { key, lease } = kv!;
    const deleted = type === EventType.values.DELETE;
    const row = encode(KeyValue, deleted ? { key } : kv!);
    backend.put('key', deleted ? tombstoneKey(revision, sub) : revisionKey(revision, sub), row);
    bytes += row.length;
    if (lease === 0n || backend.get('lease', encodeLeaseKey(lease)) !== undefined) continue;
    backend.put(
      'lease',
      encodeLeaseKey(lease),
      encodeLeaseValue({ ID: lease, TTL: FALLBACK_LEASE_TTL_SECONDS, remaining_TTL: 0 }),
    );
  }
  return bytes;
}

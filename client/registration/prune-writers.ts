/**
 * Limits the number of stopped writers, each of which keeps a lease, a record and a sentinel for 36 hours.
 *
 * A writer that has a marker is never pruned, because readers may be holding its instance. Of the others, a running
 * writer looks like a stopped one. So one round deletes their sentinels, and the next round revokes the leases of the
 * writers that have not restored theirs.
 */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import { LEFTOVERS_MAX } from '../../model/pruning.ts';
import {
  formatSentinelKey,
  isWriterRecordKey,
  MARKERS_PREFIX,
  PRUNE_RECORD_KEY,
  parsePruneRecord,
  serializePruneRecord,
  WRITERS_PREFIX,
} from '../../model/services/hold-marker.ts';
import { commitInBatches, readInBatches } from '../kv/batches.ts';
import { decodeText, encodeValue, prefixRange } from '../kv/key.ts';
import { readAll } from '../kv/pages.ts';
import { del, put } from '../kv/txn.ts';
import { claimRound, type PruneClient, revokeLeases } from '../presence/prune-round.ts';

/** Limits the size of the prune record, and allows for 40 starts per second. */
export const CANDIDATES_PER_ROUND_MAX = 5_000;

export async function pruneWriters(client: PruneClient): Promise<void> {
  if (await claimRound(client, WRITERS_PREFIX, LEFTOVERS_MAX)) await runWriterRound(client, LEFTOVERS_MAX);
}

/** Spares the `keptCount` longest-lived writers, because an offline reader is most likely to remember their instances. */
export async function runWriterRound(client: PruneClient, keptCount: number): Promise<void> {
  const [stored] = await readInBatches(client, [PRUNE_RECORD_KEY], {});
  const previous = parsePruneRecord(stored === undefined ? '' : decodeText(stored.value));
  const previousRevision = stored?.mod_revision ?? 0;
  const idle = await listIdleWriters(client);
  const surplus = idle.sort((a, b) => measureLifetime(b) - measureLifetime(a)).slice(keptCount);
  if (surplus.length === 0) return;

  const candidates = new Set(previous.candidates);
  const unchanged = surplus
    .filter(({ lease, mod_revision }) => candidates.has(lease.toString(16)) && mod_revision < previousRevision)
    .map(({ lease }) => lease);
  const sentinels = await readInBatches(client, unchanged.map(formatSentinelKey), {});
  const stopped = new Set(unchanged.filter((_, index) => sentinels[index] === undefined));
  const next = surplus.flatMap(({ lease }) => (stopped.has(lease) ? [] : lease));
  // Stopped writers stay candidates, in case this round is interrupted.
  const listed = [...[...stopped].slice(0, CANDIDATES_PER_ROUND_MAX), ...next.slice(0, CANDIDATES_PER_ROUND_MAX)];
  const record = serializePruneRecord({
    prunedRevision: stopped.size > 0 ? previousRevision : previous.prunedRevision,
    candidates: listed.map((lease) => lease.toString(16)),
  });
  const deletions = listed.filter((lease) => !stopped.has(lease)).map((lease) => del(formatSentinelKey(lease)));
  // Readers must find the revision before they can miss a writer record.
  await commitInBatches(client, [...deletions, put(PRUNE_RECORD_KEY, encodeValue(record))], {});
  await revokeLeases(client, [...stopped], {});
}

/** Returns the records of the writers that have no markers. */
async function listIdleWriters(client: PruneClient): Promise<KeyValue[]> {
  const listing = { keysOnly: true };
  const records = await readAll(client, prefixRange(WRITERS_PREFIX), listing);
  const markers = await readAll(client, prefixRange(MARKERS_PREFIX), listing);
  const marking = new Set(markers.kvs.map(({ lease }) => lease));
  return records.kvs.filter(({ key, lease }) => isWriterRecordKey(byteStringToUtf8(key), lease) && !marking.has(lease));
}

/** In revisions, from the writer's first write to its last. */
const measureLifetime = ({ create_revision, mod_revision }: KeyValue): number => mod_revision - create_revision;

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
  SENTINELS_PREFIX,
  serializePruneRecord,
  WRITERS_PREFIX,
} from '../../model/services/hold-marker.ts';
import { commitInBatches, readInBatches } from '../kv/batches.ts';
import { decodeText, encodeValue, prefixRange } from '../kv/key.ts';
import { readAll } from '../kv/pages.ts';
import { absent, del, put, unchanged } from '../kv/txn.ts';
import { claimRound, type Leftover, type PruneClient, revokeLeftovers } from '../presence/prune-round.ts';

/** Limits the size of the prune record, and allows for 40 starts per second. */
export const CANDIDATES_PER_ROUND_MAX = 5_000;
/**
 * Writers that have responded are probed in rotation, because each probe makes a running writer verify its keys. This
 * allows for one of them to stop per second.
 */
export const RECHECKS_PER_ROUND_MAX = 200;

/** A writer that has no markers. */
interface IdleWriter {
  readonly record: KeyValue;
  /** 0 if the sentinel is missing. */
  readonly sentinelRevision: number;
}

export async function pruneWriters(client: PruneClient): Promise<void> {
  if (await claimRound(client, WRITERS_PREFIX, LEFTOVERS_MAX)) await runWriterRound(client, LEFTOVERS_MAX);
}

/** Spares the `keptCount` longest-lived writers, because an offline reader is most likely to remember their instances. */
export async function runWriterRound(client: PruneClient, keptCount: number): Promise<void> {
  const [stored] = await readInBatches(client, [PRUNE_RECORD_KEY], {});
  const previous = parsePruneRecord(stored === undefined ? '' : decodeText(stored.value));
  const previousRevision = stored?.mod_revision ?? 0;
  const idle = await listIdleWriters(client);
  if (idle.length <= keptCount) return;

  const silent = idle
    .filter(({ sentinelRevision }) => sentinelRevision === 0)
    .sort((a, b) => measureLifetime(b.record) - measureLifetime(a.record));
  const candidates = new Set(previous.candidates);
  const stopped = silent
    .slice(keptCount)
    .filter(({ record }) => candidates.has(record.lease.toString(16)) && record.mod_revision < previousRevision);
  const probed = selectProbes(idle);
  // Silent writers stay candidates, in case this round is interrupted or longer-lived writers displace them.
  const listed = [...silent.slice(-CANDIDATES_PER_ROUND_MAX), ...probed];
  const outcome = serializePruneRecord({
    prunedRevision: stopped.length > 0 ? previousRevision : previous.prunedRevision,
    candidates: listed.map(({ record }) => record.lease.toString(16)),
  });
  const deletions = probed.map(({ record }) => del(formatSentinelKey(record.lease)));
  await commitInBatches(client, deletions, {});
  // Readers must find the revision before they can miss a writer record. A delayed round must not lower it.
  const { succeeded } = await client.txn({
    compare: [unchanged(PRUNE_RECORD_KEY, previousRevision)],
    success: [put(PRUNE_RECORD_KEY, encodeValue(outcome))],
  });
  if (succeeded) await revokeLeftovers(client, stopped.map(toLeftover));
}

function selectProbes(idle: readonly IdleWriter[]): IdleWriter[] {
  const unprobed = idle.filter((writer) => writer.sentinelRevision > 0 && !hasResponded(writer));
  const responded = idle.filter(hasResponded).sort((a, b) => a.sentinelRevision - b.sentinelRevision);
  return [...unprobed, ...responded.slice(0, RECHECKS_PER_ROUND_MAX)].slice(0, CANDIDATES_PER_ROUND_MAX);
}

async function listIdleWriters(client: PruneClient): Promise<IdleWriter[]> {
  const list = async (prefix: string): Promise<KeyValue[]> => (await readAll(client, prefixRange(prefix))).kvs;
  const records = await list(WRITERS_PREFIX);
  const marking = new Set((await list(MARKERS_PREFIX)).map(({ lease }) => lease));
  const sentinels = new Map((await list(SENTINELS_PREFIX)).map(({ lease, mod_revision }) => [lease, mod_revision]));
  return records
    .filter(({ key, lease }) => isWriterRecordKey(byteStringToUtf8(key), lease) && !marking.has(lease))
    .map((record) => ({ record, sentinelRevision: sentinels.get(record.lease) ?? 0 }));
}

const toLeftover = ({ record }: IdleWriter): Leftover => ({
  lease: record.lease,
  compare: [unchanged(record, record.mod_revision), absent(formatSentinelKey(record.lease))],
});

/** Whether the writer has restored its sentinel since its last write, and so is probably still running. */
const hasResponded = ({ record, sentinelRevision }: IdleWriter): boolean => sentinelRevision > record.mod_revision;

/** In revisions, from the writer's first write to its last. */
const measureLifetime = ({ create_revision, mod_revision }: KeyValue): number => mod_revision - create_revision;

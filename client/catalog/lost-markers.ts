/** Determines whether markers missing from a list were deleted, or were lost in a restore or rebuild. */
import { byteStringToUtf8, utf8ToByteString } from '../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import { groupBy } from '../../model/grouping.ts';
import { isStillLost, type LostMarker } from '../../model/holds/catalog-state.ts';
import {
  coversMarker,
  formatWriterPrefix,
  MARKERS_PREFIX,
  PRUNE_RECORD_KEY,
  parsePruneRecord,
  parseWriterRecord,
  WRITERS_PREFIX,
} from '../../model/services/hold-marker.ts';
import { decodeText, prefixRange } from '../kv/key.ts';
import type { FreshnessTracker } from '../mirror/freshness.ts';
import { type MirrorClient, mirror, readAndConfirm, type TailOptions } from '../mirror/mirror.ts';

/** Above this many writers, a single mirror covers all writer records. */
export const SEPARATE_WRITERS_MAX = 64;

export interface LostMarkerDeps {
  readonly client: MirrorClient;
  readonly tracker: FreshnessTracker;
  readonly signal: AbortSignal;
  /** Whether the list followed a restore or rebuild. */
  readonly isReset: boolean;
  onDeleted(markers: readonly LostMarker[]): void;
  /** Returns the retry delay in milliseconds. */
  onDenied(): number;
}

/** Lost markers, keyed by their writer's record prefix. */
type MarkersByWriter = Map<string, LostMarker[]>;

/** Watches the writers' records until each marker has been rewritten or is known to be deleted. */
export async function watchLostMarkers(markers: readonly LostMarker[], deps: LostMarkerDeps): Promise<void> {
  const byWriter = groupBy(markers, ({ origin }) => formatWriterPrefix(origin.writer));
  if (byWriter.size > SEPARATE_WRITERS_MAX) await watchWriters(WRITERS_PREFIX, byWriter, deps);
  else await Promise.all([...byWriter].map((entry) => watchWriters(entry[0], new Map([entry]), deps)));
}

async function watchWriters(prefix: string, pending: MarkersByWriter, deps: LostMarkerDeps): Promise<void> {
  const { client, tracker, signal, isReset, onDenied, onDeleted } = deps;
  const options = { signal, tracker, source: pending, onDenied };
  // Only the first list counts, because later rounds say nothing about the time that the reader missed.
  let mayBePruned = !isReset;
  for await (const update of mirror(client, prefixRange(prefix), options)) {
    let records: readonly KeyValue[] = [];
    if (update.kind === 'list') records = update.kvs;
    if (update.kind === 'events')
      records = update.events.filter(({ type }) => type === EventType.values.PUT).map(({ kv }) => kv);
    const covered = records.flatMap((record) => findCoveredMarkers(record, pending));
    const pruned = mayBePruned ? await findPrunedMarkers(client, records, pending, options) : [];
    mayBePruned = false;
    const deleted: LostMarker[] = [];
    for (const marker of [...covered, ...pruned]) {
      if (isStillLost(marker) && (await isMissing(client, marker, options))) deleted.push(marker);
    }
    if (signal.aborted) break;
    if (deleted.length > 0) onDeleted(deleted);
    for (const [writer, markers] of pending) {
      if (markers.some(isStillLost)) break;
      pending.delete(writer);
    }
    if (pending.size === 0) break;
  }
  tracker.forget(pending);
}

function findCoveredMarkers({ key, value }: KeyValue, pending: MarkersByWriter): LostMarker[] {
  const markers = pending.get(toWriterPrefix(key));
  const record = markers && parseWriterRecord(decodeText(value));
  return record === undefined ? [] : markers!.filter(({ origin }) => coversMarker(record, origin));
}

/** Finds the markers whose writers have no record, if they are old enough for that record to have been pruned. */
async function findPrunedMarkers(
  client: MirrorClient,
  records: readonly KeyValue[],
  pending: MarkersByWriter,
  options: TailOptions,
): Promise<LostMarker[]> {
  const recorded = new Set(records.map(({ key }) => toWriterPrefix(key)));
  const orphans = [...pending]
    .flatMap(([writer, markers]) => (recorded.has(writer) ? [] : markers))
    .filter(({ wasPresent }) => wasPresent);
  if (orphans.length === 0) return [];
  const read = () => client.range({ key: PRUNE_RECORD_KEY }, { signal: options.signal });
  const stored = (await readAndConfirm(options, read))?.kvs[0];
  if (stored === undefined) return [];
  const { prunedRevision } = parsePruneRecord(decodeText(stored.value));
  return orphans.filter(({ tracked }) => tracked.record.created < prunedRevision);
}

const toWriterPrefix = (key: string): string => byteStringToUtf8(key.slice(0, key.lastIndexOf('/') + 1));

/**
 * Reads the marker directly, because the writer may have restored it along with its record, and that event arrives on a
 * different watch.
 */
async function isMissing(client: MirrorClient, { tracked }: LostMarker, options: TailOptions): Promise<boolean> {
  const { name, id } = tracked.instance;
  const request = { key: utf8ToByteString(`${MARKERS_PREFIX}${name}/${id}`), count_only: true };
  const response = await readAndConfirm(options, () => client.range(request, { signal: options.signal }));
  return response?.count === 0;
}

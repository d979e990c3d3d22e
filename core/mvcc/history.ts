/** Reads historical events from the backend for watchers that are catching up. */
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import { type Event, EventType } from '../wire/messages.ts';
import type { Backend } from './backend.ts';
import type { KeyIndex } from './key-index.ts';
import type { KeySpace } from './key-space.ts';
import type { RevisionEvents, SparseQuery } from './kv-store.ts';
import { createTombstonePair, decodePair, decodePairKey } from './pairs.ts';
import type { ReadView } from './reader.ts';
import { isTombstoneKey, parseRevision, type Revision, revisionKey } from './revision.ts';

/** A scan stops at the next revision boundary after this many rows, which takes a few milliseconds. */
export const SCANNED_ROWS_MAX = 2_000;

/** See KvStore.events. Reads up to and including revision `current`. */
export function readEvents(
  backend: Backend,
  current: number,
  fromRevision: number,
  revisionsMax: number,
  matchesKey: (key: ByteString) => boolean,
): { batches: RevisionEvents[]; next: number } {
  assert(fromRevision > 0 && revisionsMax > 0, 'events are read from a revision on, at least one revision of them');
  const batches: RevisionEvents[] = [];
  let batch: RevisionEvents | undefined;
  let revisions = 0;
  let rows = 0;
  let last = 0;
  let next = current + 1;
  backend.scan('key', revisionKey(fromRevision, 0), undefined, (rowKey, value) => {
    const { main } = parseRevision(rowKey);
    if (main !== last) {
      if (revisions === revisionsMax || rows >= SCANNED_ROWS_MAX) {
        next = main;
        return false;
      }
      revisions++;
      last = main;
      batch = undefined;
    }
    rows++;
    const key = decodePairKey(value);
    if (!matchesKey(key)) return true;
    if (batch === undefined) {
      batch = { revision: main, events: [] };
      batches.push(batch);
    }
    batch.events.push(createEvent(key, main, isTombstoneKey(rowKey) ? undefined : value));
    return true;
  });
  return { batches, next: Math.max(next, fromRevision) };
}

/** See KvStore.sparseEvents. */
export function readSparseEvents({ space, pairs }: ReadView, query: SparseQuery): Event[] | undefined {
  return findChanges(space, query)
    ?.sort((a, b) => a.main - b.main || a.sub - b.sub)
    .map(({ entry, main, sub, isDeletion }) =>
      createEvent(entry.key, main, isDeletion ? undefined : pairs.at(entry, main, sub)),
    );
}

interface Change extends Revision {
  readonly entry: KeyIndex;
  readonly isDeletion: boolean;
}

function findChanges(space: KeySpace, query: SparseQuery): Change[] | undefined {
  const { from, to, since, keysMax, eventsMax, bytesMax } = query;
  if (space.countAll(from, to) > keysMax) return undefined;
  const changes: Change[] = [];
  let bytes = 0;
  const fits = (): boolean => changes.length <= eventsMax && bytes <= bytesMax;
  space.scanLiveAndDeleted(from, to, (entry) => {
    for (let age = entry.generationCount - 1; age >= 0; age--) {
      const generation = entry.generation(age);
      for (let index = generation.length - 1; index >= 0; index--) {
        const { main, sub } = generation.at(index);
        if (main < since) return true;
        changes.push({ entry, main, sub, isDeletion: generation.isTombstone(index) });
        bytes += generation.bytesAt(index);
        if (!fits()) return false;
      }
    }
    return true;
  });
  return fits() ? changes : undefined;
}

/** `value` is undefined for a deletion. */
function createEvent(key: ByteString, main: number, value: Uint8Array | undefined): Event {
  return value === undefined
    ? { type: EventType.values.DELETE, kv: createTombstonePair(key, main), prev_kv: undefined }
    : { type: EventType.values.PUT, kv: decodePair(value), prev_kv: undefined };
}

/**
 * Catches up unsynced watchers. Each slice of revisions is read from the store once for all watchers within it. Slices
 * alternate between the watcher that is furthest behind, so that none starves, and the one closest to the current
 * revision, so that a slightly lagging watcher does not wait for a badly lagging one. Nothing is sent to a blocked
 * stream.
 *
 * A watcher whose keys have rarely changed skips the scan and gets its events from the key index. Otherwise, every
 * client that reconnects after an outage would trigger a scan of all other clients' changes.
 */

import type { KvStore, RevisionEvents } from '../mvcc/kv-store.ts';
import { assert } from '../util/assert.ts';
import { type ByteString, toExclusiveEnd } from '../util/bytes.ts';
import { EventFanout } from './event-fanout.ts';
import type { WatchLimits } from './limits.ts';
import { measureEvent } from './responses.ts';
import type { Watcher, WatcherStream } from './watcher.ts';
import { WatcherIndex } from './watcher-index.ts';

/** The first slice is kept small, because the number of matching events is not known yet. */
const FIRST_SLICE_REVISIONS = 64;
/** The number of event bytes that cost as much as one additional event. */
const BYTES_PER_COST_UNIT = 1024;
/** The number of index keys that cost as much as one event. */
const KEYS_PER_COST_UNIT = 64;
/**
 * The index is only used if it is cheaper by at least this factor, because watchers can share a scan but not a lookup.
 */
const REVISIONS_PER_EVENT_MIN = 4;

/** The source of past revisions. */
export type History = Pick<KvStore, 'revision' | 'compactRevision' | 'events' | 'sparseEvents' | 'at'>;

export class CatchUp {
  #store: History;
  readonly #fanout: EventFanout;
  readonly #limits: Readonly<WatchLimits>;
  readonly #onSynced: (watcher: Watcher) => void;
  /** All unsynced watchers. */
  readonly #index = new WatcherIndex();
  /** Unblocked streams that have an unsynced watcher. */
  readonly #readyStreams = new Set<WatcherStream>();
  /** Watchers for which an index lookup has not been attempted yet. */
  readonly #watchersAwaitingLookup = new Set<Watcher>();
  readonly #matchedWatchers: Watcher[] = [];
  #sliceRevisions: number;
  #furthestFirst = true;
  #sliceCost = 0;

  constructor(store: History, limits: Readonly<WatchLimits>, onSynced: (watcher: Watcher) => void) {
    this.#store = store;
    this.#fanout = new EventFanout(store);
    this.#limits = limits;
    this.#onSynced = onSynced;
    this.#sliceRevisions = Math.min(FIRST_SLICE_REVISIONS, limits.sliceRevisionsMax);
  }

  /** Switches to a store whose history extends the current one, and may be compacted further. */
  replaceStore(store: History): void {
    this.#store = store;
    this.#fanout.replaceStore(store);
  }

  /** The number of unsynced watchers. */
  get size(): number {
    return this.#index.size;
  }

  /** Whether there is work for a slice. */
  get hasPendingWork(): boolean {
    return this.#readyStreams.size > 0;
  }

  /** Adds `watcher`, which must not be in any index and must have received everything before `revision`. */
  add(watcher: Watcher, revision: number): void {
    watcher.synced = false;
    watcher.nextRevision = revision;
    this.#index.add(watcher);
    this.#watchersAwaitingLookup.add(watcher);
    watcher.stream.unsynced.add(watcher);
    this.onStreamChanged(watcher.stream);
  }

  delete(watcher: Watcher): void {
    this.#index.delete(watcher);
    this.#watchersAwaitingLookup.delete(watcher);
    watcher.stream.unsynced.delete(watcher);
    this.onStreamChanged(watcher.stream);
  }

  /** Call when `stream` may have become blocked, unblocked, empty or closed. */
  onStreamChanged(stream: WatcherStream): void {
    if (stream.blocked || stream.closed || stream.unsynced.size === 0) this.#readyStreams.delete(stream);
    else this.#readyStreams.add(stream);
  }

  /** Runs one slice of catch-up. Returns true if more work remains. */
  slice(): boolean {
    this.#sliceCost = 0;
    for (const watcher of this.#watchersAwaitingLookup) {
      if (this.#sliceCost > this.#limits.sliceCostMax) return this.hasPendingWork;
      this.#watchersAwaitingLookup.delete(watcher);
      this.#tryIndexLookup(watcher);
    }
    const from = this.#chooseStartRevision();
    if (from === undefined) return this.hasPendingWork;
    const { batches, next } = this.#store.events(from, this.#sliceRevisions, this.#isWatched);
    assert(next > from && next <= this.#store.revision + 1, 'a slice of history moves on');
    this.#sliceCost = 0;
    for (const batch of batches) this.#collect(batch, from);
    this.#send(this.#findWatchersInSlice(from, next), next);
    this.#adjustSliceSize();
    return this.hasPendingWork;
  }

  /** Sends everything that the watcher has missed using an index lookup, provided that there are only a few events. */
  #tryIndexLookup(watcher: Watcher): void {
    const { key, rangeEnd, extraRange, stream, nextRevision: since } = watcher;
    const { revision, compactRevision } = this.#store;
    const { sliceCostMax } = this.#limits;
    const eventsMax = Math.min((revision + 1 - since) / REVISIONS_PER_EVENT_MIN, sliceCostMax);
    if (eventsMax < 1 || extraRange !== undefined || stream.blocked || since < compactRevision) return;
    const limits = {
      keysMax: eventsMax * REVISIONS_PER_EVENT_MIN,
      eventsMax,
      bytesMax: sliceCostMax * BYTES_PER_COST_UNIT,
    };
    const events = this.#store.sparseEvents({ from: key, to: toExclusiveEnd(key, rangeEnd), since, ...limits });
    this.#sliceCost += 1 + (rangeEnd === '' ? 0 : limits.keysMax / KEYS_PER_COST_UNIT);
    if (events === undefined) return;
    for (const event of events) {
      this.#sliceCost += 1 + measureEvent(this.#fanout.take(event)) / BYTES_PER_COST_UNIT;
      if (watcher.accepts(event)) this.#fanout.enqueueFor(watcher);
    }
    this.#send([watcher], revision + 1);
  }

  readonly #isWatched = (key: ByteString): boolean => this.#index.has(key);

  /** Returns the revision at which the next slice starts, and cancels watchers whose history has been compacted. */
  #chooseStartRevision(): number | undefined {
    const compacted = this.#store.compactRevision;
    const compactedWatchers: Watcher[] = [];
    let lowest = Number.POSITIVE_INFINITY;
    let highest = 0;
    for (const stream of this.#readyStreams) {
      for (const watcher of stream.unsynced) {
        const { nextRevision } = watcher;
        if (nextRevision < compacted) {
          compactedWatchers.push(watcher);
          continue;
        }
        if (nextRevision < lowest) lowest = nextRevision;
        if (nextRevision > highest) highest = nextRevision;
      }
    }
    for (const watcher of compactedWatchers) {
      if (!watcher.removed && !watcher.stream.blocked) watcher.stream.cancelCompacted(watcher, compacted);
    }
    this.#furthestFirst = !this.#furthestFirst;
    if (highest === 0) return undefined;
    return this.#furthestFirst ? lowest : highest;
  }

  /** Queues one revision's events for the watchers in the slice that have not received them. */
  #collect({ revision, events }: RevisionEvents, from: number): void {
    const matched = this.#matchedWatchers;
    for (const event of events) {
      matched.length = 0;
      this.#index.match(event.kv!.key, matched);
      const encoded = this.#fanout.take(event);
      for (const watcher of matched) {
        const { nextRevision } = watcher;
        if (nextRevision < from || nextRevision > revision) continue;
        if (watcher.stream.blocked || !watcher.accepts(event)) continue;
        this.#fanout.enqueueFor(watcher);
        this.#sliceCost++;
      }
      this.#sliceCost += 1 + measureEvent(encoded) / BYTES_PER_COST_UNIT;
    }
  }

  /** Returns the watchers that a slice over [from, next) advances. */
  #findWatchersInSlice(from: number, next: number): Watcher[] {
    const watchers: Watcher[] = [];
    for (const stream of this.#readyStreams) {
      for (const watcher of stream.unsynced) {
        if (watcher.nextRevision >= from && watcher.nextRevision < next) watchers.push(watcher);
      }
    }
    return watchers;
  }

  #send(watchers: readonly Watcher[], next: number): void {
    const { revision } = this.#store;
    for (const watcher of watchers) watcher.nextRevision = next;
    this.#fanout.send(revision, (watcher, firstUnsentRevision) => {
      watcher.nextRevision = firstUnsentRevision;
    });
    for (const watcher of watchers) {
      if (watcher.removed || watcher.nextRevision <= revision) continue;
      this.delete(watcher);
      watcher.synced = true;
      this.#onSynced(watcher);
    }
  }

  /** Makes the next slice smaller after an expensive one, and larger after a cheap one. */
  #adjustSliceSize(): void {
    const { sliceCostMax, sliceRevisionsMax } = this.#limits;
    if (this.#sliceCost > sliceCostMax) this.#sliceRevisions = Math.max(1, this.#sliceRevisions >> 1);
    else if (2 * this.#sliceCost <= sliceCostMax)
      this.#sliceRevisions = Math.min(sliceRevisionsMax, this.#sliceRevisions * 2);
  }
}

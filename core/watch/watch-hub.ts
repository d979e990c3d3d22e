/**
 * Manages all watches on a store. Synced watchers receive events as soon as they are written. A watcher that starts in
 * the past, or whose stream is blocked, catches up from the store's history in slices. A slow client therefore costs
 * reads but no memory, since no events are queued for it. Events are never dropped or duplicated.
 */

import type { RevisionEvents } from '../mvcc/kv-store.ts';
import { assert } from '../util/assert.ts';
import type { Event } from '../wire/messages.ts';
import { CatchUp, type History } from './catch-up.ts';
import { EventFanout } from './event-fanout.ts';
import { WATCH_LIMITS, type WatchLimits } from './limits.ts';
import { type StreamHub, type WatchSink, WatchStream } from './watch-stream.ts';
import type { Watcher, WatcherStream } from './watcher.ts';
import { WatcherIndex } from './watcher-index.ts';

export interface WatchHubOptions {
  store: History;
  /** Monotonic; only intervals matter. */
  clock: { nowMs(): number };
  /** The progress notification interval for idle watches that request them. Must be greater than 0. */
  progressIntervalMs: number;
  limits?: Partial<WatchLimits>;
  /** Called when new work becomes available for {@link WatchHub.work}. */
  onWork?: () => void;
}

export class WatchHub implements StreamHub {
  readonly limits: Readonly<WatchLimits>;
  watcherMemoryBytes = 0;
  #store: WatchHubOptions['store'];
  readonly #clock: WatchHubOptions['clock'];
  readonly #progressIntervalMs: number;
  readonly #onWork: (() => void) | undefined;
  readonly #syncedWatchers = new WatcherIndex();
  readonly #catchUp: CatchUp;
  readonly #fanout: EventFanout;
  /** Streams with watchers that requested progress notifications, ordered by due time. */
  readonly #progressStreams = new Set<WatcherStream>();
  /** The last revision with collected but unsent events; 0 if there are none. */
  #collectedRevision = 0;
  /** Scratch array for `#collect`. */
  readonly #matchedWatchers: Watcher[] = [];
  #streamCount = 0;

  constructor(options: WatchHubOptions) {
    assert(options.progressIntervalMs > 0, 'the progress interval must be above 0');
    this.limits = { ...WATCH_LIMITS, ...options.limits };
    this.#store = options.store;
    this.#clock = options.clock;
    this.#progressIntervalMs = options.progressIntervalMs;
    this.#onWork = options.onWork;
    this.#fanout = new EventFanout(options.store);
    this.#catchUp = new CatchUp(options.store, this.limits, (watcher) => this.#syncedWatchers.add(watcher));
  }

  /** The store's revision. */
  get revision(): number {
    return this.#store.revision;
  }

  /** Counts of open streams, watchers and unsynced watchers. */
  get counts(): { streams: number; watchers: number; unsynced: number } {
    const unsynced = this.#catchUp.size;
    return { streams: this.#streamCount, watchers: this.#syncedWatchers.size + unsynced, unsynced };
  }

  /** Opens a stream with no watches. The caller must close it. */
  openStream(sink: WatchSink): WatchStream {
    this.#streamCount++;
    return new WatchStream(this, sink);
  }

  /**
   * Collects the events of a new revision. Called only by the store's onRevision, once per revision and in order.
   * Watchers receive the events on the next {@link deliver}, because a response with many revisions costs little more
   * than a response with one.
   */
  notify(batch: RevisionEvents): void {
    if (this.#syncedWatchers.size === 0) return;
    for (const event of batch.events) this.#collect(event, batch.revision);
    this.#collectedRevision = batch.revision;
  }

  /** Sends the events collected since the last call. */
  deliver(): void {
    const revision = this.#collectedRevision;
    if (revision === 0) return;
    this.#collectedRevision = 0;
    this.#fanout.send(revision, this.#markUnsynced);
  }

  /**
   * Switches to `store`, whose history extends the previous store's and may be compacted further. No watcher has seen
   * the additional revisions, so all affected watchers become unsynced and catch up (etcd #15271: revisions never go
   * backward, and no event is lost or repeated).
   */
  replaceStore(store: WatchHubOptions['store']): void {
    const deliveredRevision = this.#store.revision;
    assert(store.revision >= deliveredRevision, 'revisions never go back');
    this.#store = store;
    this.#catchUp.replaceStore(store);
    this.#fanout.replaceStore(store);
    for (const watcher of this.#syncedWatchers.all()) {
      const from = Math.max(deliveredRevision + 1, watcher.startRevision);
      if (from <= store.revision) this.#markUnsynced(watcher, from);
    }
  }

  /** Whether {@link work} has anything to do. */
  get hasPendingWork(): boolean {
    return this.#catchUp.hasPendingWork;
  }

  /** Runs one slice of catch-up, which takes at most about 2 ms. Returns true if more work remains. */
  work(): boolean {
    return this.#catchUp.slice();
  }

  /** Must be called a few times per progress interval, which is at least 100 ms in etcd. */
  tick(): void {
    const now = this.#clock.nowMs();
    let budget = this.limits.progressStreamsPerTick;
    for (const stream of this.#progressStreams) {
      if (stream.progressAtMs > now || budget-- === 0) return;
      this.#scheduleProgress(stream);
      stream.notifyProgress(this.#store.revision);
    }
  }

  // ---- called by streams

  addWatcher(watcher: Watcher): void {
    watcher.started = true;
    if (watcher.progressNotify) {
      watcher.stream.progress.add(watcher);
      if (!this.#progressStreams.has(watcher.stream)) this.#scheduleProgress(watcher.stream);
    }
    if (watcher.startRevision > this.#store.revision) this.#syncedWatchers.add(watcher);
    else this.#addUnsynced(watcher, watcher.startRevision);
  }

  removeWatcher(watcher: Watcher): void {
    const { stream } = watcher;
    stream.progress.delete(watcher);
    if (stream.progress.size === 0) this.#progressStreams.delete(stream);
    if (watcher.synced) this.#syncedWatchers.delete(watcher);
    else this.#catchUp.delete(watcher);
  }

  onStreamChanged(stream: WatcherStream): void {
    const wasIdle = !this.#catchUp.hasPendingWork;
    this.#catchUp.onStreamChanged(stream);
    if (wasIdle && this.#catchUp.hasPendingWork) this.#onWork?.();
  }

  onStreamClosed(stream: WatcherStream): void {
    this.#streamCount--;
    this.#catchUp.onStreamChanged(stream);
  }

  // ---- internals

  /** Collects `event` for the matching synced watchers. */
  #collect(event: Event, revision: number): void {
    const matched = this.#matchedWatchers;
    matched.length = 0;
    this.#syncedWatchers.match(event.kv!.key, matched);
    if (matched.length > 0) this.#fanout.take(event);
    for (const watcher of matched) {
      if (revision < watcher.startRevision || !watcher.accepts(event)) continue;
      if (watcher.stream.blocked) {
        this.#markUnsynced(watcher, revision);
        continue;
      }
      this.#fanout.enqueueFor(watcher);
    }
  }

  readonly #markUnsynced = (watcher: Watcher, revision: number): void => {
    assert(watcher.synced, 'only a synced watcher falls behind');
    this.#syncedWatchers.delete(watcher);
    this.#addUnsynced(watcher, revision);
  };

  #addUnsynced(watcher: Watcher, revision: number): void {
    const wasIdle = !this.#catchUp.hasPendingWork;
    this.#catchUp.add(watcher, revision);
    if (wasIdle && this.#catchUp.hasPendingWork) this.#onWork?.();
  }

  #scheduleProgress(stream: WatcherStream): void {
    stream.progressAtMs = this.#clock.nowMs() + this.#progressIntervalMs;
    this.#progressStreams.delete(stream);
    this.#progressStreams.add(stream);
  }
}
